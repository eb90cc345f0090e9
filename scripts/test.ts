/**
 * Runs the tests of the gate, each file once, and prints a closing line `N passed, N failed, N skipped`. A skip that
 * `test/skips.ts` does not list counts as a failure.
 *
 * Usage: test.ts [--tier unit|quick|full] [--record] [PART...]. Without a tier, the quick and the full one run. With
 * parts, only files whose path contains one. `--record` keeps the durations, which decide the order of later runs.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { refuse, shareCompiledCode } from './test/command.ts';
import { recordDurations } from './test/durations.ts';
import { Output } from './test/output.ts';
import { isTier, planTests, tiers } from './test/plan.ts';
import { closingLines, type FileResult, hasPassed } from './test/results.ts';
import { runFiles } from './test/run-files.ts';

const root = resolve(import.meta.dirname, '..');
const options = { tier: { type: 'string' }, record: { type: 'boolean' } } as const;
const { values, positionals: parts } = parseArgs({ options, allowPositionals: true });
const { tier } = values;
if (tier !== undefined && !isTier(tier))
  refuse(`unknown tier "${tier}": use one of ${tiers.join(', ')}, or npm run test:long`);

const batches = planTests(root, tier, parts);
const unmatched = parts.find((part) => !batches.some(({ files }) => files.some((file) => file.includes(part))));
if (unmatched !== undefined)
  refuse(`no test file${tier ? ` of the ${tier} tier` : ''} matches "${unmatched}": use a part of a path`);

using _compiled = shareCompiledCode();
const output = new Output(root, tier ?? 'run', process.stdout);
let results: FileResult[] = [];
for (const batch of batches) results.push(...(await runFiles(root, batch, output)));
if (hasPassed(results)) output.discard();
else results = results.map((result) => ({ ...result, output: output.path }));
if (values.record) recordDurations(root, results);
console.log(closingLines(results).join('\n'));
process.exitCode = hasPassed(results) ? 0 : 1;
