/** /skein/disks: the disks of all nodes. */
import * as z from 'zod';
import type { ClusterDisks, ClusterPrune, DiskSizes, Pruned } from '../../base/engine-api/index.ts';
import { hasFeature, SkeinError, withTimeout } from '../../base/index.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { claimsIn } from '../../swarm/manager/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { serviceContainers } from '../../tasks/image-sharing/index.ts';
import { askAll } from '../ask-nodes.ts';
import { invalid } from '../errors.ts';
import { parseFilters } from '../filters.ts';
import { diskChannel, diskFrames, type PruneOrder } from '../node-disk.ts';
import { flagParameter } from '../parameters.ts';
import { pruneFilters, untilOf } from '../prune.ts';
import { get, json, post } from '../reply.ts';
import type { Call, Engine, Route } from '../types.ts';
import { pruneNetworks } from './networks.ts';

const minutes = { measure: 2, prune: 30 } as const;

const bytes = z.number();
const sizesShape: z.ZodType<DiskSizes> = z.object({
  Images: bytes,
  Containers: bytes,
  Volumes: bytes,
  Logs: bytes,
  BuildCache: bytes,
  Size: bytes,
  Free: bytes,
});
const names = z.array(z.string()).nullish();
const prunedShape = z.array(
  z.object({
    ContainersDeleted: names,
    NetworksDeleted: names,
    VolumesDeleted: names,
    ImagesDeleted: z.array(z.object({ Untagged: z.string().optional(), Deleted: z.string().optional() })).nullish(),
    SpaceReclaimed: bytes.optional(),
    Failures: names,
  }),
);

export function clusterDiskRoutes(engine: Engine): Route[] {
  return [
    get('/skein/disks', async ({ signal }) => {
      const answers = await askAll(engine, signal, (node) => ask(engine, node, undefined, sizesShape, signal));
      return json(answers satisfies ClusterDisks);
    }),
    post('/skein/disks/prune', async (call) => json(await prune(engine, call))),
  ];
}

async function prune(engine: Engine, call: Call): Promise<ClusterPrune> {
  const { signal } = call;
  const { store } = engine.swarm.control();
  const [all, volumes] = [flagParameter(call, 'all'), flagParameter(call, 'volumes')];
  const given = parseFilters(call.query.get('filters'), pruneFilters);
  const until = untilOf(given);
  if (volumes && until !== undefined) throw invalid('The "until" filter is not supported with "volumes"');
  const { Nodes, Failures } = await askAll(engine, signal, async (node) => {
    const kept = volumes ? store.view((tx) => keptVolumes(tx, node.id)) : [];
    return merge(await ask(engine, node, { all, volumes, filters: given, kept }, prunedShape, signal));
  });
  // The swarm's networks belong to no node.
  const ofRollbacks = store.view((tx) => tx.list('service').flatMap(({ previousSpec: spec }) => [spec, spec?.task]));
  const targets = new Set(ofRollbacks.flatMap((spec) => spec?.networks.map(({ target }) => target) ?? []));
  const networks = await pruneNetworks(engine, given, {
    signal,
    isKept: ({ Scope, Id, Name }) => Scope !== 'swarm' || targets.has(Id) || targets.has(Name),
  });
  const ofNodes = Nodes.flatMap(({ Node, Failures }) => Failures?.map((failure) => `${Node}: ${failure}`) ?? []);
  return {
    Nodes,
    NetworksDeleted: networks.NetworksDeleted ?? [],
    Failures: [...Failures, ...ofNodes, ...(networks.Failures ?? [])],
  };
}

function keptVolumes(tx: ReadTransaction, nodeId: string): string[] {
  const claimed = claimsIn(tx).all.flatMap((claim) => (claim.nodeId === nodeId ? claim.volume : []));
  const mounted = serviceContainers(tx).flatMap(({ mounts }) => mounts.map(({ source }) => source));
  const anonymous = mounted.filter((source) => /^[0-9a-f]{64}$/.test(source));
  return [...new Set([...claimed, ...anonymous, ...tx.list('service').map(({ id }) => id)])];
}

const merge = (parts: z.infer<typeof prunedShape>): Pruned => ({
  ContainersDeleted: parts.flatMap((part) => part.ContainersDeleted ?? []),
  NetworksDeleted: parts.flatMap((part) => part.NetworksDeleted ?? []),
  VolumesDeleted: parts.flatMap((part) => part.VolumesDeleted ?? []),
  ImagesDeleted: parts.flatMap((part) => part.ImagesDeleted ?? []),
  SpaceReclaimed: parts.reduce((sum, part) => sum + (part.SpaceReclaimed ?? 0), 0),
  Failures: parts.flatMap((part) => part.Failures ?? []),
});

/** @param order undefined only measures. */
async function ask<Answer>(
  { nodes }: Engine,
  node: Node,
  order: PruneOrder | undefined,
  shape: z.ZodType<Answer>,
  signal: AbortSignal,
): Promise<Answer> {
  if (node.status?.state === NodeStatus_State.DOWN) throw new SkeinError('Unavailable', 'it is down');
  if (!hasFeature(node, 'disks')) throw new SkeinError('Unimplemented', 'it runs dockerd: run the command there');
  const request = order ? 'prune' : 'measure';
  using channel = await nodes.channels.open(
    node.id,
    diskChannel,
    request,
    withTimeout(signal, minutes[request] * 60_000),
  );
  if (order) await channel.sendJson(diskFrames.order, order);
  return await channel.expectJson(diskFrames.result, shape);
}
