/** Seeded histories of crashes and mistakes. The rules are those of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { seededRandom } from '../../../../../gossip/src/simulation/seeded-random.ts';
import { isLong, testSeed } from '../../../base/testing.ts';
import { History } from '../testing/volume-model/history.ts';
import { excuses, rules, Tally } from '../testing/volume-model/tally.ts';
import { writersQuestion } from '../writers/rule.ts';
import { caseCounts, unknownCase } from './cases.ts';

const histories = isLong ? 10_000 : 100;
/** Together, these reach every case, of which some occur once in thousands of histories. After a change, look for others. */
const rareSeeds = [
  2178, 2125, 2994, 3748, 4613, 5370, 8201, 8305, 8430, 9129, 9278, 9729, 9896, 11169, 11675, 13272, 3036, 3088, 3117,
  4417, 8303, 11347,
];

const fixedSeeds = [
  // After a restore, a container without a daemon writes between the placement and the start of its successor.
  1168030258,
  // A restored store gives a running task to another node.
  1168031595,
  // One of two writers is removed between the placement and the start of a job.
  1511205642,
  // A node goes off after `assign --empty` is stored, and before it has forgotten its missing disk.
  297228988,
  // A move follows `assign` at once. Then a backup from before the service is restored, and the copy's node falls silent.
  790652469,
  // After a failover, the user resets the database, and it returns to the node with the copy that it had left.
  790652651,
  // After a restore, a move and `assign` put the two volumes of a slot with `follow` on different nodes.
  790654123,
  // A new replica joins the new volume of another one that fails over.
  1847828181,
  // An update places a task on another node while its predecessor is failing over.
  425394711,
];

async function play(seed: number, tally: Tally): Promise<void> {
  const [random, ids, { randomBytes }] = [seededRandom(seed), seededRandom(~seed), crypto];
  // IDs decide the order of tasks of the same age.
  Object.assign(crypto, { randomBytes: (length: number) => Buffer.from(ids.bytes(length)) });
  syncBuiltinESMExports();
  try {
    await History.play((count) => Math.floor(random.next() * count), tally);
  } catch (error) {
    assert.fail(`SKEIN_SEED=${seed}: ${(error as Error).message}`);
  } finally {
    Object.assign(crypto, { randomBytes });
    syncBuiltinESMExports();
  }
}

test(`${histories} histories keep the rules, and each case of the decisions runs`, async (t) => {
  const tally = new Tally();
  /** By case: the first seed that has reached it. */
  const seeds = new Map<string, number>();
  // The model has no stacks. The tests of the rule of writers count its cases.
  const cases = () =>
    [...caseCounts]
      .filter(([question]) => question !== writersQuestion)
      .flatMap(([question, counts]) => [...counts].map(([name, count]) => [`${question} ${name}`, count] as const));
  for (const seed of [
    ...rareSeeds,
    ...fixedSeeds,
    ...Array.from({ length: histories }, (_, index) => testSeed() + index),
  ]) {
    await play(seed, tally);
    for (const [name, count] of cases()) if (count > 0 && !seeds.has(name)) seeds.set(name, seed);
  }
  for (const line of tally.lines()) t.diagnostic(line);
  for (const [name, count] of cases())
    t.diagnostic(`${name}: ${count}${count ? `, first in seed ${seeds.get(name)}` : ''}`);
  assert.deepEqual(tally.weakRules(), [], 'these rules have judged less than half of their cases, or none');
  const unused = cases().flatMap(([name, count]) => (count > 0 || name.endsWith(unknownCase) ? [] : name));
  assert.deepEqual(
    unused,
    [],
    'these cases never ran: add the seeds that a long search prints for them, or delete the cases',
  );
});

test('a rule is too weak if it judges nothing, or less than half of its cases', () => {
  const tally = new Tally();
  assert.deepEqual(tally.weakRules(), Object.values(rules));
  for (const outcome of ['judged', 'failover'] as const) tally.count('ownData', outcome);
  assert.ok(!tally.weakRules().includes(rules.ownData));
  tally.count('ownData', 'failover');
  assert.ok(tally.weakRules().includes(rules.ownData));
});

test('every excuse is a limit that the reference names', () => {
  const guide = readFileSync(new URL('../../../../../../docs/reference/volumes.md', import.meta.url), 'utf8');
  const text = guide.replaceAll('**', '').replace(/\s+/g, ' ');
  assert.deepEqual(
    Object.values(excuses).filter((limit) => !text.includes(limit)),
    [],
  );
});
