/** Random faults hit an application on three managers, and `skein doctor` notices each. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { outageFaults } from './doctor/outage-faults.ts';
import { findSymptoms } from './doctor/symptoms.ts';

const seed = testSeed();

test(`each fault once, seed ${seed}`, async (t) => {
  await using cluster = await Cluster.start('symptoms', 3, { managers: 3 });
  cluster.must('node1', 'docker swarm update --autolock');
  const { next: random } = seededRandom(seed);
  const remaining = [...outageFaults];
  const shuffled = outageFaults.map(() => ({
    fault: remaining.splice(Math.floor(random() * remaining.length), 1)[0] ?? assert.fail(),
    victim: random() < 0.5 ? 'node2' : 'node3',
  }));
  await findSymptoms(t, cluster, shuffled);
});
