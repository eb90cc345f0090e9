import { CommandError } from '../../base/command-error.ts';
import type { Pruned, Volume, VolumeCreate } from '../../base/engine-api/index.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { keyValues } from '../../base/input/words.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import { type Context, command } from '../command/command.ts';
import { humanSize, inspectAll, type Listing, printList } from '../output/index.ts';
import { assign, exportVolume, importVolume, listClusterVolumes, move } from './data/volumes.ts';
import { forEachName, labelText } from './each.ts';
import { filterFlag, formatFlag, inspectFlag } from './flags.ts';
import { warnOfLabels } from './label-warnings.ts';
import { printDeleted, pruneCommand } from './prune.ts';

/** Docker's text for cluster volumes and for sizes that were not requested. */
const unknown = 'N/A';

/** Columns of volume lists; `system df -v` adds links and sizes. */
export const volumeListing: Listing<Volume> = {
  goType: '*formatter.volumeContext',
  table: ['Driver', 'Name'],
  quiet: 'Name',
  columns: {
    Availability: { header: 'AVAILABILITY', value: () => unknown },
    Driver: { header: 'DRIVER', value: (volume) => volume.Driver ?? '' },
    Group: { header: 'GROUP', value: () => unknown },
    Labels: { header: 'LABELS', value: (volume) => labelText(volume.Labels ?? {}) },
    Label: { header: 'LABEL', value: (volume) => (key) => volume.Labels?.[String(key)] ?? '' },
    Links: {
      header: 'LINKS',
      value: ({ UsageData }) => (UsageData ? String(UsageData?.RefCount ?? 0) : unknown),
    },
    Mountpoint: { header: 'MOUNTPOINT', value: (volume) => volume.Mountpoint ?? '' },
    Name: { header: 'VOLUME NAME', value: (volume) => volume.Name ?? '' },
    Scope: { header: 'SCOPE', value: (volume) => volume.Scope ?? '' },
    Size: {
      header: 'SIZE',
      value: ({ UsageData }) => (UsageData && UsageData.Size !== -1 ? humanSize(Number(UsageData.Size ?? 0)) : unknown),
    },
    Status: { header: 'STATUS', value: () => unknown },
  },
};

const path = (name: string) => `/volumes/${encodeURIComponent(name)}`;

const list = command(
  'ls [OPTIONS]',
  'List volumes',
  `
  --cluster    List the volumes of all nodes, with their sizes and users
  ${filterFlag}
  ${formatFlag}
  -q, --quiet  Only display volume names
  `,
  async (context, flags) => {
    if (flags.on('cluster')) {
      if (flags.changed('filter')) throw new CommandError('--cluster takes no --filter: choose lines with --format');
      return await listClusterVolumes(context, { format: flags.text('format'), quiet: flags.on('quiet') });
    }
    const query = { filters: filterQuery(flags.list('filter')) };
    const answer = await context.client.get('/volumes', { query });
    for (const warning of answer.Warnings ?? []) context.err.write(`WARNING: ${warning}\n`);
    const volumes = answer.Volumes ?? [];
    volumes.sort((left, right) => naturalOrder(left.Name ?? '', right.Name ?? ''));
    printList(context.out, volumeListing, volumes, { format: flags.text('format'), quiet: flags.on('quiet') });
  },
  { aliases: ['list'] },
);

const create = command(
  'create [OPTIONS] [VOLUME]',
  'Create a volume',
  `
  -d, --driver string=local  Specify volume driver name
  --label list               Set metadata for a volume
  --name string              Specify volume name
  -o, --opt map              Set driver specific options
  `,
  async (context, flags, [name = '']) => {
    if (name !== '' && flags.changed('name')) {
      throw new CommandError(
        'conflicting options: cannot specify a volume-name through both --name and as a positional arg',
      );
    }
    const body: VolumeCreate = {
      Name: name || flags.text('name'),
      Driver: flags.text('driver'),
      DriverOpts: keyValues(flags.list('opt')),
      Labels: keyValues(flags.list('label')),
    };
    const created = (await context.client.post('/volumes/create', { body })).Name ?? '';
    warnOfLabels(context, 'volume', created, body.Labels);
    context.out.write(`${created}\n`);
  },
);

const inspect = command(
  'inspect [OPTIONS] VOLUME [VOLUME...]',
  'Display detailed information on one or more volumes',
  inspectFlag,
  (context, flags, names) =>
    inspectAll(context, names, flags.text('format'), (name) => context.client.text('GET', path(name))),
);

const remove = command(
  'rm [OPTIONS] VOLUME [VOLUME...]',
  'Remove one or more volumes',
  `
  -f, --force    Force the removal of one or more volumes. With --node, also of data that a service needs
  --node string  Remove a node's copy, and the containers of ended tasks that mount it
  `,
  (context, flags, names) =>
    forEachName(context, names, async (name) => {
      const [Node, query] = [flags.text('node'), { force: flags.on('force') }];
      if (Node) await removeCopy(context, { Volume: name, Node, ...(query.force && { Force: true }) });
      else await context.client.text('DELETE', path(name), { query });
      return name;
    }),
  { aliases: ['remove'] },
);

const prune = pruneCommand({
  summary: 'Remove unused local volumes',
  all: 'Remove all unused volumes, not just anonymous ones',
  filter: 'label=<label>',
  what: (all) => `${all ? 'all' : 'anonymous'} local volumes not used by at least one container`,
  remove: pruneVolumes,
});

/** Removes unused volumes and prints them. @returns the daemon's answer. */
export async function pruneVolumes(context: Context, filters: readonly string[], all: boolean): Promise<Pruned> {
  const query = { filters: filterQuery(filters, all ? { all: ['true'] } : {}) };
  const pruned = await context.client.post('/volumes/prune', { query });
  printDeleted(context, 'Volumes', pruned.VolumesDeleted ?? []);
  return pruned;
}

/** `skein volume …`. */
export const volumeCommands = [assign, create, exportVolume, importVolume, inspect, list, move, prune, remove];

async function removeCopy(
  { client, err }: Context,
  body: { Volume: string; Node: string; Force?: boolean },
): Promise<void> {
  await client.send('/skein/volumes/remove', { body });
  const nodes = await client.list('/nodes');
  if (nodes.some(({ ID, Description }) => ID?.startsWith(body.Node) || Description?.Hostname === body.Node)) return;
  err.write(
    `WARNING: ${body.Node} has left the swarm, so only the record of ${body.Volume} is gone. To delete the data, run "skein volume rm ${body.Volume}" on that host.\n`,
  );
}
