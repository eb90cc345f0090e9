import { CommandError } from '../../base/command-error.ts';
import type { NodeSpec, SwarmNode } from '../../base/engine-api/index.ts';
import { beginUpdate } from '../../base/engine-client/conflicts.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { together } from '../../base/engine-client/together.ts';
import { keyValues } from '../../base/input/words.ts';
import { type Context, command } from '../command/command.ts';
import { inspectAll, type Listing, printList } from '../output/index.ts';
import { printableData } from '../output/terminal.ts';
import { title } from '../output/text.ts';
import { drain } from './data/drain.ts';
import { forEachName } from './each.ts';
import { filterFlag, formatFlag, inspectFlag } from './flags.ts';
import { warnOfLabels } from './label-warnings.ts';
import { prettyNode } from './node-pretty.ts';
import { printTasks, taskFlags } from './tasks.ts';

interface Row {
  readonly node: SwarmNode;
  readonly self: string;
  readonly trustRoot: string;
}

function managerStatus({ node }: Row): string {
  return node.ManagerStatus?.Leader ? 'Leader' : title(node.ManagerStatus?.Reachability ?? '');
}

function tlsStatus({ node, trustRoot }: Row): string {
  const own = node.Description?.TLSInfo?.TrustRoot ?? '';
  if (own === '' || trustRoot === '') return 'Unknown';
  return own === trustRoot ? 'Ready' : 'Needs Rotation';
}

const listing: Listing<Row> = {
  goType: '*node.nodeContext',
  table: ['ID', 'Hostname', 'Status', 'Availability', 'ManagerStatus', 'EngineVersion'],
  cells: { ID: '{{.ID}} {{if .Self}}*{{else}} {{end}}' },
  quiet: 'ID',
  columns: {
    ID: { header: 'ID', value: ({ node }) => node.ID ?? '' },
    Self: { header: '', value: ({ node, self }) => (node.ID ?? '') === self },
    Hostname: { header: 'HOSTNAME', value: ({ node }) => node.Description?.Hostname ?? '' },
    Status: { header: 'STATUS', value: ({ node }) => title(node.Status?.State ?? '') },
    Availability: { header: 'AVAILABILITY', value: ({ node }) => title(node.Spec?.Availability ?? '') },
    ManagerStatus: { header: 'MANAGER STATUS', value: managerStatus },
    TLSStatus: { header: 'TLS STATUS', value: tlsStatus },
    EngineVersion: {
      header: 'ENGINE VERSION',
      value: ({ node }) => node.Description?.Engine?.EngineVersion ?? '',
    },
  },
};

/** The column appears only when it has something to say, so that the table stays Docker's. */
const listingWithProblems: Listing<Row> = {
  ...listing,
  table: [...listing.table, 'Problem'],
  columns: {
    ...listing.columns,
    Problem: {
      header: 'PROBLEM',
      value: ({ node }) => (node.Status?.Unfit ? `cannot start tasks: ${node.Status.Unfit}` : ''),
    },
  },
};

const list = command(
  'ls [OPTIONS]',
  'List nodes in the swarm',
  `
  ${filterFlag}
  ${formatFlag}
  -q, --quiet  Only display IDs
  `,
  async (context, flags) => {
    const nodes = await context.client.list('/nodes', { query: { filters: filterQuery(flags.list('filter')) } });
    const info = flags.on('quiet') ? undefined : (await context.client.get('/info')).Swarm;
    nodes.sort((left, right) => compareText(hostname(left), hostname(right)));
    const trustRoot = info?.Cluster?.TLSInfo?.TrustRoot ?? '';
    const rows = nodes.map((node) => ({ node, self: info?.NodeID ?? '', trustRoot }));
    const format = flags.text('format');
    const hasProblems = format.includes('.Problem') || nodes.some((node) => node.Status?.Unfit);
    printList(context.out, hasProblems ? listingWithProblems : listing, rows, { format, quiet: flags.on('quiet') });
  },
  { aliases: ['list'] },
);

const hostname = (node: SwarmNode) => node.Description?.Hostname ?? '';
const compareText = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

/** @returns the node's ID or name; `self` stands for the current node. */
export async function nodeReference(context: Context, name: string): Promise<string> {
  if (name !== 'self') return name;
  const id = (await context.client.get('/info')).Swarm?.NodeID;
  if (!id) {
    // Outside a swarm, any request for nodes returns an error that explains it.
    await context.client.list('/nodes');
    throw new CommandError('node ID not found in /info');
  }
  return id;
}

