/** Pulls that share layers: on one host, and between two hosts, each with a separate containerd. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { EventBus, silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { connectContainerd } from '../containerd/client.ts';
import { hasBlob, openLease, writeBlob } from '../images/content.ts';
import { packImage, startRegistry } from '../registry/testing.ts';
import { type BlobSource, type Images, openContainerRuntime, type PullPeers } from './index.ts';
import { streamOf, tarOf } from './testing/image.ts';

test('shared pulls', async (context) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-shared-'));
  const open = (host: string) => {
    const path = (name: string): string => join(directory.path, `${host}-${name}`);
    return openContainerRuntime({
      stateDirectory: path('state'),
      runDirectory: path('fifos'),
      containerd: { managed: { root: path('root'), state: path('run'), socket: path('c.sock') } },
      events: new EventBus(),
      logger: silentLogger(),
      cgroupParent: `/skein-shared-test-${host}`,
    });
  };
  await using one = await open('one');
  await using two = await open('two');
  await using registry = await startRegistry('none');
  const layersOf = (...names: string[]) => Promise.all(names.map((name) => tarOf({ [name]: name })));
  const add = async (repository: string, ...names: string[]) => {
    const layers = await layersOf(...names);
    const added = registry.add(repository, 'v1', layers);
    return { ...added, blobs: packImage(layers).blobs, name: `${registry.host}/${repository}@${added.index}` };
  };
  const downloads = (digest = ''): number => registry.requests.filter((line) => line.endsWith(digest)).length;
  /** The registry sends this blob after the returned function was called. */
  const hold = (blobs: ReadonlyMap<string, Buffer>, digest = ''): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    registry.intercept = ({ url }, response) =>
      Boolean(url?.endsWith(digest) && promise.then(() => response.end(blobs.get(digest))));
    return resolve;
  };
  const pull = async (images: Images, name: string, peers?: PullPeers, seen = (_line: string): void => {}) => {
    for await (const { id, status } of images.pull(name, peers ? { peers } : {})) seen(`${id}: ${status}`);
  };
  const alone: PullPeers = { login: 'ann', attempt: async () => undefined };
  const offer = (name: string, login = 'ann') => one.images.exchange.offerPulled({ name, login }, context.signal);
  const following = (change = (source: BlobSource) => source): PullPeers => ({
    login: 'ann',
    attempt: async (name, use) => await use(change(await offer(name))).catch(() => undefined),
  });

  await context.test('concurrent pulls download a common base once', async () => {
    const [first, second] = [await add('first', 'base', 'a'), await add('second', 'base', 'b')];
    const release = hold(first.blobs, first.layers[0]);
    const tops = new Set([first, second].map(({ layers }) => `${layers[1]?.slice(7, 19)}: Download complete`));
    const seen = (line: string): void => void (tops.delete(line) && tops.size === 0 && release());
    await Promise.all([first, second].map(({ name }) => pull(one.images, name, undefined, seen)));
    assert.equal(downloads(first.layers[0]), 1);
  });

  await context.test('a layer that another lease has stored outlasts that lease', async () => {
    const { name, layers, blobs, config } = await add('leased', 'slow', 'stored');
    const [slow, digest = ''] = layers;
    using containerd = connectContainerd(join(directory.path, 'one-c.sock'));
    const lease = await openLease(containerd);
    await writeBlob(containerd, lease, { digest }, streamOf(blobs.get(digest) ?? Buffer.alloc(0)));
    const release = hold(blobs, slow);
    for await (const { id, status } of one.images.pull(name, {})) {
      if (status !== 'Download complete' || id !== digest.slice(7, 19)) continue;
      await containerd.leases.delete({ id: lease.id, sync: true });
      assert.ok(await hasBlob(containerd, digest));
      release();
    }
    assert.equal(await one.images.find(name), config);
    assert.equal(downloads(digest), 0);
  });

  await context.test('a host joins a pull in progress, and asks the registry nothing', async () => {
    const { name, layers, blobs, index } = await add('joined', 'early', 'late');
    const release = hold(blobs, layers[1]);
    const source = pull(one.images, name, alone);
    await eventually('the pull is offered', () => offer(name));
    const seen = (line: string): void => void (line === `${layers[0]?.slice(7, 19)}: Pull complete` && release());
    await Promise.all([source, pull(two.images, name, following(), seen)]);
    assert.deepEqual([index, ...layers].map(downloads), [1, 1, 1]);
    assert.deepEqual(await two.images.inspect(name), await one.images.inspect(name));
  });

  await context.test('a host offers only the blobs of an image, and only for the login that got it', async () => {
    const [own, plain] = [await add('own', 'own'), await add('plain', 'plain')];
    await pull(one.images, own.name, alone);
    await pull(one.images, plain.name);
    await assert.rejects(offer(own.name, 'bob'), { code: 'NotFound' });
    await assert.rejects(offer(plain.name), { code: 'NotFound' });
    const source = await offer(own.name);
    await assert.rejects(source.wait(plain.layers[0] ?? '', assert.ok), { code: 'PermissionDenied' });
    // A removal collects garbage, which has to spare the index.
    await one.images.remove(plain.config, { force: true, noPrune: false });
    await pull(two.images, own.name, following());
    assert.equal(downloads(own.index), 1);
    await one.images.remove(own.config, { force: true, noPrune: false });
    await assert.rejects(offer(own.name), { code: 'NotFound' });
    using containerd = connectContainerd(join(directory.path, 'one-c.sock'));
    assert.equal(await hasBlob(containerd, own.index), false);
  });

  await context.test('the registry replaces documents and layers that arrive with wrong bytes', async () => {
    const { name, index, layers, config } = await add('wrong', 'wrong');
    await pull(one.images, name, alone);
    const lying = following((source) => ({ ...source, read: ({ size }) => streamOf(Buffer.alloc(size, '{}')) }));
    await pull(two.images, name, lying);
    assert.deepEqual([index, ...layers].map(downloads), [2, 2]);
    assert.equal(await two.images.find(name), config);
  });
});
