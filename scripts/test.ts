/**
 * Runs tests, each file once, and prints a closing line `N passed, N failed, N skipped`. A skip that `test/skips.ts` does
 * not list counts as a failure.
 *
 * Usage: test.ts [--tier quick|full] [PART...]. Without a tier, both run. With parts, only files whose path contains one.
 */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { isTier, planTests } from './test/plan.ts';
import { closingLines, type FileResult, hasPassed } from './test/results.ts';
import { runFiles } from './test/run-files.ts';

const root = resolve(import.meta.dirname, '..');
const { values, positionals } = parseArgs({ options: { tier: { type: 'string' } }, allowPositionals: true });
const { tier } = values;
if (tier !== undefined && !isTier(tier)) {
  console.error(`unknown tier "${tier}": use quick or full`);
  process.exit(2);
}

// Without it, each test file and each daemon would compile the same modules again.
using compiled = mkdtempDisposableSync(join(tmpdir(), 'skein-compiled-'));
process.env.NODE_COMPILE_CACHE = compiled.path;

const results: FileResult[] = [];
for (const { files, atOnce } of planTests(root, tier, positionals))
  results.push(...(await runFiles(root, files, atOnce, process.stdout)));
console.log(closingLines(results).join('\n'));
process.exitCode = hasPassed(results) ? 0 : 1;
