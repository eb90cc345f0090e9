/** Transfers between nodes with real certificates. `runtime/container/image-exchange.host.test.ts` covers what containerd does. */
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { type Clock, SkeinError, silentLogger, systemClock } from '../../base/index.ts';
import { ImagePinSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { PlacementSchema } from '../../base/swarmkit/gen/types_pb.js';
import { eventually, partOf } from '../../base/testing.ts';
import type { ImageBlob, ImageExchange, ImageFacts } from '../../runtime/container/index.ts';
import { managerRole, workerRole } from '../../swarm/identity/index.ts';
import { serviceSpec, TestCluster } from '../../swarm/manager/testing/cluster.ts';
import type { SwarmStatus } from '../../swarm/node/types.ts';
import { startSwarm, type TestNode } from '../../swarm/rpc/testing.ts';
import { ImageDownloads } from './downloads.ts';
import { factsQuestion, frames, imageChannel } from './protocol.ts';
import { maximumTransfers, serveImages } from './server.ts';

const digest = (digit: string): string => `sha256:${digit.repeat(64)}`;
const config = { digest: digest('a'), size: 10 };
const layer = { digest: digest('b'), size: 3_000_000 };
const id = config.digest;

/** Two managers, a worker with a task for the image, and a worker without one. */
async function swarmOf(context: TestContext) {
  const roles = [managerRole, managerRole, workerRole, workerRole] as const;
  const [first, second, worker, idle] = await startSwarm(context, 81, roles);
  const cluster = new TestCluster();
  context.after(() => cluster[Symbol.asyncDispose]());
  for (const { nodeId } of [worker, idle]) cluster.addNode(nodeId);
  const spec = serviceSpec('app');
  Object.assign(spec.task ?? {}, {
    placement: create(PlacementSchema, { constraints: [`node.id==${worker.nodeId}`] }),
  });
  Object.assign(spec.task?.runtime.value ?? {}, { imagePin: create(ImagePinSchema, { id }) });
  const service = cluster.control.createService(spec).id;
  cluster.run(1_000);
  const serve = ({ queries, nodeId }: TestNode, read?: (blob: ImageBlob) => AsyncIterable<Uint8Array>): void => {
    const images = partOf<ImageExchange>({
      describe: async () => read && partOf<ImageFacts>({}),
      offer: async () => ({ config, layers: [layer], read: read ?? whole }),
    });
    const status = () => partOf<SwarmStatus>({ nodeId, controlAvailable: true, remoteManagers: [] });
    serveImages({ queries, images, swarm: { control: () => cluster.control, status, managerGroup: () => undefined } });
  };
  /** @returns the size of the layer that arrived. */
  const download = async ({ queries }: TestNode): Promise<number> => {
    let size = 0;
    const receive: ImageExchange['receive'] = async (_id, offer) => (size = (await buffer(offer.read(layer))).length);
    const managers = async () => [first.nodeId, second.nodeId];
    const downloads = new ImageDownloads({
      queries,
      images: { receive },
      managers,
      logger: silentLogger(),
      clock: hasty(),
    });
    await downloads.download(id, context.signal);
    return size;
  };
  return { first, second, worker, idle, cluster, service, serve, download };
}

/** A clock on which each pause ends at once, and counts tenfold. */
function hasty(): Clock {
  let elapsed = 0;
  return {
    date: () => elapsed,
    elapsed: () => elapsed,
    clearTimeout: (timer) => systemClock.clearTimeout(timer),
    setTimeout: (action, milliseconds) => {
      elapsed += 10 * milliseconds;
      return systemClock.setTimeout(action, 0);
    },
  };
}

async function* whole({ size }: ImageBlob): AsyncGenerator<Uint8Array> {
  yield Buffer.alloc(size);
}

async function* broken(): AsyncGenerator<Uint8Array> {
  yield Buffer.alloc(1_000);
  throw new SkeinError('Unavailable', 'containerd has stopped');
}

test('a node gets only the images of its own tasks, and only their blobs', async (context) => {
  const { first, worker, idle, cluster, service, serve } = await swarmOf(context);
  serve(first, whole);
  const ask = async ({ queries }: TestNode, image: string, blob: string): Promise<Buffer> => {
    using channel = await queries.open(first.nodeId, imageChannel, image, context.signal);
    await channel.expect(frames.offer);
    await channel.send(frames.want, Buffer.from(blob));
    return await channel.expect(frames.data);
  };
  const noTask = { code: 'PermissionDenied', message: /has no task with the image/ };
  assert.equal((await ask(worker, id, id)).length, config.size);
  await assert.rejects(ask(idle, id, id), noTask);
  await assert.rejects(ask(worker, digest('c'), digest('c')), noTask);
  await assert.rejects(ask(worker, id, digest('c')), { code: 'PermissionDenied', message: /not part of the image/ });
  await assert.rejects(worker.queries.ask(first.nodeId, factsQuestion, 'app', context.signal), /only managers/);
  cluster.control.removeService(service);
  cluster.run(1_000);
  await assert.rejects(ask(worker, id, id), noTask);
});

test('a node asks the next manager if one lacks the image, or its transfer breaks', async (context) => {
  const { first, second, worker, serve, download } = await swarmOf(context);
  serve(second, whole);
  for (const read of [undefined, broken]) {
    serve(first, read);
    assert.equal(await download(worker), layer.size);
  }
});

test('the error says that no manager has the image, or what went wrong with those that may have it', async (context) => {
  const { first, second, worker, serve, download } = await swarmOf(context);
  serve(first);
  serve(second);
  await assert.rejects(download(worker), { code: 'NotFound', message: /^no manager has sha256:a+: build or load it/ });
  serve(second, broken);
  const message = 'manager host-127.0.0.82: the transfer failed: containerd has stopped';
  await assert.rejects(download(worker), { message });
  serve(second, () => whole({ ...layer, size: layer.size + 1 }));
  await assert.rejects(download(worker), /sha256:b+ has more than 3000000 bytes/);
  second.queries.join(undefined);
  await assert.rejects(download(worker), /manager host-127\.0\.0\.82: 127\.0\.0\.82 does not answer on TCP/);
});

test('a node has a limited number of transfers, and gets another when one has ended', async (context) => {
  const { first, worker, serve } = await swarmOf(context);
  serve(first, whole);
  using opened = new DisposableStack();
  const open = async () => {
    const channel = opened.use(await worker.queries.open(first.nodeId, imageChannel, id, context.signal));
    await channel.expect(frames.offer);
    return channel;
  };
  const [oldest] = await Promise.all(Array.from({ length: maximumTransfers.perNode }, open));
  await assert.rejects(open(), { code: 'ResourceExhausted', message: /busy with other transfers/ });
  oldest?.[Symbol.dispose]();
  await eventually('there is room again', open);
});
