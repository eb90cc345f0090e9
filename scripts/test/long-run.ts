/** Runs long tests side by side. Records each as soon as it has ended. */
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { fixSeed } from './fixed-seeds.ts';
import { Checkout } from './inputs.ts';
import { entryAfter, namesOf, readRecord, writeEntry } from './long-record.ts';
import { Output } from './output.ts';
import { type LongTest, longTests, planLongTests } from './plan.ts';
import { type FileResult, hasPassed } from './results.ts';
import { runFiles } from './run-files.ts';

export interface LongRun {
  readonly root: string;
  /** So many files run at once. */
  readonly jobs: number;
  /** No file starts that would end later, going by its last duration. */
  readonly budgetMs: number;
  /** A repeated file gets new seeds for so long. */
  readonly seedsMs: number;
  /** A file that takes longer has failed. */
  readonly longestMs: number;
  /** The only seed to play. */
  readonly seed: number | undefined;
  readonly report: Writable;
  readonly stop: AbortSignal;
}

/** They make a test shorter, so that it proves less. */
const narrowing = ['SKEIN_PART', 'SKEIN_MINUTES', 'SKEIN_CHAOS_SECONDS'];

/**
 * @param built the checkout at the start of the run, from which the labs' build is.
 * @returns the digest of the inputs with which a file has run, or why its result cannot be recorded.
 */
function testedInputs(built: Checkout, now: Checkout, file: string): { inputs: string } | { obstacle: string } {
  const variable = narrowing.find((name) => process.env[name] !== undefined);
  if (variable !== undefined) return { obstacle: `${variable} is set` };
  const inputs = built.digestOf(file);
  if (inputs === undefined)
    return { obstacle: `an input is not committed: ${namesOf(built.changedInputs(file, built.commit))}` };
  return inputs === now.digestOf(file) ? { inputs } : { obstacle: 'its inputs have changed during the run' };
}

interface Played {
  /** Of the last seed, which is the first that failed. */
  readonly result: FileResult;
  readonly output: Output;
  readonly passedSeeds: readonly number[];
  readonly failedSeed: number | undefined;
}

/** @param live gets the output as it comes. */
async function playSeeds(run: LongRun, test: LongTest, firstSeed: number, live?: Writable): Promise<Played> {
  const { root, longestMs } = run;
  const end = performance.now() + run.seedsMs;
  const passedSeeds: number[] = [];
  for (let seed = firstSeed; ; seed = randomInt(2 ** 31)) {
    const output = new Output(root, `${test.file}-${seed}`, live);
    const batch = { files: [test.file], atOnce: 1, timeoutMs: longestMs, seed };
    const tooLong = AbortSignal.timeout(longestMs);
    const [result] = await runFiles(root, batch, output, AbortSignal.any([run.stop, tooLong]));
    if (result === undefined) throw new Error(`${test.file} has no result`);
    if (tooLong.aborted) result.failures.push(`it takes more than ${longestMs / 60_000} minutes: shorten or split it`);
    if (!hasPassed([result])) return { result, output, passedSeeds, failedSeed: seed };
    passedSeeds.push(seed);
    if (!test.isRepeated || run.seed !== undefined || performance.now() >= end)
      return { result, output, passedSeeds, failedSeed: undefined };
    output.discard();
  }
}

/**
 * @param hasNeighbours then the output is printed in one piece, at the file's end.
 * @returns undefined if the run was stopped.
 */
async function runOne(
  run: LongRun,
  built: Checkout,
  test: LongTest,
  hasNeighbours: boolean,
): Promise<FileResult | undefined> {
  const { root, report } = run;
  const { file } = test;
  const { passed, failed } = readRecord(root).get(file) ?? {};
  // A new seed would hide the failure.
  const firstSeed = run.seed ?? failed?.seed ?? randomInt(2 ** 31);
  report.write(`\n${file} starts, SKEIN_SEED=${firstSeed}${passed ? `, about ${passed.seconds} s` : ''}\n`);
  const start = performance.now();
  const live = hasNeighbours || test.isRepeated ? undefined : report;
  const { result, output, passedSeeds, failedSeed } = await playSeeds(run, test, firstSeed, live);
  const milliseconds = performance.now() - start;
  if (run.stop.aborted) {
    report.write(`\n${file} was stopped. Its output is kept in ${output.path}\n`);
    return undefined;
  }

  const seconds = Math.round(milliseconds / 1_000);
  const isGreen = failedSeed === undefined;
  report.write(`\n${file} has ${isGreen ? 'passed' : 'FAILED'} after ${seconds} s\n`);
  if (isGreen && test.isRepeated) report.write(`seeds that passed: ${passedSeeds.length}\n`);
  else if (live === undefined) report.write(readFileSync(output.path));
  if (isGreen) output.discard();
  else {
    report.write(`The output is kept in ${output.path}\n`);
    report.write(`To repeat this failure: SKEIN_SEED=${failedSeed} npm run test:long ${file}\n`);
    if (test.isRepeated) fixSeed(root, file, failedSeed);
  }

  const tested = testedInputs(built, new Checkout(root), file);
  if ('obstacle' in tested) report.write(`${file} is not recorded, because ${tested.obstacle}\n`);
  else {
    const before = readRecord(root).get(file) ?? {};
    const after = entryAfter(before, { ...tested, commit: built.commit, seconds, passedSeeds, failedSeed });
    const existing = longTests(root, []).map((each) => each.file);
    writeEntry(root, file, after, existing);
    if ((after.unexplained ?? 0) > (before.unexplained ?? 0))
      report.write(`${file} failed before with the same inputs and seed. The record counts that as unexplained\n`);
  }
  return { ...result, milliseconds, output: isGreen ? undefined : output.path };
}

export async function runLong(options: LongRun, tests: readonly LongTest[]): Promise<FileResult[]> {
  const { root, report } = options;
  const broken = new AbortController();
  const run = { ...options, stop: AbortSignal.any([options.stop, broken.signal]) };
  const built = new Checkout(root);
  const obstacles = tests.map(({ file }) => testedInputs(built, built, file)).filter((each) => 'obstacle' in each);
  if (obstacles[0]) report.write(`${obstacles.length} of these tests will not be recorded: ${obstacles[0].obstacle}\n`);
  const record = readRecord(root);
  const secondsOf = (file: string): number | undefined => record.get(file)?.passed?.seconds;
  const end = performance.now() + run.budgetMs;
  const results: FileResult[] = [];
  for (const phase of planLongTests(tests, run.jobs, secondsOf)) {
    const queue = [...phase.tests];
    const lane = async (): Promise<void> => {
      for (let test = queue.shift(); test !== undefined && !run.stop.aborted; test = queue.shift()) {
        if (performance.now() + (secondsOf(test.file) ?? 0) * 1_000 > end) continue;
        const result = await runOne(run, built, test, phase.lanes > 1);
        if (result !== undefined) results.push(result);
      }
    };
    // An error of the runner stops the other lanes first, so that their tests remove their labs.
    await Promise.all(Array.from({ length: phase.lanes }, () => lane().catch((error) => broken.abort(error))));
    broken.signal.throwIfAborted();
  }
  return results;
}
