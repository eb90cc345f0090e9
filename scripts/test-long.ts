/**
 * Runs the long tests, keeps their record, and prints a closing line `N passed, N failed, N skipped`.
 *
 * Usage: test-long.ts [--due] [--minutes N] [--seed-seconds N] [PART...]. With parts, only files whose path contains one.
 *        test-long.ts --overdue [PART...] runs nothing. It lists the overdue files, and fails if there are any.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { testSeed } from '../packages/skein/src/base/testing.ts';
import { refuse, shareCompiledCode } from './test/command.ts';
import { overdue } from './test/long-record.ts';
import { runLong } from './test/long-run.ts';
import { longTests } from './test/plan.ts';
import { closingLines, hasPassed } from './test/results.ts';

const root = resolve(import.meta.dirname, '..');
const options = {
  due: { type: 'boolean', default: false },
  minutes: { type: 'string' },
  'seed-seconds': { type: 'string', default: '10' },
  overdue: { type: 'boolean' },
} as const;
const { values, positionals: parts } = parseArgs({ options, allowPositionals: true });

function positive(name: string, text: string): number {
  return Number(text) > 0 ? Number(text) : refuse(`--${name} is "${text}": use a number above 0`);
}

const tests = longTests(root, parts);
const files = tests.map(({ file }) => file);
const unmatched = parts.find((part) => !files.some((file) => file.includes(part)));
if (unmatched !== undefined) {
  const choices = longTests(root, []).map(({ file }) => file);
  refuse(`no long test matches "${unmatched}": use a part of a path:\n${choices.join('\n')}`);
}
const overdueLine = (): string => `${overdue(root, files).size} of ${files.length} long tests are overdue`;

if (values.overdue) {
  const late = overdue(root, files);
  for (const [file, reason] of late) console.log(`${file} ${reason}`);
  console.log(overdueLine() + (late.size > 0 ? ': run npm run test:long -- --due' : ''));
  process.exit(late.size > 0 ? 1 : 0);
}

const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort());
using _compiled = shareCompiledCode();
process.env.SKEIN_LONG = '1';
const results = await runLong(
  {
    root,
    isDue: values.due,
    budgetMs: values.minutes === undefined ? Number.POSITIVE_INFINITY : positive('minutes', values.minutes) * 60_000,
    seedsMs: positive('seed-seconds', values['seed-seconds']) * 1_000,
    longestMs: 30 * 60_000,
    seed: process.env.SKEIN_SEED === undefined ? undefined : testSeed(),
    report: process.stdout,
    stop: stop.signal,
  },
  tests,
);
if (stop.signal.aborted) console.log('Stopped. npm run test:long -- --due continues.');
console.log(['', overdueLine(), ...closingLines(results)].join('\n'));
// A run without a test has succeeded only if nothing was left to do.
const isGreen = results.length === 0 ? overdue(root, files).size === 0 : hasPassed(results);
process.exitCode = isGreen && !stop.signal.aborted ? 0 : 1;
