/**
 * Runs tests, each file once, and prints a closing line `N passed, N failed, N skipped`. A skip that `test/skips.ts` does
 * not list counts as a failure.
 *
 * Usage: test.ts [--tier unit|quick|full|long] [--record] [PART...]. Without a tier, the quick and the full one run. With
 * parts, only files whose path contains one. `--record` keeps the durations, which decide the order of later runs.
 */
import { randomInt } from 'node:crypto';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { recordDurations } from './test/durations.ts';
import { isTier, planTests, tiers } from './test/plan.ts';
import { closingLines, hasPassed } from './test/results.ts';
import { runFiles } from './test/run-files.ts';

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

const root = resolve(import.meta.dirname, '..');
const options = { tier: { type: 'string' }, record: { type: 'boolean' } } as const;
const { values, positionals: parts } = parseArgs({ options, allowPositionals: true });
const { tier } = values;
if (tier !== undefined && !isTier(tier)) refuse(`unknown tier "${tier}": use one of ${tiers.join(', ')}`);

const plan = planTests(root, tier, parts);
const unmatched = parts.find((part) => !plan.files.some((file) => file.includes(part)));
if (unmatched !== undefined) {
  const choices = tier === 'long' ? `:\n${planTests(root, tier, []).files.toSorted().join('\n')}` : '';
  refuse(`no test file${tier ? ` of the ${tier} tier` : ''} matches "${unmatched}": use a part of a path${choices}`);
}

if (tier === 'long') {
  process.env.SKEIN_LONG = '1';
  process.env.SKEIN_SEED ??= String(randomInt(2 ** 31));
  console.log(`SKEIN_SEED=${process.env.SKEIN_SEED} repeats this run`);
}

// Without it, each test file and each daemon would compile the same modules again.
using compiled = mkdtempDisposableSync(join(tmpdir(), 'skein-compiled-'));
process.env.NODE_COMPILE_CACHE = compiled.path;

const results = await runFiles(root, plan, process.stdout);
if (values.record) recordDurations(root, results);
console.log(closingLines(results).join('\n'));
process.exitCode = hasPassed(results) ? 0 : 1;
