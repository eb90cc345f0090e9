/** Runs test files with Node's runner, and collects their results. */
import { once } from 'node:events';
import { resolve } from 'node:path';
import type { Writable } from 'node:stream';
import { run } from 'node:test';
import { spec } from 'node:test/reporters';
import type { Batch } from './plan.ts';
import type { FileResult } from './results.ts';
import { isListedSkip } from './skips.ts';

/** `file` may be a helper that defines the test. Node's types lack `entryFile`, the test file. */
interface Location {
  readonly file?: string | undefined;
  readonly entryFile?: string;
}

const longestReason = 600;

/** @returns the error in one line. Often only the end of a run's output is kept. */
function reasonOf(error: unknown): string {
  let cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
  // A lab's last check often fails because the test did. The error loses its class between the processes.
  while (cause instanceof Error && 'suppressed' in cause) cause = cause.suppressed;
  const text = (cause instanceof Error ? cause.message : String(cause)).replaceAll(/\s+/g, ' ').trim();
  return text && `\n  ${text.slice(0, longestReason)}`;
}

/** @param root the files are relative to it. @param report receives each test's outcome. @param stop ends the tests. */
export async function runFiles(
  root: string,
  batch: Batch,
  report: Writable,
  stop?: AbortSignal,
): Promise<FileResult[]> {
  const { files, beside = [] } = batch;
  const lanes = [
    { ...batch, files: files.filter((file) => !beside.includes(file)) },
    { ...batch, files: beside, atOnce: 1 },
  ].filter((lane) => lane.files.length > 0);
  return (await Promise.all(lanes.map((lane) => runLane(root, lane, report, stop)))).flat();
}

async function runLane(root: string, batch: Batch, report: Writable, stop?: AbortSignal): Promise<FileResult[]> {
  const { files, atOnce, timeoutMs, seed } = batch;
  const results = new Map<string, FileResult>(
    files.map((file) => [resolve(root, file), { file, passed: 0, failures: [], skipped: 0, milliseconds: 0 }]),
  );
  const resultOf = ({ file = '', entryFile = file }: Location): FileResult => {
    const result = results.get(entryFile);
    if (result === undefined) throw new Error(`a result of an unknown file: ${entryFile}`);
    return result;
  };
  const seedNote = seed === undefined ? '' : ` (SKEIN_SEED=${seed})`;
  const stream = run({
    files: [...results.keys()],
    concurrency: atOnce,
    timeout: timeoutMs,
    signal: stop,
    env: seed === undefined ? undefined : { ...process.env, SKEIN_SEED: String(seed) },
    execArgv: ['--conditions=source', `--import=${import.meta.resolve('./seed-properties.ts')}`],
  });
  stream.on('test:pass', (event) => {
    const result = resultOf(event);
    const omission = event.skip ?? event.todo;
    if (omission === undefined || omission === false) {
      if (event.details.type !== 'suite') result.passed++;
    } else if (isListedSkip(result.file, event.name)) result.skipped++;
    else result.failures.push(`${event.name}: skipped (${omission}), but not listed in scripts/test/skips.ts`);
  });
  stream.on('test:fail', (event) => {
    // A `todo` test shows a known fault, so only its pass fails the run.
    if (event.todo !== undefined && event.todo !== false) return;
    if (event.details.type !== 'suite' || event.nesting === 0)
      resultOf(event).failures.push(event.name + seedNote + reasonOf(event.details.error));
  });
  stream.on('test:summary', (event) => {
    if (event.file !== undefined) resultOf(event).milliseconds = event.duration_ms;
  });
  const printed = stream.compose(spec());
  printed.pipe(report, { end: false });
  await once(printed, 'end');
  return [...results.values()];
}
