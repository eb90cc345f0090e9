import { CommandError } from '../../base/command-error.ts';
import type { ContainerSummary, DiskUsage, ImageSummary, Volume } from '../../base/engine-api/index.ts';
import { type Json, parseJson } from '../../base/text/json.ts';
import { command } from '../command/command.ts';
import {
  alignTabs,
  applyTemplate,
  humanSize,
  type Listing,
  printList,
  readTemplate,
  renderList,
} from '../output/index.ts';
import { containerListing } from './container/list.ts';
import { listClusterDisks } from './data/disks.ts';
import { formatFlag } from './flags.ts';
import { imageListing, rowsOf } from './image.ts';
import { volumeListing } from './volume.ts';

/** A line of `system df`; sizes in bytes. */
interface Usage {
  readonly type: string;
  readonly total: number;
  readonly active: number;
  readonly size: number;
  readonly reclaimable: number;
}

const listing: Listing<Usage> = {
  goType: '*formatter.diskUsageImagesContext',
  table: ['Type', 'TotalCount', 'Active', 'Size', 'Reclaimable'],
  quiet: 'Type',
  columns: {
    Active: { header: 'ACTIVE', value: ({ active }) => String(active) },
    Reclaimable: { header: 'RECLAIMABLE', value: reclaimableText },
    Size: { header: 'SIZE', value: ({ size }) => humanSize(size) },
    TotalCount: { header: 'TOTAL', value: ({ total }) => String(total) },
    Type: { header: 'TYPE', value: ({ type }) => type },
  },
};

/** The build cache has no percentage for reclaimable space. */
const buildCacheType = 'Build Cache';

function reclaimableText({ type, size, reclaimable }: Usage): string {
  const share = size > 0 && type !== buildCacheType ? ` (${Math.trunc((reclaimable * 100) / size)}%)` : '';
  return `${humanSize(reclaimable)}${share}`;
}

export const diskUsage = command(
  'df [OPTIONS]',
  'Show disk usage',
  `
  --cluster      Show the usage and the free space of all nodes
  ${formatFlag}
  -v, --verbose  Show detailed information on space usage
  `,
  async (context, flags) => {
    const format = flags.text('format');
    if (flags.on('cluster')) {
      if (flags.on('verbose')) throw new CommandError('--cluster takes no --verbose: run "system df -v" on the node');
      return await listClusterDisks(context, format);
    }
    const found = await context.client.get('/system/df');
    if (flags.on('verbose')) context.out.write(details(found, format));
    else printList(context.out, listing, usages(found), { format });
  },
);

const sum = <Item>(items: readonly Item[], sizeOf: (item: Item) => number): number =>
  items.reduce((total, item) => total + Math.max(0, sizeOf(item)), 0);

/** The lines of `system df`, with docker's notion of "in use" (docker/cli formatter: DiskUsageContext). */
function usages(found: DiskUsage): Usage[] {
  const [images, containers, volumes] = [found.Images ?? [], found.Containers ?? [], found.Volumes ?? []];
  const layers = Number(found.LayersSize ?? 0);
  const usedImages = images.filter((image) => (image.Containers ?? 0) > 0);
  const ownSize = (image: ImageSummary): number =>
    (image.SharedSize ?? 0) < 0 ? 0 : Number(image.Size ?? 0) - Number(image.SharedSize ?? 0);
  const isActive = ({ State }: ContainerSummary): boolean => ['running', 'paused', 'restarting'].includes(State ?? '');
  const written = ({ SizeRw }: ContainerSummary): number => Number(SizeRw ?? 0);
  const held = ({ UsageData }: Volume): number => Math.max(Number(UsageData?.Size ?? 0), 0);
  const isUsed = ({ UsageData }: Volume): boolean => (UsageData?.RefCount ?? 0) > 0;
  return [
    {
      type: 'Images',
      total: images.length,
      active: usedImages.length,
      size: layers,
      reclaimable: layers - sum(usedImages, ownSize),
    },
    {
      type: 'Containers',
      total: containers.length,
      active: containers.filter(isActive).length,
      size: sum(containers, written),
      reclaimable: sum(
        containers.filter((container) => !isActive(container)),
        written,
      ),
    },
    {
      type: 'Local Volumes',
      total: volumes.length,
      active: volumes.filter(isUsed).length,
      size: sum(volumes, held),
      reclaimable: sum(
        volumes.filter((volume) => !isUsed(volume)),
        held,
      ),
    },
    { type: buildCacheType, total: (found.BuildCache ?? []).length, active: 0, size: 0, reclaimable: 0 },
  ];
}

/** `system df -v`: every image, container and volume. */
function details(found: DiskUsage, format: string): string {
  const isTable = format === '' || format === 'table';
  const images = (found.Images ?? []).flatMap((image) => rowsOf(image, !isTable, false).slice(0, 1));
  const containers = (found.Containers ?? []).map((container) => ({
    // Only the size of the container's own layer, without its image.
    container: { ...container, SizeRootFs: 0 },
    full: !isTable,
  }));
  const volumes = found.Volumes ?? [];
  if (!isTable) {
    const objects = <Row>(kind: Listing<Row>, rows: readonly Row[]): Json[] =>
      renderList(kind, rows, { format: 'json' }).split('\n').filter(Boolean).map(parseJson);
    const data = {
      Images: objects(imageListing, images),
      Containers: objects(containerListing, containers),
      Volumes: objects(volumeListing, volumes),
      BuildCache: [],
    };
    return `${applyTemplate(readTemplate(format === 'json' ? '{{json .}}' : format), data)}\n`;
  }
  const tables: [string, string][] = [
    ['Images space usage:', table(imageListing, imageColumns, images)],
    ['Containers space usage:', table(containerListing, containerColumns, containers)],
    ['Local Volumes space usage:', table(volumeListing, ['Name', 'Links', 'Size'], volumes)],
    [`Build cache usage: ${humanSize(Number(found.BuilderSize ?? 0))}`, alignTabs(buildCacheHeader)],
  ];
  return tables.map(([title, text]) => `${title}\n\n${text}`).join('\n');
}

/** The header of a table that is always empty, as Skein does not build images. */
const buildCacheHeader = 'CACHE ID\tCACHE TYPE\tSIZE\tCREATED\tLAST USED\tUSAGE\tSHARED\n';
const imageColumns = ['Repository', 'Tag', 'ID', 'CreatedSince', 'Size', 'SharedSize', 'UniqueSize', 'Containers'];
const containerColumns = ['ID', 'Image', 'Command', 'LocalVolumes', 'Size', 'RunningFor', 'Status', 'Names'];

function table<Row>(kind: Listing<Row>, columns: readonly string[], rows: readonly Row[]): string {
  return renderList({ ...kind, table: columns }, rows, { format: '' });
}
