import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { rememberRemains } from './leftovers/remains.ts';
import { countingSkein, soak } from './leftovers/soak.ts';

test('1,000 containers come and go: nothing is left behind, and the daemon does not grow', async (context) => {
  await using cluster = await Cluster.start('many-containers', 2, { managers: 1, skein: countingSkein });
  // The first containers create what stays, such as docker_gwbridge.
  await soak(cluster, 12);
  const untilClean = await rememberRemains(cluster, /processes: skein-names/);
  context.diagnostic(await soak(cluster, 1000));
  await untilClean();
});
