/** Each run has a process of its own, because the simulation replaces parts of Node. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { plantedFaults, withFault } from './planted-faults.ts';
import { rules, Verdicts } from './verdicts.ts';

/** Enough for any run, but not for a search that keeps its past runs. */
const heapLimit = '--max-old-space-size=512';

function simulate(words: string[], expectedStatus = 0): string {
  const command = ['--conditions=source', heapLimit, join(import.meta.dirname, 'main.ts'), ...words];
  const { status, stdout, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8' });
  assert.equal(status, expectedStatus, stdout + stderr);
  return stdout;
}

const seed = String(testSeed() % 10 ** 8);

test('the swarm keeps its rules under faults, and a seed gives the same history again', () => {
  const [first, second] = simulate(['--seed', seed, '--seed', seed]).match(/digest \w+/g) ?? [];
  assert.ok(first);
  assert.equal(second, first);
});

test('the faults that the search has found stay fixed', () => {
  assert.match(simulate(['--stories']), /promotion-and-new-address keeps all rules/);
});

test('a search of one calm run prints its counts, and fails because it has seen too little', () => {
  const printed = simulate(['--seed', '8', '--minutes', '1e-9'], 1);
  assert.match(printed, /^ +[1-9]\d* +0 {2}a command succeeds$/m);
  assert.match(printed, /^the rule "a backup can be restored" has judged nothing/m);
  assert.match(printed, /^ +[1-9] {2}failing pulls meet: rollback$/m);
  assert.match(printed, /^no failing pull has met the cause "/m);
  assert.match(printed, /^1 runs, 0 failed/m);
});

test('a rule has to judge at least half of its cases', () => {
  const verdicts = new Verdicts();
  for (const rule of Object.keys(rules) as (keyof typeof rules)[])
    for (const excuse of [undefined, 'a fault']) verdicts.count(rule, excuse);
  assert.deepEqual(verdicts.complaints(), []);
  verdicts.count('reach', 'another fault');
  assert.deepEqual(verdicts.complaints(), [`the rule "${rules.reach}" has judged only 1 of 3 cases`]);
});

test('each planted fault still fits the product', () => {
  for (const { url, source } of Object.keys(plantedFaults).map(withFault))
    assert.notEqual(source, readFileSync(new URL(url), 'utf8'), url);
});
