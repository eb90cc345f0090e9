import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeEngine } from '../testing/fake-engine.ts';

test('a volume needs no field, and cluster volumes are rejected', async () => {
  await using engine = await FakeEngine.start();
  const create = async (body: object): Promise<string> => (await engine.request('POST', '/volumes/create', body)).text;
  assert.match(await create({}), /the fake creates no volume/);
  assert.match(await create({ Name: 'made', ClusterVolumeSpec: null }), /the fake creates no volume made/);
  assert.match(await create({ Name: 'made', ClusterVolumeSpec: { Group: 'x' } }), /does not support cluster volumes/);
});
