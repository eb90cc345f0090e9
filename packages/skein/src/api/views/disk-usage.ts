/** GET /system/df: the sizes of images, containers and volumes. There is no build cache. */
import type * as api from '../../base/engine-api/index.ts';
import { loadExisting } from '../../base/index.ts';
import { invalid } from '../errors.ts';
import type { Engine } from '../types.ts';
import { api52 } from './api-1.52.ts';
import { containerSummary } from './container.ts';

/** The objects of one type, with sizes in bytes. */
interface Usage<Item> {
  readonly items: readonly { readonly json: Item; readonly isActive: boolean; readonly size: number }[];
  /** Only for images, which share layers. */
  readonly totalSize?: number;
}

const knownTypes = ['image', 'container', 'volume', 'build-cache'];

/** @param options.types none means all. @param options.verbose moves the lists into the summaries of API 1.52. */
export async function diskUsage(
  engine: Engine,
  apiVersion: number,
  { types, verbose }: { types: readonly string[]; verbose: boolean },
): Promise<api.DiskUsage> {
  const unknown = types.find((type) => !knownTypes.includes(type));
  if (unknown !== undefined) throw invalid(`unknown object type: ${unknown}`);
  const wants = (type: string): boolean => types.length === 0 || types.includes(type);
  const images = wants('image') ? await imageUsage(engine) : undefined;
  const containers = wants('container') ? await containerUsage(engine, apiVersion) : undefined;
  const volumes = wants('volume') ? await volumeUsage(engine) : undefined;
  const lists: api.DiskUsage = {
    LayersSize: images?.totalSize ?? 0,
    Images: listOf(images),
    Containers: listOf(containers),
    Volumes: listOf(volumes),
    BuildCache: null,
    BuilderSize: 0,
  };
  if (apiVersion < api52) return lists;
  return {
    ...(!verbose && lists),
    ImageUsage: images && summaryOf(images, verbose),
    ContainerUsage: containers && summaryOf(containers, verbose),
    VolumeUsage: volumes && summaryOf(volumes, verbose),
    BuildCacheUsage: wants('build-cache') ? summaryOf<never>({ items: [] }, verbose) : undefined,
  };
}

const listOf = <Item>(usage: Usage<Item> | undefined): Item[] | null => usage?.items.map(({ json }) => json) ?? null;
const sizeOf = (items: Usage<unknown>['items']): number => items.reduce((sum, { size }) => sum + size, 0);

function summaryOf<Item>(usage: Usage<Item>, verbose: boolean): api.Usage<Item> {
  const { items, totalSize } = usage;
  const idle = items.filter(({ isActive }) => !isActive);
  return {
    ActiveCount: items.length - idle.length,
    TotalCount: items.length,
    Reclaimable: sizeOf(idle),
    TotalSize: totalSize ?? sizeOf(items),
    Items: verbose ? listOf(usage) : undefined,
  };
}

async function imageUsage({ runtime }: Engine): Promise<Usage<api.ImageSummary>> {
  const { images, layersSize } = await runtime.images.usage();
  const containers = await runtime.list();
  const items = images.map((image) => {
    const Containers = containers.filter((container) => container.Image === image.Id).length;
    const size = Number(image.Size) - Math.max(Number(image.SharedSize), 0);
    return { json: { ...image, Containers }, isActive: Containers > 0, size };
  });
  return { items, totalSize: layersSize };
}

async function containerUsage(engine: Engine, apiVersion: number): Promise<Usage<api.ContainerSummary>> {
  const { runtime } = engine;
  const containers = await loadExisting(await runtime.list(), ({ Id }) => runtime.inspect(Id, { size: true }));
  return {
    items: containers.map((container) => ({
      json: containerSummary(engine, container, { size: true, health: apiVersion >= api52 }),
      isActive: container.State.Running || container.State.Restarting,
      size: container.SizeRw ?? 0,
    })),
  };
}

async function volumeUsage({ runtime: { volumes } }: Engine): Promise<Usage<api.Volume>> {
  const local = (await volumes.list()).filter(({ Driver }) => Driver === 'local');
  const items = await loadExisting(local, async (volume) => {
    const [RefCount, Size] = [volumes.users(volume.Name).length, await volumes.size(volume.Name)];
    return { json: { ...volume, UsageData: { RefCount, Size } }, isActive: RefCount > 0, size: Math.max(Size, 0) };
  });
  return { items };
}
