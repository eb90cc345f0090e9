/** Each run has a process of its own, because the simulation replaces parts of Node. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { testSeed } from '../../packages/skein/src/base/testing.ts';

/** Enough for any run, but not for a search that keeps its past runs. */
const heapLimit = '--max-old-space-size=512';

function simulate(...words: string[]): string {
  const command = ['--conditions=source', heapLimit, join(import.meta.dirname, 'main.ts'), ...words];
  const { status, stdout, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}

const seed = String(testSeed() % 10 ** 8);

test('the swarm keeps its rules under faults, and a seed gives the same history again', () => {
  const [first, second] = simulate('--seed', seed, '--seed', seed).match(/digest \w+/g) ?? [];
  assert.ok(first);
  assert.equal(second, first);
});

test('the faults that the search has found stay fixed', () => {
  assert.match(simulate('--stories'), /promotion-and-new-address keeps all rules/);
});
