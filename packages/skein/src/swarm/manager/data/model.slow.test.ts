/** Seeded histories of crashes and mistakes. The rules are those of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { fixSeed, readFixedSeeds } from '../../../../../../scripts/test/fixed-seeds.ts';
import { seededRandom } from '../../../../../gossip/src/simulation/seeded-random.ts';
import { isLong, testSeed } from '../../../base/testing.ts';
import { setImage } from '../testing/cluster.ts';
import { restartTicks, Swarm, signal } from '../testing/database-swarm.ts';
import { History } from '../testing/volume-model/history.ts';
import { excuses, rules, Tally } from '../testing/volume-model/tally.ts';
import { emptyDisk } from '../testing/volume-nodes.ts';
import { constrain, withVolumes } from '../testing/volume-specs.ts';
import { caseCounts, unknownCase } from './cases.ts';
import { writersQuestion } from './writers/rule.ts';

const histories = isLong ? 10_000 : 100;
/** Together, these reach every case, of which some occur once in thousands of histories. After a change, look for others. */
const rareSeeds = [10, 24, 152, 183, 209, 389, 445, 454, 754, 765, 820, 2154, 2228, 3131, 6039, 40811];

/** Each was chosen for one situation. */
const chosenSeeds = [
  // The user assigns a copy for which another slot still waits, and the slot with `follow` has to take it.
  1773,
  // A backup has a claim without an identity, and another slot's copy is in its place by the restore.
  2681,
  // A container mounts a copy that a restored store has found to be outdated.
  11445,
  // A job with `follow` has a constraint that keeps it from the data.
  325,
];

const root = join(import.meta.dirname, '../../../../../..');
/** The runner knows only the first seed of a search, so the one that fails is kept under this name. */
const player = 'packages/skein/src/swarm/manager/testing/volume-model/history.ts';

/** Histories reach the cases of these two stories less than once in ten thousand. */
async function moveToMissingCopy(): Promise<void> {
  await using swarm = await Swarm.with();
  await swarm.deploy(withVolumes('other', ['data']));
  swarm.control.removeService(swarm.id());
  await swarm.pass(restartTicks);
  swarm.nodes.get('n1').disk = emptyDisk();
  const move = swarm.volumes.startMove({ Volume: 'data', Node: 'n1', From: 'n2' }, signal);
  await assert.rejects(swarm.finish(move), /data of db.1 is missing on host-n1/);
}

async function restartOnLeftCopy(): Promise<void> {
  await using swarm = await Swarm.with({ policy: 'follow' });
  const change = constrain('node.id==n1');
  await swarm.deploy(withVolumes('reader', ['data'], { policy: 'follow', mount: { readOnly: true }, change }));
  swarm.update(swarm.id(), constrain('node.id==n2'));
  await swarm.pass(restartTicks);
  swarm.update(swarm.id('reader'), (spec) => setImage(spec, 'reader:2'));
  await swarm.pass(restartTicks);
  assert.deepEqual(await swarm.ls(), ['data n1 current', 'data n2 current', 'data.replaced n1 untracked']);
}

async function play(seed: number, tally: Tally): Promise<void> {
  const [random, ids, { randomBytes }] = [seededRandom(seed), seededRandom(~seed), crypto];
  // IDs decide the order of tasks of the same age.
  Object.assign(crypto, { randomBytes: (length: number) => Buffer.from(ids.bytes(length)) });
  syncBuiltinESMExports();
  try {
    await History.play((count) => Math.floor(random.next() * count), tally);
  } catch (error) {
    if (isLong) fixSeed(root, player, seed);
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
    ...(readFixedSeeds(root)[player] ?? []),
    ...rareSeeds,
    ...chosenSeeds,
    ...Array.from({ length: histories }, (_, index) => testSeed() + index),
  ]) {
    await play(seed, tally);
    for (const [name, count] of cases()) if (count > 0 && !seeds.has(name)) seeds.set(name, seed);
  }
  await moveToMissingCopy();
  await restartOnLeftCopy();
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
