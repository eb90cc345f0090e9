/** Two managers of 0.3.0 are upgraded. Connections stay open. */
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { commandOf } from '../support/upgrade.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of 0.3.0 is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-fourth', 2, { skein: commandOf('0.3.0'), managers: 2 });
  await startWorkload(cluster);
  const assertChanges = await watchManagers(cluster, '0.3.0');
  for (const host of ['node1', 'node2'])
    await context.test(`${host} is upgraded`, () => assertChanges(host, 'current'));
  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
});
