/** Shows that the search can fail. It starts from fixed seeds, so only a change of the code changes the result. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { faultsOfRules } from './planted-faults.ts';
import { type RuleName, rules } from './verdicts.ts';

/** That many runs take about five minutes. A limit in minutes would depend on the machine's speed. */
const runs = 32;
/** This run shows a fault of the product first. The planted one only changes its timing. */
const [knownPlant, knownSeed] = ['grace', 4];

async function simulate(...words: string[]): Promise<string> {
  const command = ['--conditions=source', join(import.meta.dirname, 'main.ts'), ...words];
  using child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] });
  return await text(child.stdout);
}

describe(`within ${runs} runs, the search finds a fault that breaks the rule`, { concurrency: 2 }, () => {
  for (const name of Object.keys(faultsOfRules) as RuleName[])
    test(rules[name], async (t) => {
      const seeds = Array.from({ length: runs }, (_, run) => run + 1).filter(
        (each) => name !== knownPlant || each !== knownSeed,
      );
      const printed = await simulate('--plant', name, ...seeds.map((each) => `--seed=${each}`));
      const [line = 'no rule has broken', seed = '', rule] =
        /^seed (\d+) breaks the rule "(.*?)": .*/m.exec(printed) ?? [];
      t.diagnostic(line);
      assert.equal(rule, rules[name], line);
      // Otherwise it is a fault of the product.
      assert.match(await simulate('--seed', seed), /keeps all rules/);
    });
});

test('a manager that works is listed as reachable', {
  todo: 'it can stay unreachable after its leader has rebooted',
}, async () => {
  assert.doesNotMatch(await simulate('--plant', knownPlant, '--seed', String(knownSeed)), /is not a reachable manager/);
});
