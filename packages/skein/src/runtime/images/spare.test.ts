import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SpareImageStore, type SpareImagesOptions } from './spare.ts';

const id = `sha256:${'a'.repeat(64)}`;
const image = { id, names: [], usedMs: 0 };

function storeWith({ isUsed = false } = {}) {
  const [removed, removal] = [[] as string[], Promise.withResolvers<void>()];
  const options = {
    containerd: { content: { info: async () => ({}) } },
    records: async () => [],
    isUsed: () => isUsed,
    remove: (each: string) => {
      removed.push(each);
      return removal.promise;
    },
  };
  return { store: new SpareImageStore(options as unknown as SpareImagesOptions), removed, removal };
}

test('an image stays if it was used, claimed or renamed since it was listed', async () => {
  const [used, claimed, renamed] = [storeWith({ isUsed: true }), storeWith(), storeWith()];
  assert.equal(await claimed.store.claim(id), true);
  assert.equal(await used.store.remove(image), false);
  assert.equal(await claimed.store.remove(image), false);
  assert.equal(await renamed.store.remove({ ...image, names: ['a:1'] }), false);
  assert.deepEqual([used.removed, claimed.removed, renamed.removed], [[], [], []]);
});

test('a claim during a removal waits for its end, and fails', async () => {
  const { store, removed, removal } = storeWith();
  const removing = store.remove(image);
  await setImmediate();
  assert.deepEqual(removed, [id]);
  const claim = store.claim(id);
  assert.equal(await Promise.race([claim, setImmediate('waits')]), 'waits');
  removal.resolve();
  assert.deepEqual([await removing, await claim], [true, false]);
});
