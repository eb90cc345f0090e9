/** Runs long tests one after the other, because they may load the machine. Records each as soon as it has ended. */
import { execFileSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { PassThrough, type Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { fixedSeedsFile, fixSeed } from './fixed-seeds.ts';
import { byUrgency, readRecord, recordFile, writeEntry } from './long-record.ts';
import { type LongTest, longTests } from './plan.ts';
import { type FileResult, hasPassed } from './results.ts';
import { runFiles } from './run-files.ts';

export interface LongRun {
  readonly root: string;
  /** Leaves out what has passed on this commit, and begins with what has gone longest without passing. */
  readonly isDue: boolean;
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

const git = (root: string, ...words: string[]): string =>
  execFileSync('git', words, { cwd: root, encoding: 'utf8' }).trim();
const headOf = (root: string): string => git(root, 'rev-parse', 'HEAD').slice(0, 12);

/** @returns why a result would say nothing about `commit`. */
function obstacle(root: string, commit: string): string | undefined {
  const variable = narrowing.find((name) => process.env[name] !== undefined);
  if (variable !== undefined) return `${variable} is set`;
  if (headOf(root) !== commit) return 'another commit is checked out now';
  // Long tests write these themselves.
  const written = [recordFile, fixedSeedsFile, 'e2e/dockerd/recorded'].map((path) => `:!${path}`);
  const [change] = git(root, 'status', '--porcelain', '--', '.', ...written).split('\n');
  return change ? `the checkout has changes (${change}): commit them first` : undefined;
}

/** @returns the result of the last seed, which is the first that failed. */
async function playSeeds(run: LongRun, test: LongTest, firstSeed: number): Promise<[FileResult, number]> {
  const { root, report, longestMs } = run;
  const end = performance.now() + run.seedsMs;
  for (let seed = firstSeed, count = 1; ; seed = randomInt(2 ** 31), count++) {
    const held = new PassThrough();
    const output = text(held);
    const batch = { files: [test.file], atOnce: 1, timeoutMs: longestMs, seed };
    const tooLong = AbortSignal.timeout(longestMs);
    const [result] = await runFiles(root, batch, test.isRepeated ? held : report, AbortSignal.any([run.stop, tooLong]));
    held.end();
    if (result === undefined) throw new Error(`${test.file} has no result`);
    if (tooLong.aborted) result.failures.push(`it takes more than ${longestMs / 60_000} minutes: shorten or split it`);
    if (!hasPassed([result])) report.write(await output);
    else if (test.isRepeated && run.seed === undefined && performance.now() < end) continue;
    else if (test.isRepeated) report.write(`seeds that passed: ${count}\n`);
    return [result, seed];
  }
}

export async function runLong(run: LongRun, tests: readonly LongTest[]): Promise<FileResult[]> {
  const { root, report } = run;
  const commit = headOf(root);
  const firstObstacle = obstacle(root, commit);
  if (firstObstacle !== undefined) report.write(`This run is not recorded, because ${firstObstacle}\n`);
  const record = readRecord(root);
  const existing = longTests(root, []).map(({ file }) => file);
  const order = byUrgency(record, existing);
  const queue = run.isDue ? tests.toSorted((a, b) => order.indexOf(a.file) - order.indexOf(b.file)) : tests;
  const end = performance.now() + run.budgetMs;
  const results: FileResult[] = [];
  for (const test of queue) {
    const { file } = test;
    const { green, failedSeed } = record.get(file) ?? {};
    if (run.isDue && failedSeed === undefined && green?.commit === commit) continue;
    const start = performance.now();
    if (start + (green?.seconds ?? 0) * 1_000 > end) continue;
    // A new seed would hide the failure.
    const firstSeed = run.seed ?? failedSeed ?? randomInt(2 ** 31);
    report.write(`\n${file}, SKEIN_SEED=${firstSeed}${green ? `, about ${green.seconds} s` : ''}\n`);
    const [result, seed] = await playSeeds(run, test, firstSeed);
    if (run.stop.aborted) break;
    const isGreen = hasPassed([result]);
    if (!isGreen) report.write(`To repeat this failure: SKEIN_SEED=${seed} npm run test:long ${file}\n`);
    results.push({ ...result, milliseconds: performance.now() - start });
    if (!isGreen && test.isRepeated) fixSeed(root, file, seed);

    if (firstObstacle !== undefined) continue;
    const reason = obstacle(root, commit);
    const time = `${new Date().toISOString().slice(0, 16)}Z`;
    const seconds = Math.round((performance.now() - start) / 1_000);
    if (reason !== undefined) report.write(`${file} is not recorded, because ${reason}\n`);
    else if (!isGreen) writeEntry(root, file, { green, failedSeed: seed }, existing);
    else if (failedSeed === undefined || failedSeed === firstSeed)
      writeEntry(root, file, { green: { commit, time, seconds } }, existing);
  }
  return results;
}
