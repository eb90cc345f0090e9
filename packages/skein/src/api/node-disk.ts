/** Measures and prunes this node's disk for a manager. docs/internals/protocols.md describes the messages. */
import * as z from 'zod';
import type { DiskSizes, Pruned } from '../base/engine-api/index.ts';
import { diskSpace } from '../base/host/disk-space.ts';
import { errorText, loadExisting, SkeinError } from '../base/index.ts';
import type { Channel } from '../swarm/rpc/index.ts';
import { slotLabel } from '../swarm/spec/index.ts';
import { untilOf } from './prune.ts';
import { pruneContainers } from './routes/containers.ts';
import { pruneImages } from './routes/images.ts';
import { pruneNetworks } from './routes/networks.ts';
import { pruneVolumes } from './routes/volumes.ts';
import type { Engine } from './types.ts';
import { api52 } from './views/api-1.52.ts';
import { diskUsage } from './views/disk-usage.ts';

/** The request is `measure` or `prune`. */
export const diskChannel = 'disk';
/** `order` follows the request `prune`, because it may be too long for a request. */
export const diskFrames = { order: 1, result: 2 } as const;

const pruneOrder = z.object({
  all: z.boolean(),
  volumes: z.boolean(),
  filters: z.record(z.string(), z.array(z.string()).readonly()),
  /** The names of volumes that stay, and the IDs of the services whose slots keep theirs. */
  kept: z.array(z.string()),
});
export type PruneOrder = z.infer<typeof pruneOrder>;

export function serveDisk(engine: Engine): void {
  const { channels, mayOrder } = engine.nodes;
  channels.serve(diskChannel, async (request, caller, channel) => {
    if (!mayOrder(caller))
      throw new SkeinError('PermissionDenied', `only managers may ask about disks, and ${caller.nodeId} is not one`);
    const isPrune = z.enum(['measure', 'prune']).parse(request) === 'prune';
    await channel.sendJson(
      diskFrames.result,
      await (isPrune ? prune(engine, caller.nodeId, channel) : measure(engine)),
    );
  });
}

async function measure(engine: Engine): Promise<DiskSizes> {
  const { runtime, builder, host } = engine;
  const usage = await diskUsage(engine, api52, { types: [], verbose: false });
  const logs = await loadExisting(await runtime.list(), async ({ Id }) => await runtime.logUsage(Id));
  const { size, free } = await diskSpace(host.dataRoot);
  return {
    Images: Number(usage.ImageUsage?.TotalSize),
    Containers: Number(usage.ContainerUsage?.TotalSize),
    Volumes: Number(usage.VolumeUsage?.TotalSize),
    Logs: logs.reduce((sum, { bytes }) => sum + bytes, 0),
    BuildCache: await builder.size(),
    Size: size,
    Free: free,
  };
}

/** A kind that fails does not stop the others, and what was removed before is still reported. */
async function prune(engine: Engine, manager: string, channel: Channel): Promise<Pruned[]> {
  const { all, volumes, filters, kept } = await channel.expectJson(diskFrames.order, pruneOrder);
  const signal = channel.closed;
  const names = new Set(kept);
  engine.logger.info({ manager, all, volumes, filters }, 'an order to prune');
  const pruneAnonymous = () =>
    pruneVolumes(
      engine,
      filters,
      signal,
      ({ Name, Labels }) => names.has(Name) || names.has(serviceOf(Labels?.[slotLabel])),
    );
  // The cache has no labels.
  const pruneCache = async () => ({ SpaceReclaimed: await engine.builder.prune({ since: untilOf(filters) }) });
  const steps: (() => Promise<Pruned>)[] = [
    () => pruneContainers(engine, filters),
    () => pruneNetworks(engine, filters, { signal, isKept: ({ Scope }) => Scope === 'swarm' }),
    ...(volumes ? [pruneAnonymous] : []),
    () =>
      pruneImages(engine, { ...filters, dangling: [String(!all)] }, signal, (image) =>
        engine.nodes.needs.isNeeded(image, signal),
      ),
    ...(filters.label?.length ? [] : [pruneCache]),
  ];
  const results: Pruned[] = [];
  for (const step of steps) {
    signal.throwIfAborted();
    results.push(await step().catch((error: unknown) => ({ Failures: [errorText(error)] })));
  }
  return results;
}

const serviceOf = (slot = ''): string => slot.replace(/\..*/, '');
