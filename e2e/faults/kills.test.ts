/**
 * kill -9 of skeind at random points of creates, scales, updates, removals and standalone containers. Every request takes
 * effect, and nothing is left behind. `npm run test:kills` kills a hundred times; SKEIN_KILLS and SKEIN_SEED set
 * other values.
 */
import { test } from 'node:test';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { playKills } from '../support/kills.ts';

const kills = Number(process.env.SKEIN_KILLS ?? 5);
const seed = testSeed();
/** Time to create the lab, and for each kill on a busy machine. */
const timeoutMs = 120_000 + kills * 30_000;

test(`${kills} kills of skeind, seed ${seed}`, { timeout: timeoutMs }, async () => {
  await using cluster = await Cluster.start('kills', 2, { managers: 1 });
  cluster.must('node1', ['docker', 'secret', 'create', 'word', '-'], { input: 'hush' });
  cluster.must('node1', ['docker', 'config', 'create', 'text', '-'], { input: 'as it is' });
  await playKills(cluster, { kills, seed, say: (line) => console.log(line) });
});
