/** GET /system/df: the sizes of images, containers and volumes. There is no build cache. */
import { loadExisting } from '../../base/index.ts';
import { invalid } from '../errors.ts';
import type { JsonObject } from '../json.ts';
import type { Engine } from '../types.ts';
import { api52 } from './api-1.52.ts';
import { containerSummary } from './container.ts';

/** The objects of one type, with sizes in bytes. */
interface Usage {
  readonly items: readonly { readonly json: JsonObject; readonly isActive: boolean; readonly size: number }[];
  /** Only for images, which share layers. */
  readonly totalSize?: number;
}

/** Value of the parameter `type` → the list's name before API 1.52, and the summary's since. */
const kinds = {
  image: { list: 'Images', summary: 'ImageUsage', measure: imageUsage },
  container: { list: 'Containers', summary: 'ContainerUsage', measure: containerUsage },
  volume: { list: 'Volumes', summary: 'VolumeUsage', measure: volumeUsage },
  'build-cache': {
    list: 'BuildCache',
    summary: 'BuildCacheUsage',
    measure: async (): Promise<Usage> => ({ items: [] }),
  },
};

/** @param options.types none means all. @param options.verbose moves the lists into the summaries of API 1.52. */
export async function diskUsage(
  engine: Engine,
  apiVersion: number,
  { types, verbose }: { types: readonly string[]; verbose: boolean },
): Promise<JsonObject> {
  const unknown = types.find((type) => !Object.hasOwn(kinds, type));
  if (unknown !== undefined) throw invalid(`unknown object type: ${unknown}`);
  const lists: JsonObject = {
    LayersSize: 0,
    Images: null,
    Containers: null,
    Volumes: null,
    BuildCache: null,
    BuilderSize: 0,
  };
  const summaries: JsonObject = {};
  for (const [type, { list, summary, measure }] of Object.entries(kinds)) {
    if (types.length > 0 && !types.includes(type)) continue;
    const { items, totalSize } = await measure(engine, apiVersion);
    const Items = items.map(({ json }) => json);
    if (type !== 'build-cache') lists[list] = Items;
    if (totalSize !== undefined) lists.LayersSize = totalSize;
    const idle = items.filter(({ isActive }) => !isActive);
    summaries[summary] = {
      ActiveCount: items.length - idle.length,
      TotalCount: items.length,
      Reclaimable: sizeOf(idle),
      TotalSize: totalSize ?? sizeOf(items),
      ...(verbose && { Items }),
    };
  }
  return apiVersion < api52 ? lists : { ...(!verbose && lists), ...summaries };
}

const sizeOf = (items: Usage['items']): number => items.reduce((sum, { size }) => sum + size, 0);

async function imageUsage({ runtime }: Engine): Promise<Usage> {
  const { images, layersSize } = await runtime.images.usage();
  const containers = await runtime.list();
  const items = images.map((image) => {
    const Containers = containers.filter((container) => container.Image === image.Id).length;
    const size = Number(image.Size) - Math.max(Number(image.SharedSize), 0);
    return { json: { ...image, Containers }, isActive: Containers > 0, size };
  });
  return { items, totalSize: layersSize };
}

async function containerUsage(engine: Engine, apiVersion: number): Promise<Usage> {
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

async function volumeUsage({ runtime: { volumes } }: Engine): Promise<Usage> {
  const items = await loadExisting(await volumes.list(), async (volume) => {
    const [RefCount, Size] = [volumes.users(volume.Name).length, await volumes.size(volume.Name)];
    return { json: { ...volume, UsageData: { RefCount, Size } }, isActive: RefCount > 0, size: Math.max(Size, 0) };
  });
  return { items };
}
