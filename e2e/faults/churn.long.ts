/** A cluster changes for 20 minutes, and `skein doctor` may find nothing wrong. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { onlyCauses } from '../support/health.ts';
import { Churn } from './doctor/churn.ts';

const seconds = 1200;
const seed = testSeed();

test(`${seconds} s of changes without a false alarm, seed ${seed}`, async () => {
  await using cluster = await Cluster.start('churn', 4, { managers: 1 });
  const churn = new Churn(cluster, seededRandom(seed).next);
  const alarms: string[] = [];
  let changes = 0;
  for (const end = Date.now() + seconds * 1000; Date.now() < end; changes++) {
    const change = await churn.change();
    const file = join(tmpdir(), `skein-churn-${seed}-${changes}.json`);
    // Restarts and updates of all tasks at once have real symptoms.
    const { stdout, stderr } = cluster.run('node1', ['skein', 'doctor', onlyCauses, '--save', file]);
    const isHealthy = /checks passed/.test(stdout) && !/^(FAIL|WARN)/m.test(stdout);
    if (isHealthy) rmSync(file);
    else alarms.push(`${change}\n${stdout}${stderr}The facts are in ${file}`);
    console.log(`${new Date().toISOString().slice(11, 19)} ${change}: ${isHealthy ? 'healthy' : alarms.at(-1)}`);
  }
  churn.end();
  assert.deepEqual(alarms, [], `${alarms.length} false alarms after ${changes} changes`);
});