const nodePath = (name: string) => `/nodes/${encodeURIComponent(name)}` as const;

const inspect = command(
  'inspect [OPTIONS] self|NODE [NODE...]',
  'Display detailed information on one or more nodes',
  `
  ${inspectFlag}
  --pretty  Print the information in a human friendly format
  `,
  async (context, flags, names) => {
    if (flags.on('pretty') && flags.changed('format'))
      throw new CommandError('--format is incompatible with human friendly format');
    const pathOf = async (name: string) => nodePath(await nodeReference(context, name));
    const fetch = async (name: string) => await context.client.text('GET', await pathOf(name));
    if (!flags.on('pretty')) return await inspectAll(context, names, flags.text('format'), fetch);
    for (const name of names)
      context.out.write(prettyNode(printableData(await context.client.get(await pathOf(name)))));
  },
);

const ps = command(
  'ps [OPTIONS] [NODE...]',
  'List tasks running on one or more nodes, defaults to current node',
  taskFlags,
  async (context, flags, names) => {
    const wanted = await Promise.all((names.length > 0 ? names : ['self']).map((name) => nodeReference(context, name)));
    const nodes = await together(wanted, (name) => context.client.get(nodePath(name)));
    const tasks = together(nodes, (node) =>
      context.client.list('/tasks', {
        query: { filters: filterQuery(flags.list('filter'), { node: [node.ID ?? ''] }) },
      }),
    ).then((lists) => lists.flat());
    await printTasks(context, flags, { tasks, nodes, services: () => context.client.list('/services') });
  },
);

const remove = command(
  'rm [OPTIONS] NODE [NODE...]',
  'Remove one or more nodes from the swarm',
  '-f, --force  Force remove a node from the swarm',
  (context, flags, names) =>
    forEachName(context, names, async (name) => {
      await context.client.text('DELETE', nodePath(name), { query: { force: flags.on('force') } });
      return name;
    }),
  { aliases: ['remove'] },
);

/** Changes the spec of each node. An update fails if the spec has changed since it was read. */
async function updateNodes(
  context: Context,
  names: readonly string[],
  change: (spec: NodeSpec, name: string) => NodeSpec | undefined,
  done: (name: string) => string,
): Promise<void> {
  for (const name of names) {
    const { item: node, commit } = await beginUpdate(() => context.client.get(nodePath(name)));
    const spec = change(node.Spec ?? {}, name);
    if (!spec) continue;
    await commit((version) =>
      context.client.send(`${nodePath(node.ID ?? '')}/update`, { query: { version }, body: spec }),
    );
    context.out.write(`${done(name)}\n`);
  }
}

const update = command(
  'update [OPTIONS] NODE',
  'Update a node',
  `
  --availability string  Availability of the node ("active", "pause", "drain")
  --label-add list       Add or update a node label ("key=value")
  --label-rm list        Remove a node label if exists
  --role string          Role of the node ("worker", "manager")
  `,
  async (context, flags, names) => {
    const added = keyValues(flags.list('label-add'));
    await updateNodes(
      context,
      names,
      (spec) => {
        const labels = { ...spec.Labels, ...added };
        for (const key of flags.list('label-rm')) {
          if (!(key in labels)) throw new CommandError(`key ${key} doesn't exist in node's labels`);
          delete labels[key];
        }
        return {
          ...spec,
          Labels: labels,
          ...(flags.changed('role') && { Role: flags.text('role') }),
          ...(flags.changed('availability') && { Availability: flags.text('availability') }),
        };
      },
      (name) => name,
    );
    warnOfLabels(context, 'node', names.join(), added);
  },
);

function roleCommand(verb: 'promote' | 'demote', role: 'manager' | 'worker', summary: string) {
  return command(`${verb} NODE [NODE...]`, summary, '', (context, _flags, names) =>
    updateNodes(
      context,
      names,
      (spec, name) => {
        if (spec.Role !== role) return { ...spec, Role: role };
        context.out.write(`Node ${name} is already a ${role}.\n`);
        return undefined;
      },
      (name) =>
        role === 'manager'
          ? `Node ${name} promoted to a manager in the swarm.`
          : `Manager ${name} demoted in the swarm.`,
    ),
  );
}

/** `skein node …`. */
export const nodeCommands = [
  roleCommand('demote', 'worker', 'Demote one or more nodes from manager in the swarm'),
  drain,
  inspect,
  list,
  roleCommand('promote', 'manager', 'Promote one or more nodes to manager in the swarm'),
  ps,
  remove,
  update,
];
