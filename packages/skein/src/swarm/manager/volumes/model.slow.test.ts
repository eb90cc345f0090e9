/** Seeded histories of crashes and mistakes. The rules are those of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { seededRandom } from '../../../../../gossip/src/simulation/seeded-random.ts';
import { isLong, testSeed } from '../../../base/testing.ts';
import { History, type Step } from '../testing/volume-model/history.ts';
import { type KnownFault, knownFaults, rules, Tally } from '../testing/volume-model/tally.ts';

const histories = isLong ? 10_000 : 100;

async function play(seed: number, tally: Tally, script?: readonly Step[]): Promise<void> {
  const [random, ids, { randomBytes }] = [seededRandom(seed), seededRandom(~seed), crypto];
  // IDs decide the order of tasks of the same age.
  Object.assign(crypto, { randomBytes: (length: number) => Buffer.from(ids.bytes(length)) });
  syncBuiltinESMExports();
  tally.seed = seed;
  try {
    await History.play((count) => Math.floor(random.next() * count), tally, script);
  } catch (error) {
    assert.fail(`SKEIN_SEED=${seed}: ${(error as Error).message}`);
  } finally {
    Object.assign(crypto, { randomBytes });
    syncBuiltinESMExports();
  }
}

test(`${histories} histories show no fault but the known ones`, async (t) => {
  const tally = new Tally();
  for (let seed = testSeed(); seed < testSeed() + histories; seed++) await play(seed, tally);
  for (const line of tally.lines()) t.diagnostic(line);
  assert.deepEqual(tally.weakRules(), [], 'these rules have judged less than half of their cases, or none');
});

test('a rule is too weak if it judges nothing, or less than half of its cases', () => {
  const tally = new Tally();
  assert.deepEqual(tally.weakRules(), Object.values(rules));
  for (const outcome of ['judged', { excuse: 'any' }] as const) tally.count('ownData', outcome);
  assert.ok(!tally.weakRules().includes(rules.ownData));
  tally.count('ownData', { fault: 'firstTask' });
  assert.ok(tally.weakRules().includes(rules.ownData));
});

/** Unlike the search above, these have to keep their seeds. */
const examples: Record<KnownFault, [seed: number, script?: Step[]]> = {
  unknownCopy: [700_296],
  sharedCopy: [702_549],
  renewedCopy: [1_000_641],
  mistakenOwner: [1_009_744],
  repeatedMove: [1_001_641],
  leavesNode: [706_385],
  firstTask: [
    8,
    [
      ['scale', 'n1', 1],
      ['back up', 'n1', 6],
      ['swap the disk', 'n2', 0],
      ['swap the disk', 'n3', 0],
      ['restore', 'n1', 6],
    ],
  ],
  startingTask: [
    3,
    [
      ['update', 'n1', 1],
      ['back up', 'n1', 0],
      ['power off', 'n1', 18],
      ['boot', 'n1', 0],
      ['power off', 'n2', 0],
      ['restore', 'n1', 6],
    ],
  ],
  twoCopies: [
    1,
    [
      ['update', 'n1', 0],
      ['swap the disk', 'n1', 1],
      ['update', 'n1', 18],
    ],
  ],
};

// A todo test may fail for any reason. So the test around it checks the reason.
for (const fault of Object.keys(examples) as KnownFault[]) {
  const [seed, script] = examples[fault];
  test(`seed ${seed} shows the known fault ${fault}`, async (t) => {
    const tally = new Tally();
    await play(seed, tally, script);
    const found = [...tally.faults.keys()];
    await t.test('each task finds its last write', { todo: knownFaults[fault] }, () => assert.deepEqual(found, []));
    assert.deepEqual(found, [fault], 'if the fault is fixed, remove it from the known ones; if not, find another seed');
  });
}
