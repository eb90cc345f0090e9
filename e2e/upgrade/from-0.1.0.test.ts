/** Three managers of commit 6ed207d are upgraded one after the other, and one goes back. Connections stay open. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { assertHealthy } from '../support/health.ts';
import { assertStoryPlays, commandOf, shell } from '../support/upgrade.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

const hosts = ['node1', 'node2', 'node3'];

test('a swarm of 6ed207d is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-second', 3, { skein: commandOf('6ed207d'), managers: 3 });
  await startWorkload(cluster);
  const assertChanges = await watchManagers(cluster);

  for (const host of hosts) await context.test(`${host} is upgraded`, () => assertChanges(host, 'current'));

  await context.test('node2 goes back with a container of the new version, and is upgraded again', async () => {
    shell(cluster, 'node2', 'docker run -d --name new --network net -v new:/data ubuntu sleep infinity');
    await assertChanges('node2', '6ed207d');
    assert.equal(shell(cluster, 'node2', "docker exec new sh -c 'echo hello | nc echo 7'"), 'hello');
    await assertChanges('node2', 'current');
  });

  await context.test('the doctor names the unconfined containers, and a restart confines them', async () => {
    const masks = (): string => shell(cluster, 'node1', 'docker exec bridged cat /proc/mounts');
    assert.doesNotMatch(masks(), / \/proc\/sys /);
    assert.match(cluster.run('node1', 'skein doctor').stdout, /container bridged is not confined/);
    for (const host of hosts) shell(cluster, host, 'docker restart bridged attached');
    assert.match(masks(), / \/proc\/sys proc ro/);
    await assertHealthy(cluster.lab, []);
  });

  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
  await context.test('the story plays', () => assertStoryPlays(cluster));
});
