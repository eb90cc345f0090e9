import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SkeinError } from '../base/index.ts';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';

async function stopped(engine: FakeEngine, ...ids: string[]): Promise<void> {
  for (const id of ids) {
    engine.addContainer(id, id, fakeOverlay());
    await engine.runtime.stop(id);
  }
}

test('no form of a filter is dropped, because that would prune everything', async () => {
  await using engine = await FakeEngine.start();
  await stopped(engine, 'kept');
  const prune = async (filters: unknown) =>
    (await engine.request('POST', `/containers/prune?filters=${encodeURIComponent(JSON.stringify(filters))}`)).status;
  // dockerd reads the keys of a set, and rejects values that are not booleans.
  assert.equal(await prune({ label: { temporary: false } }), 200);
  assert.equal(await prune({ label: { temporary: null } }), 200);
  assert.equal(await prune({ until: { '24h': false } }), 200);
  assert.equal(await prune({ label: { temporary: 'yes' } }), 400);
  assert.equal(await prune({ 'label!': [{ keep: true }] }), 400);
  assert.deepEqual([...engine.runtime.containers.keys()], ['kept']);
});

test('a prune names what it could not remove, but not what has come into use', async () => {
  await using engine = await FakeEngine.start();
  await stopped(engine, 'broken', 'started', 'plain');
  const remove = engine.runtime.remove.bind(engine.runtime);
  engine.runtime.remove = async (id, options) => {
    if (id === 'broken') throw new SkeinError('Unavailable', 'containerd is away');
    if (id === 'started') await engine.runtime.start(id);
    await remove(id, options);
  };
  assert.deepEqual((await engine.request('POST', '/containers/prune')).json, {
    ContainersDeleted: ['plain'],
    SpaceReclaimed: 10,
    Failures: ['could not remove broken: containerd is away'],
  });
});

test('the build cache is not pruned with an unknown filter or an invalid size', async () => {
  await using engine = await FakeEngine.start();
  for (const query of [`filters=${encodeURIComponent('{"untill":["1h"]}')}`, 'keep-storage=1GB'])
    assert.equal((await engine.request('POST', `/build/prune?${query}`)).status, 400, query);
});
