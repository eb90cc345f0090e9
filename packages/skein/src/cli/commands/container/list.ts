import type { ContainerSummary } from '../../../base/engine-api/index.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { command } from '../../command/command.ts';
import { ago, ellipsis, humanSize, type Listing, printList, shortId, unixTime } from '../../output/index.ts';
import { labelText } from '../each.ts';
import { filterFlag, formatFlag } from '../flags.ts';
import { portsText } from './ports.ts';

export interface ContainerRow {
  readonly container: ContainerSummary;
  readonly full: boolean;
}

/** Length at which tables cut commands without `--no-trunc` (docker/cli formatter: Command). */
const maxCommandLength = 20;
/** Length at which tables cut mount names. */
const maxMountLength = 15;
const secondMs = 1000;

const labels = ({ container }: ContainerRow) => container.Labels ?? {};
const created = ({ container }: ContainerRow) => container.Created ?? 0;

function names({ container, full }: ContainerRow): string {
  const all = (container.Names ?? []).map((name) => name.replace(/^\//, ''));
  // A name with a slash is a link from another container.
  return (full ? all : all.filter((name) => !name.includes('/'))).join(',');
}

function image({ container, full }: ContainerRow): string {
  const name = container.Image ?? '';
  if (name === '') return '<no image>';
  if (full) return name;
  const id = container.ImageID ?? '';
  if (id && shortId(id) === shortId(name)) return shortId(name);
  const digest = /^(.+)@sha256:[0-9a-f]{64}$/.exec(name)?.[1];
  return digest ?? (/^sha256:[0-9a-f]{64}$/.test(name) ? shortId(name) : name);
}

function mounts({ container, full }: ContainerRow): string {
  return (container.Mounts ?? [])
    .map((mount) => mount.Name || (mount.Source ?? ''))
    .map((name) => (full ? name : ellipsis(name, maxMountLength)))
    .join(',');
}

function size({ container }: ContainerRow): string {
  const own = humanSize(Number(container.SizeRw ?? 0), 3);
  const root = Number(container.SizeRootFs ?? 0);
  return root > 0 ? `${own} (virtual ${humanSize(root, 3)})` : own;
}

function commandText({ container, full }: ContainerRow): string {
  const text = container.Command ?? '';
  return JSON.stringify(full ? text : ellipsis(text, maxCommandLength));
}

export const containerListing: Listing<ContainerRow> = {
  goType: '*formatter.ContainerContext',
  executionPrefix: 'failed to execute template',
  table: ['ID', 'Image', 'Command', 'RunningFor', 'Status', 'Ports', 'Names'],
  quiet: 'ID',
  columns: {
    ID: {
      header: 'CONTAINER ID',
      value: ({ container, full }) => (full ? (container.Id ?? '') : shortId(container.Id ?? '')),
    },
    Names: { header: 'NAMES', value: names },
    Image: { header: 'IMAGE', value: image },
    Command: { header: 'COMMAND', value: commandText },
    CreatedAt: { header: 'CREATED AT', value: (row) => unixTime(created(row)) },
    RunningFor: { header: 'CREATED', value: (row) => ago(new Date(created(row) * secondMs).toISOString()) },
    Ports: { header: 'PORTS', value: ({ container }) => portsText(container.Ports ?? []) },
    State: { header: 'STATE', value: ({ container }) => container.State ?? '' },
    Status: { header: 'STATUS', value: ({ container }) => container.Status ?? '' },
    Size: { header: 'SIZE', value: size },
    Labels: { header: 'LABELS', value: (row) => labelText(labels(row)) },
    Label: { header: 'LABEL', value: (row) => (key) => labels(row)[String(key)] ?? '' },
    Mounts: { header: 'MOUNTS', value: mounts },
    LocalVolumes: {
      header: 'LOCAL VOLUMES',
      value: ({ container }) => String((container.Mounts ?? []).filter((mount) => mount.Driver === 'local').length),
    },
    Networks: {
      header: 'NETWORKS',
      value: ({ container }) =>
        Object.keys(container.NetworkSettings?.Networks ?? {})
          .sort()
          .join(','),
    },
    Platform: { header: 'PLATFORM', value: () => null },
  },
};

/** `container ls`, `ps`. */
export const list = command(
  'ls [OPTIONS]',
  'List containers',
  `
  -a, --all            Show all containers (default shows just running)
  ${filterFlag}
  ${formatFlag}
  -n, --last int=-1    Show n last created containers (includes all states)
  -l, --latest         Show the latest created container (includes all states)
  --no-trunc           Don't truncate output
  -q, --quiet          Only display container IDs
  -s, --size           Display total file sizes
  `,
  async (context, flags) => {
    const last = flags.on('latest') ? 1 : flags.number('last');
    const format = flags.text('format');
    const found = await context.client.list('/containers/json', {
      query: {
        all: flags.on('all'),
        limit: last > 0 ? last : undefined,
        size: flags.on('size') || /\.Size\b/.test(format),
        filters: filterQuery(flags.list('filter')),
      },
    });
    const rows = found.map((container) => ({ container, full: flags.on('no-trunc') }));
    const shown = flags.on('size')
      ? { ...containerListing, table: [...containerListing.table, 'Size'] }
      : containerListing;
    printList(context.out, shown, rows, { format, quiet: flags.on('quiet') });
    const { others, text } = context.client.host;
    // Scripts may read standard error.
    if (others && 'isTTY' in context.err && context.err.isTTY === true)
      context.err.write(`These are the containers of ${text} alone. "skein stack ps STACK" shows all nodes.\n`);
  },
  { aliases: ['list', 'ps'] },
);
