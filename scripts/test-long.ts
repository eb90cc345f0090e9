/**
 * Runs the long tests of the checkout in the working directory, keeps their record, and prints a closing line
 * `N passed, N failed, N skipped`.
 *
 * Usage: test-long.ts [--due] [--since COMMIT] [--jobs N] [--minutes N] [--seed-seconds N] [PART...].
 *        test-long.ts --overdue [--since COMMIT] [--jobs N] [PART...] only lists the due files, and fails if there are any.
 * With parts, only files whose path contains one. With `--since`, only those that the changes after that commit concern.
 */
import { parseArgs } from 'node:util';
import { testSeed } from '../packages/skein/src/base/testing.ts';
import { refuse, shareCompiledCode } from './test/command.ts';
import { Checkout } from './test/inputs.ts';
import { namesOf, readRecord, whyDue } from './test/long-record.ts';
import { runLong } from './test/long-run.ts';
import { expectedSeconds, type LongTest, labsAtOnce, longTests } from './test/plan.ts';
import { closingLines, hasPassed } from './test/results.ts';

const root = process.cwd();
const options = {
  due: { type: 'boolean', default: false },
  since: { type: 'string' },
  jobs: { type: 'string', default: String(labsAtOnce) },
  minutes: { type: 'string' },
  'seed-seconds': { type: 'string', default: '10' },
  overdue: { type: 'boolean' },
} as const;
const { values, positionals: parts } = parseArgs({ options, allowPositionals: true });

function positive(name: string, text: string): number {
  return Number(text) > 0 ? Number(text) : refuse(`--${name} is "${text}": use a number above 0`);
}

const jobs = /^[1-9]\d*$/.test(values.jobs)
  ? Number(values.jobs)
  : refuse(`--jobs is "${values.jobs}": use a whole number above 0`);
const all = longTests(root, []);
const named = longTests(root, parts);
const unmatched = parts.find((part) => !named.some(({ file }) => file.includes(part)));
if (unmatched !== undefined)
  refuse(`no long test matches "${unmatched}": use a part of a path:\n${all.map(({ file }) => file).join('\n')}`);

const checkout = new Checkout(root);
const fork =
  values.since === undefined
    ? undefined
    : (checkout.forkOf(values.since) ??
      refuse(`--since is "${values.since}": use a commit or a branch that shares history with HEAD`));
const selected = named.filter(({ file }) => fork === undefined || checkout.changedInputs(file, fork).length > 0);

/** @returns the selected tests that are due, a line for each, and a summary as the last line. */
function survey(now: Checkout): { due: LongTest[]; lines: string[] } {
  const record = readRecord(root);
  const secondsOf = (file: string): number | undefined => record.get(file)?.passed?.seconds;
  const due = selected.flatMap((test) => {
    const reason = whyDue(now, test.file, record.get(test.file));
    if (reason === undefined) return [];
    return { ...test, reason: fork ? `changed: ${namesOf(checkout.changedInputs(test.file, fork))}` : reason };
  });
  const timeOf = (tests: readonly LongTest[]): string => {
    const unknown = tests.filter(({ file }) => secondsOf(file) === undefined).length;
    const minutes = Math.ceil(expectedSeconds(tests, jobs, secondsOf) / 60);
    return `${minutes} min${unknown > 0 ? ` and ${unknown} of unknown duration` : ''}`;
  };
  const flaky = named
    .map(({ file }) => ({ file, count: record.get(file)?.unexplained ?? 0 }))
    .filter(({ count }) => count > 0);
  const failures = flaky.reduce((sum, { count }) => sum + count, 0);
  const subject = `${due.length} of ${named.length} long tests are due${fork ? ` for changes since ${values.since}` : ''}`;
  const lines = [
    ...due.map(({ file, reason }) => `${file} (${secondsOf(file) ?? '?'} s) ${reason}`),
    ...flaky.map(({ file, count }) => `${file} has unexplained failures: ${count}`),
    `${subject}: ${timeOf(due)}. A full pass: ${timeOf(all)}. Unexplained failures: ${failures}`,
  ];
  return { due, lines };
}

if (values.overdue) {
  const { due, lines } = survey(checkout);
  console.log(lines.join('\n'));
  process.exitCode = due.length > 0 ? 1 : 0;
} else {
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort());
  const run = {
    root,
    jobs,
    budgetMs: values.minutes === undefined ? Number.POSITIVE_INFINITY : positive('minutes', values.minutes) * 60_000,
    seedsMs: positive('seed-seconds', values['seed-seconds']) * 1_000,
    longestMs: 30 * 60_000,
    seed: process.env.SKEIN_SEED === undefined ? undefined : testSeed(),
    report: process.stdout,
    stop: stop.signal,
  };
  using _compiled = shareCompiledCode();
  process.env.SKEIN_LONG = '1';
  const results = await runLong(run, values.due ? survey(checkout).due : selected);
  if (stop.signal.aborted) console.log('Stopped. npm run test:long -- --due continues.');
  const { due, lines } = survey(new Checkout(root));
  console.log(['', lines.at(-1), ...closingLines(results)].join('\n'));
  // A run without a test has succeeded only if nothing was left to do.
  const isGreen = results.length === 0 ? due.length === 0 : hasPassed(results);
  process.exitCode = isGreen && !stop.signal.aborted ? 0 : 1;
}
