import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SkeinError } from '../base/index.ts';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';

test('containers and volumes that are removed while they are measured are left out', async (t) => {
  await using engine = await FakeEngine.start();
  const [kept, removed] = ['1'.repeat(64), '2'.repeat(64)];
  for (const id of [kept, removed]) engine.addContainer(id, `name-${id[0]}`, fakeOverlay());
  const { runtime } = engine;
  const inspect = runtime.inspect.bind(runtime);
  t.mock.method(runtime, 'inspect', async (id: string, options: { size?: boolean }) => {
    if (id === removed) throw new SkeinError('NotFound', `No such container: ${id}`);
    return await inspect(id, options);
  });
  t.mock.method(runtime.volumes, 'list', async () => ['kept', 'removed'].map((Name) => ({ Name, Driver: 'local' })));
  t.mock.method(runtime.volumes, 'size', async (name: string) => {
    if (name === 'removed') throw new SkeinError('NotFound', `get ${name}: no such volume`);
    return 5;
  });
  const listed = await engine.request('GET', '/containers/json?size=1');
  assert.deepEqual(
    (listed.json as { Id: string }[]).map(({ Id }) => Id),
    [kept],
  );
  const { Containers, Volumes } = (await engine.request('GET', '/system/df')).json as {
    Containers: { Id: string }[];
    Volumes: { Name: string }[];
  };
  assert.deepEqual([Containers.map(({ Id }) => Id), Volumes.map(({ Name }) => Name)], [[kept], ['kept']]);
});

test('docker info reads the state of encryption once for all networks', async (t) => {
  await using engine = await FakeEngine.start();
  for (const id of ['1', '2']) engine.addContainer(id.repeat(64), `name-${id}`, fakeOverlay({ id: id.repeat(25) }));
  const encryption = t.mock.method(engine.networking, 'encryption');
  await engine.request('GET', '/info');
  assert.equal(encryption.mock.callCount(), 1);
});
