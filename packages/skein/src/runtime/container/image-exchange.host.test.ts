/** Images that come from another host, under a separate containerd. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { EventBus, silentLogger } from '../../base/index.ts';
import { digestOf } from '../registry/manifest.ts';
import { packImage, startRegistry } from '../registry/testing.ts';
import { type ImageOffer, openContainerRuntime } from './index.ts';
import { streamOf, tarOf } from './testing/image.ts';

/** @param asked gets the digests that are read. */
function offerOf({ config, layers, blobs }: ReturnType<typeof packImage>, asked: string[] = []): ImageOffer {
  const blob = (digest: string) => ({ digest, size: blobs.get(digest)?.length ?? 0 });
  const read: ImageOffer['read'] = ({ digest }) => {
    asked.push(digest);
    return streamOf(blobs.get(digest) ?? Buffer.alloc(0));
  };
  return { config: blob(config), layers: layers.map(blob), read };
}

test('images between hosts', async (context) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-exchange-'));
  context.after(() => rm(directory, { recursive: true, force: true }));
  await using runtime = await openContainerRuntime({
    stateDirectory: join(directory, 'state'),
    runDirectory: join(directory, 'fifos'),
    containerd: {
      managed: { root: join(directory, 'root'), state: join(directory, 'run'), socket: join(directory, 'c.sock') },
    },
    events: new EventBus(),
    logger: silentLogger(),
    cgroupParent: '/skein-exchange-test',
  });
  const { images } = runtime;
  const { exchange } = images;
  const receive = (id: string, offer: ImageOffer) => exchange.receive(id, offer, context.signal, () => {});
  const layer = (text: string) => tarOf({ [`etc/${text}`]: text });
  const [base, one, two] = await Promise.all([layer('base'), layer('one'), layer('two')]);

  await context.test('an image whose config or layer is not what its ID says is not stored', async () => {
    const [wanted, other] = [packImage([await layer('wanted')]), packImage([await layer('other')])];
    const changed = (digest: string): ImageOffer => {
      const bytes = Buffer.from(wanted.blobs.get(digest) ?? []).fill('x', 20, 21);
      return offerOf({ ...wanted, blobs: new Map(wanted.blobs).set(digest, bytes) });
    };
    await assert.rejects(receive(wanted.config, changed(wanted.config)), /the image config has the digest/);
    await assert.rejects(receive(wanted.config, changed(wanted.layers[0] ?? '')), /unexpected commit digest/);
    const swapped = offerOf({ ...wanted, layers: other.layers, blobs: new Map([...wanted.blobs, ...other.blobs]) });
    await assert.rejects(receive(wanted.config, swapped), /wrong diff id/);
    assert.equal(await exchange.describe(wanted.config), undefined);
  });

  await context.test('only missing layers are read, each of them once, and the image can be passed on', async () => {
    const [first, second] = [packImage([base, one]), packImage([base, two, two])];
    await receive(first.config, offerOf(first));
    const asked: string[] = [];
    await receive(second.config, offerOf(second, asked));
    assert.deepEqual(asked, [second.config, second.layers[1]]);
    const offer = await exchange.offer(second.config, context.signal);
    for (const blob of [offer.config, ...offer.layers])
      assert.equal(digestOf(await buffer(offer.read(blob))), blob.digest);
    assert.deepEqual((await images.inspect(second.config)).RepoTags, []);
  });

  await context.test('a name is local unless its image came from that repository', async () => {
    await using registry = await startRegistry('none');
    const { config, index } = registry.add('app', 'v1', [base]);
    const name = `${registry.host}/app:v1`;
    for await (const _progress of images.pull(name, {}));
    assert.equal((await exchange.describe(name))?.isLocal, false);
    assert.equal((await exchange.describe(`${name}@${index}`))?.id, config);
    assert.equal((await exchange.describe(`any@${config}`))?.isLocal, true);
    await images.tag(packImage([base, one]).config, name);
    assert.equal((await exchange.describe(name))?.isLocal, true);
    assert.equal(await exchange.describe('nosuch'), undefined);
  });
});
