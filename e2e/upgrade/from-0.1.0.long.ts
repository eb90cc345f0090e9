/** Managers of 0.1.0 are upgraded one after the other. Connections stay open, and one goes back. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { assertHealthy } from '../support/health.ts';
import { assertStoryPlays, commandOf, shell } from '../support/upgrade.ts';
import { assertServiceUpdates, promoteAll, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

const hosts = ['node1', 'node2', 'node3'];

test('a swarm of 0.1.0 is upgraded', async (context) => {
  // On a busy machine, several managers of 0.1.0 lose their leader while containers start.
  const options = { skein: commandOf('0.1.0'), managers: 1 };
  await using cluster = await Cluster.start('upgrade-second', hosts.length, options);
  await startWorkload(cluster);
  await promoteAll(cluster);
  const assertChanges = await watchManagers(cluster, '0.1.0');

  for (const host of hosts) await context.test(`${host} is upgraded`, () => assertChanges(host, 'current'));

  await context.test('node2 goes back with a container of the new version, and is upgraded again', async () => {
    shell(cluster, 'node2', 'docker run -d --name new --network net -v new:/data ubuntu sleep infinity');
    await assertChanges('node2', '0.1.0');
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
