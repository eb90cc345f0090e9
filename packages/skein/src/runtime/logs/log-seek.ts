/**
 * Finds the parts of a log that `since` can select, from samples of its timestamps. Bisection would not do: the clock can
 * jump back, so any part may have later lines. docs/reference/limits.md says which jumps the samples miss.
 */
import type { FileHandle } from 'node:fs/promises';
import { promisify } from 'node:util';
import { constants, gunzip } from 'node:zlib';
import { timeOf } from '../../base/time/timestamps.ts';

/** The distance between samples. */
export const partBytes = 1024 ** 2;
/** How far lines may be out of order, in nanoseconds. */
const disorder = 1_000_000_000n;
/** The last size holds the longest line, with each of its bytes escaped. */
const sampleSizes = [2 * 1024, 18 * 1024, 100 * 1024];
/** JSON escapes quotes and line ends, so a container's output cannot look like this. */
const lineEnd = /"time":"([^"\n]{20,40})"\}\n/;

/** Both positions are the start of a line, or the end of the file. */
export interface Part {
  readonly start: number;
  readonly end: number;
}

interface Sample {
  /** The position after the line. */
  readonly position: number;
  readonly time: bigint;
}

/** @returns the first line that ends after `from`; undefined if the data there is damaged. */
async function sampleAt(file: FileHandle, from: number, isCompressed = false): Promise<Sample | undefined> {
  for (const size of sampleSizes) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(size), 0, size, from);
    const data = buffer.subarray(0, bytesRead);
    const match = lineEnd.exec((isCompressed ? await unpackHead(data) : data).toString('latin1'));
    const time = timeOf(match?.[1] ?? '');
    if (match && time !== undefined) return { position: from + match.index + match[0].length, time };
  }
  return undefined;
}

/** A damaged archive gives no sample. So the reader unpacks it, and reports the error. */
const unpackHead = (data: Buffer): Promise<Buffer> =>
  promisify(gunzip)(data, { finishFlush: constants.Z_SYNC_FLUSH, maxOutputLength: 4 * partBytes }).catch(() =>
    Buffer.alloc(0),
  );

/** @returns the time of a file's first line. */
export const firstTime = async ({ file, isCompressed }: { file: FileHandle; isCompressed: boolean }) =>
  (await sampleAt(file, 0, isCompressed))?.time;

/** @returns whether the lines between two samples are all too early. An unknown sample proves nothing. */
export const isBefore = (since: bigint, first: bigint | undefined, last: bigint | undefined): boolean =>
  first !== undefined && last !== undefined && first <= last && last + disorder < since;

/**
 * @param next the time of the first line of the next file.
 * @returns the parts of `whole` that may have lines from `since` on. Without `next`, the last one reaches the end.
 */
export async function partsSince(
  file: FileHandle,
  whole: Part,
  { since, next, signal }: { since: bigint; next: bigint | undefined; signal?: AbortSignal | undefined },
): Promise<Part[]> {
  const starts = [whole.start];
  const times = [(await sampleAt(file, whole.start))?.time];
  for (let from = whole.start + partBytes; from < whole.end && !signal?.aborted; from += partBytes) {
    const sample = await sampleAt(file, from);
    if (sample === undefined || sample.position >= whole.end) continue;
    starts.push(sample.position);
    times.push(sample.time);
  }
  times.push(next);
  // A jump back can hide between two samples. The part before later lines is the most likely to have such lines.
  const precedesLater = (index: number): boolean => index + 2 < times.length && !isEarly(times[index + 2]);
  const isEarly = (time: bigint | undefined): boolean => isBefore(since, time, time);
  return starts.flatMap((start, index) =>
    isBefore(since, times[index], times[index + 1]) && !precedesLater(index)
      ? []
      : { start, end: starts[index + 1] ?? whole.end },
  );
}
