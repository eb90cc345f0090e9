import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCluster } from '../../swarm/manager/testing/cluster.ts';
import { mergeClusterSpec } from '../convert/cluster.ts';
import { FakeEngine } from '../testing/fake-engine.ts';

test('an unlock key that nobody has got causes a warning, and is used only after it was read', async () => {
  await using cluster = new TestCluster();
  await using engine = await FakeEngine.start();
  await engine.request('POST', '/swarm/init', {});
  const { control } = cluster;
  engine.swarm.control = () => control;
  const version = () => control.cluster().meta?.version?.index ?? assert.fail();
  const spec = mergeClusterSpec({ EncryptionConfig: { AutoLockManagers: true } }, 'Spec', control.cluster().spec);
  await control.updateCluster(version(), spec, { workerToken: false, managerToken: false, unlockKey: false });
  const warnings = async () => JSON.parse((await engine.request('GET', '/info')).text).Warnings;

  assert.equal((await engine.request('POST', `/swarm/update?version=${version()}`, { Labels: {} })).status, 200);
  assert.match(String(await warnings()), /not locked .* run "docker swarm unlock-key"/);
  assert.match((await engine.request('GET', '/swarm/unlockkey')).text, /SWMKEY-1-/);
  assert.equal(await warnings(), null);
});
