/** Shows that the search can fail. It starts from fixed seeds, so only a change of the code changes the result. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, test } from 'node:test';
import { faultsOfPulls, faultsOfRules } from './planted-faults.ts';
import { type RuleName, rules } from './verdicts.ts';

/** That many runs take about five minutes. A limit in minutes would depend on the machine's speed. */
const runs = 32;

async function* simulate(...words: string[]): AsyncGenerator<string> {
  const command = ['--conditions=source', join(import.meta.dirname, 'main.ts'), '--keep-going', ...words];
  using child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'inherit'] });
  yield* createInterface(child.stdout);
}

/** A planted fault may break other rules first. @returns the lines about broken rules, up to the first about its own. */
async function search(name: string, rule: string): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of simulate(
    '--plant',
    name,
    ...Array.from({ length: runs }, (_, run) => `--seed=${run + 1}`),
  )) {
    if (/^seed \d+ breaks/.test(line)) lines.push(line);
    if (line.includes(`breaks the rule "${rule}"`)) return lines;
  }
  assert.fail(['its rule has not broken', ...lines].join('\n'));
}

describe(`within ${runs} runs, the search finds a fault that breaks the rule`, { concurrency: 2 }, () => {
  const faults = [
    ...(Object.keys(faultsOfRules) as RuleName[]).map((name) => ({ name, rule: rules[name] })),
    ...Object.keys(faultsOfPulls).map((name) => ({ name, rule: rules.images })),
  ];
  for (const { name, rule } of faults)
    test(`${rule} (${name})`, async (t) => {
      for (const line of await search(name, rule)) {
        t.diagnostic(line);
        const [, seed = ''] = line.split(' ');
        // Otherwise it is a fault of the product.
        let verdict = '';
        for await (const printed of simulate('--seed', seed)) verdict = printed;
        assert.match(verdict, /keeps all rules/);
      }
    });
});
