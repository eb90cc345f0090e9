/** The commands for volumes on any node of the swarm. */
import { CommandError } from '../../../base/command-error.ts';
import type { ClusterVolume } from '../../../base/engine-api/index.ts';
import { copy } from '../../../base/engine-client/demultiplex.ts';
import { naturalOrder } from '../../../base/text/natural-order.ts';
import { type Context, command } from '../../command/command.ts';
import { humanSize, type Listing, type ListOptions, printList } from '../../output/index.ts';
import { openInput } from '../input-file.ts';
import { saveDownload } from '../output-file.ts';
import { leaveFlag, moveVolume, untilRunning } from './follow.ts';

const listing: Listing<ClusterVolume> = {
  goType: 'ClusterVolume',
  table: ['Name', 'Node', 'Size', 'State', 'Users'],
  quiet: 'Name',
  columns: {
    Name: { header: 'VOLUME NAME', value: ({ Name }) => Name },
    Node: { header: 'NODE', value: ({ Node }) => Node },
    Size: { header: 'SIZE', value: ({ Size }) => (Size < 0 ? 'N/A' : humanSize(Number(Size))) },
    State: { header: 'STATE', value: ({ State }) => State },
    Users: { header: 'USERS', value: ({ Users }) => Users.join(', ') },
  },
};

/** @throws CommandError after the list, if it is incomplete. */
export async function listClusterVolumes({ client, out }: Context, options: ListOptions): Promise<void> {
  const { Volumes, Warnings } = await client.get('/skein/volumes');
  Volumes.sort((left, right) => naturalOrder(left.Name, right.Name) || naturalOrder(left.Node, right.Node));
  printList(out, listing, Volumes, options);
  if (Warnings.length > 0) throw new CommandError(Warnings.join('\n'));
}

const fromFlag = '--from string  The node that has the volume now, if several have a valid copy';

export const move = command(
  'move [OPTIONS] VOLUME NODE',
  'Move a volume and the tasks that use it to another node',
  `
  ${fromFlag}
  ${leaveFlag}
  `,
  async (context, flags, [Volume = '', Node = '']) => {
    // The move waits for a manager that is away. Without any, the command has to fail at once.
    await context.client.get('/swarm', { query: { tokens: 'false' } });
    await moveVolume(context, { Volume, Node, From: flags.text('from') }, flags.on('leave-behind'));
  },
);

export const assign = command(
  'assign [OPTIONS] VOLUME NODE',
  "Let a volume's tasks use the copy on another node, without copying anything",
  `
  --empty        Start with an empty volume if the node has no valid copy
  ${fromFlag}
  `,
  async (context, flags, [Volume = '', Node = '']) => {
    const body = { Volume, Node, From: flags.text('from'), Empty: flags.on('empty') };
    const done = await context.client.post('/skein/volumes/assign', { body });
    for (const warning of done.Warnings) context.err.write(`WARNING: ${warning}\n`);
    context.out.write(`Assigned ${done.Volumes.join(' ')} to ${done.Node}\n`);
    await untilRunning(context, done.Slots, (nodeId) => nodeId === done.NodeID);
  },
);

const archivePath = (volume: string): string => `/skein/archives/${encodeURIComponent(volume)}`;

export const exportVolume = command(
  'export [OPTIONS] VOLUME',
  "Write a volume's files to a tar archive (streamed to STDOUT by default)",
  `
  --node string        The node to read from, by default the one with the valid copy
  -o, --output string  Write to a file, instead of STDOUT
  `,
  async ({ client, out }, flags, [volume = '']) => {
    if (!flags.text('output') && (out as NodeJS.WriteStream).isTTY)
      throw new CommandError('cowardly refusing to save to a terminal. Use the -o flag or redirect');
    const query = { node: flags.text('node') };
    const download = async () => (await client.call('GET', archivePath(volume), { query })).body;
    try {
      if (flags.text('output')) await saveDownload(flags.text('output'), download, 0o600);
      else await copy(await download(), out);
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code !== 'ECONNRESET') throw cause;
      const text = `the archive is incomplete: files of ${volume} changed while they were read, or its node went away. Stop its services, and try again`;
      throw new CommandError(text, 1, { cause });
    }
  },
);

export const importVolume = command(
  'import [OPTIONS] VOLUME',
  'Create a volume from a tar archive or STDIN',
  `
  -i, --input string  Read from a file, instead of STDIN
  --node string       The node to create it on, by default this one
  `,
  async ({ client, out, stdin }, flags, [volume = '']) => {
    const input = flags.text('input');
    if (!input && (stdin as NodeJS.ReadStream).isTTY) throw new CommandError('no archive: use the -i flag or redirect');
    const stream = input ? await openInput(input) : stdin;
    await client.text('POST', archivePath(volume), { query: { node: flags.text('node') }, stream });
    out.write(`${volume}\n`);
  },
);
