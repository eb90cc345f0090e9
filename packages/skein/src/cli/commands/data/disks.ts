/** `system df` and `system prune` for all nodes of the swarm. */
import { CommandError } from '../../../base/command-error.ts';
import type { ClusterDisks, DiskSizes } from '../../../base/engine-api/index.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { printable } from '../../../base/text/printable.ts';
import type { Context } from '../../command/command.ts';
import { humanSize, type Listing, printList } from '../../output/index.ts';
import { deletionLines } from '../image.ts';
import { finishPrune, printDeleted } from '../prune.ts';

const plain = (text: string): string => printable(text);
const size = (header: string, key: keyof DiskSizes) => ({
  header,
  value: (row: DiskSizes) => humanSize(Number(row[key])),
});

const listing: Listing<ClusterDisks['Nodes'][number]> = {
  goType: 'NodeDisk',
  table: ['Node', 'Images', 'Containers', 'Volumes', 'Logs', 'BuildCache', 'Size', 'Free'],
  quiet: 'Node',
  columns: {
    BuildCache: size('BUILD CACHE', 'BuildCache'),
    Containers: size('CONTAINERS', 'Containers'),
    Free: size('FREE', 'Free'),
    Images: size('IMAGES', 'Images'),
    Logs: size('LOGS', 'Logs'),
    Node: { header: 'NODE', value: ({ Node }) => Node },
    Size: size('DISK SIZE', 'Size'),
    Volumes: size('VOLUMES', 'Volumes'),
  },
};

/** @throws CommandError after the list, if it is incomplete. */
export async function listClusterDisks({ client, out }: Context, format: string): Promise<void> {
  const { Nodes, Failures } = await client.get('/skein/disks');
  printList(out, listing, Nodes, { format });
  if (Failures.length > 0) throw new CommandError(Failures.map(plain).join('\n'));
}

const logsNote =
  'Note: the logs of the deleted containers are gone. If one belonged to a task, "service logs" no longer has its output.\n';

/** @throws CommandError that names the nodes and objects that were left. */
export async function pruneCluster(
  context: Context,
  filters: readonly string[],
  flags: Record<'all' | 'volumes', boolean>,
): Promise<void> {
  const query = { ...flags, filters: filterQuery(filters) };
  const { Nodes, NetworksDeleted, Failures } = await context.client.post('/skein/disks/prune', {
    query,
  });
  for (const pruned of Nodes) {
    const print = (kind: string, lines?: readonly string[] | null): void =>
      printDeleted(context, `${kind} on ${printable(pruned.Node)}`, lines?.map(plain) ?? []);
    print('Containers', pruned.ContainersDeleted);
    print('Networks', pruned.NetworksDeleted);
    print('Volumes', pruned.VolumesDeleted);
    print('Images', deletionLines(pruned));
  }
  printDeleted(context, 'Networks', NetworksDeleted);
  if (Nodes.some(({ ContainersDeleted }) => ContainersDeleted?.length)) context.err.write(logsNote);
  const sizes = Nodes.map(({ SpaceReclaimed }) => ({ SpaceReclaimed }));
  finishPrune(context, [...sizes, { Failures: Failures.map(plain) }]);
}
