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

async function simulate(...words: string[]): Promise<string> {
  const command = ['--conditions=source', join(import.meta.dirname, 'main.ts'), ...words];
  using child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] });
  return await text(child.stdout);
}

describe(`within ${runs} runs, the search finds a fault that breaks the rule`, { concurrency: 2 }, () => {
  for (const name of Object.keys(faultsOfRules) as RuleName[])
    test(rules[name], async (t) => {
      const printed = await simulate('--plant', name, ...Array.from({ length: runs }, (_, run) => `--seed=${run + 1}`));
      const [line = 'no rule has broken', seed = '', rule] =
        /^seed (\d+) breaks the rule "(.*?)": .*/m.exec(printed) ?? [];
      t.diagnostic(line);
      assert.equal(rule, rules[name], line);
      // Otherwise it is a fault of the product.
      assert.match(await simulate('--seed', seed), /keeps all rules/);
    });
});
