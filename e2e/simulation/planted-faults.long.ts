/** Shows that the search can fail. It starts from fixed seeds, so only a change of the code changes the result. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { oldFaults } from './old-faults.ts';

/** That many runs take about ten minutes. A limit in minutes would depend on the machine's speed. */
const [wanted, runs] = [8, 70];

test(`the search finds ${wanted} of the old faults again, each within ${runs} runs`, async (t) => {
  using children = new DisposableStack();
  const simulate = (...words: string[]): Promise<string> => {
    const command = ['--conditions=source', join(import.meta.dirname, 'main.ts'), ...words];
    return text(children.use(spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] })).stdout);
  };
  const waiting = Object.keys(oldFaults).entries();
  const found: string[] = [];
  const search = async (): Promise<void> => {
    for (const [index, commit] of waiting) {
      const begin = performance.now();
      const seeds = Array.from({ length: runs }, (_, run) => `--seed=${(index + 1) * 1000 + run}`);
      const printed = await simulate('--revert', commit, ...seeds);
      if (children.disposed) return;
      const [line = 'not found', seed] = /^seed (\d+) breaks .*/m.exec(printed) ?? [];
      t.diagnostic(`${commit}, after ${Math.round((performance.now() - begin) / 1000)} s: ${line}`);
      if (seed === undefined) continue;
      // Otherwise it is a new fault.
      const withFix = await simulate('--seed', seed);
      if (children.disposed) return;
      assert.match(withFix, /keeps all rules/);
      if (found.push(commit) === wanted) return children.dispose();
    }
  };
  await Promise.all([search(), search()]);
  assert.equal(found.length, wanted, `only ${found.join(', ')}`);
});
