/** Lists the swarm's grants, and those that exist only as a line on some nodes. */
import { CommandError } from '../../../base/command-error.ts';
import type { AccessRequest, SwarmGrants } from '../../../base/engine-api/index.ts';
import type { Context } from '../../command/command.ts';
import { type Listing, type ListOptions, printList } from '../../output/index.ts';
import { type KeyLine, wordsWithRole } from '../authorized-keys.ts';
import { Daemon } from './daemon.ts';
import { readGrants, standsAlone, termsOf } from './grants.ts';
import { type KeyFile, readKeyFiles } from './key-files.ts';
import { nameOf } from './roles.ts';

interface Row {
  readonly role: AccessRequest;
  readonly key: string;
  readonly keptIn: 'swarm' | 'authorized_keys';
  /** Those that admit the key. */
  readonly nodes: string[];
}

const listing: Listing<Row> = {
  goType: 'grantContext',
  table: ['Name', 'Role', 'Stacks', 'Networks', 'Terms', 'Key', 'KeptIn', 'Nodes'],
  cells: { Role: '{{.Role}}{{if .Logs}},logs{{end}}' },
  quiet: 'Name',
  columns: {
    KeptIn: { header: 'KEPT IN', value: ({ keptIn }) => keptIn },
    Key: { header: 'KEY', value: ({ key }) => key },
    Logs: { header: '', value: ({ role }) => role.Role === 'read' && role.Logs },
    Name: { header: 'NAME', value: ({ role }) => role.Name },
    Networks: { header: 'NETWORKS', value: ({ role }) => (role.Role === 'deploy' ? role.Networks.join() : '') },
    Nodes: { header: 'NODES', value: ({ nodes }) => nodes.toSorted().join() },
    Role: { header: 'ROLE', value: ({ role }) => role.Role },
    Stacks: { header: 'STACKS', value: ({ role }) => (role.Role === 'deploy' ? role.Stacks.join() : '') },
    Terms: { header: 'TERMS', value: ({ role }) => termsOf(role).join(' ') },
  },
};

function rowsOf(stored: SwarmGrants, files: readonly KeyFile[]): Row[] {
  const rows = stored.Grants.map((role): Row => ({ role, key: role.Key, keptIn: 'swarm', nodes: [] }));
  const fits = ({ key, role }: KeyLine, row: Row): boolean =>
    key === row.key && (role ? wordsWithRole(role) === wordsWithRole(row.role) : row.keptIn === 'swarm');
  for (const { node, lines } of files)
    for (const line of lines) {
      const { name, key, role } = line;
      if (name === undefined) continue;
      const known = rows.find((row) => fits(line, row));
      const works = standsAlone(stored, line);
      if (known && (works || known.keptIn === 'swarm')) known.nodes.push(nameOf(node));
      else if (role && works) rows.push({ role, key, keptIn: 'authorized_keys', nodes: [nameOf(node)] });
    }
  return rows.sort((a, b) => a.role.Name.localeCompare(b.role.Name, 'en'));
}

export async function listGrants(context: Context, options: ListOptions): Promise<void> {
  using daemon = new Daemon(context.client.host, context);
  const { nodes, stored } = await readGrants(daemon);
  const files = await readKeyFiles(context, nodes);
  printList(context.out, listing, rowsOf(stored, files), options);
  const failures = files.flatMap(({ failure }) => failure ?? []);
  if (failures.length > 0)
    throw new CommandError([...failures, 'The list lacks what authorized_keys has on these nodes.'].join('\n'));
}
