/** Reads json-file logs in blocks, so that memory use depends neither on the log's size nor on the client's speed. */
import type { FileHandle } from 'node:fs/promises';
import { timeOf } from '../../base/time/timestamps.ts';
import { decodeEntry } from './json-log.ts';
import type { LogEntry, LogOptions } from './types.ts';

/** Bytes of the file that are decoded in one turn on the event loop. */
const blockBytes = 32 * 1024;
const newline = 0x0a;

/** A part of a file. Without `end` it extends to the current end of the file. */
interface Range {
  readonly start: number;
  readonly end?: number;
}

/** Whole lines, and the position after them in the file. */
interface Block {
  readonly lines: readonly string[];
  readonly end: number;
}

/**
 * @param turn is awaited before each block.
 * @yields the whole lines of a part of a file.
 */
export async function* readBlocks(
  file: FileHandle,
  range: Range,
  turn: () => Promise<void>,
  signal?: AbortSignal,
): AsyncGenerator<Block> {
  let position = range.start;
  let rest: Buffer = Buffer.alloc(0);
  while (!signal?.aborted) {
    const from = position + rest.length;
    const wanted = Math.min(blockBytes, (range.end ?? Number.POSITIVE_INFINITY) - from);
    if (wanted <= 0) return;
    const { bytesRead, buffer } = await file.read(Buffer.allocUnsafe(wanted), 0, wanted, from);
    if (bytesRead === 0) return;
    await turn();
    const data = Buffer.concat([rest, buffer.subarray(0, bytesRead)]);
    const length = data.lastIndexOf(newline) + 1;
    rest = data.subarray(length);
    if (length === 0) continue;
    position += length;
    yield { lines: data.toString('utf8', 0, length - 1).split('\n'), end: position };
  }
}

/** @returns the selected entries, and whether one was later than `until`, which ends the reading. */
export function selectEntries(
  lines: readonly string[],
  options: LogOptions,
): { readonly entries: LogEntry[]; readonly isPast: boolean } {
  const { since, until } = options;
  const entries: LogEntry[] = [];
  for (const line of lines) {
    const entry = decodeEntry(line);
    if (!entry) continue;
    const time = since === undefined && until === undefined ? 0n : timeOf(entry.timestamp);
    if (time === undefined) continue;
    if (until !== undefined && time > until) return { entries, isPast: true };
    if (options[entry.stream] && (since === undefined || time >= since)) entries.push(entry);
  }
  return { entries, isPast: false };
}

/** Finds the last lines of a file by counting line ends backwards. @param size position of the file's end. */
export async function startOfLastLines(
  file: FileHandle,
  size: number,
  wanted: number,
  signal?: AbortSignal,
): Promise<{ start: number; lines: number }> {
  const buffer = Buffer.allocUnsafe(blockBytes);
  let lines = 0;
  for (let end = size; end > 0 && !signal?.aborted;) {
    const start = Math.max(0, end - blockBytes);
    const { bytesRead } = await file.read(buffer, 0, end - start, start);
    const block = buffer.subarray(0, bytesRead);
    for (let index = block.lastIndexOf(newline); index !== -1;) {
      if (start + index !== size - 1) {
        lines += 1;
        if (lines === wanted) return { start: start + index + 1, lines };
      }
      // A negative offset would count from the end.
      index = index === 0 ? -1 : block.lastIndexOf(newline, index - 1);
    }
    end = start;
  }
  return { start: 0, lines: size > 0 ? lines + 1 : 0 };
}
