/**
 * Docker's json-file log format: one JSON object per line, `{"log":"…\n","stream":"stdout","time":"…"}`. A line longer than
 * 16 KiB is written in parts, and only the last one has the line end (moby daemon/logger/copier.go).
 */
import type { LogEntry } from './types.ts';

/** moby daemon/logger/copier.go: defaultBufSize. */
export const maximumLineBytes = 16 * 1024;
const newline = 0x0a;

export function countLineEnds(data: Buffer): number {
  let count = 0;
  for (let at = data.indexOf(newline); at !== -1; at = data.indexOf(newline, at + 1)) count += 1;
  return count;
}

/** Splits a stream of chunks into lines. */
export class LineSplitter {
  /** The incomplete last line. BOUNDED by `maximumLineBytes`. */
  #rest: Buffer = Buffer.alloc(0);

  /**
   * @param chunk at most `maximumLineBytes` long, so that only its first line can be too long.
   * @returns pieces, each with one or more whole lines, or a part of a line longer than `maximumLineBytes`.
   */
  push(chunk: Uint8Array): Buffer[] {
    let data = this.#rest.length === 0 ? Buffer.from(chunk) : Buffer.concat([this.#rest, chunk]);
    const pieces: Buffer[] = [];
    const firstEnd = data.indexOf(newline) + 1 || data.length;
    for (let left = firstEnd; left > maximumLineBytes; left -= maximumLineBytes) {
      pieces.push(data.subarray(0, maximumLineBytes));
      data = data.subarray(maximumLineBytes);
    }
    const end = data.lastIndexOf(newline) + 1;
    if (end > 0) pieces.push(data.subarray(0, end));
    this.#rest = data.subarray(end);
    return pieces;
  }

  /** @returns the incomplete last line of the stream, if there is one. */
  flush(): Buffer | undefined {
    const rest = this.#rest;
    this.#rest = Buffer.alloc(0);
    return rest.length > 0 ? rest : undefined;
  }
}

/**
 * Encodes an entry, whose `line` may contain several lines. @returns one JSON object for each. As in Docker, bytes that are
 * not UTF-8 become U+FFFD.
 */
export function encodeEntry({ line, stream, timestamp, attributes = {} }: LogEntry): string {
  const text = Buffer.from(line.buffer, line.byteOffset, line.length).toString('utf8');
  const hasEnd = text.endsWith('\n');
  const lines = (hasEnd ? text.slice(0, -1) : text).split('\n');
  const attrs = Object.keys(attributes).length === 0 ? '' : `"attrs":${JSON.stringify(attributes)},`;
  const tail = `","stream":"${stream}",${attrs}"time":"${timestamp}"}\n`;
  // Native functions on all lines at once are ten times as fast as a loop. With an indent, `JSON.stringify` separates
  // strings with a raw line end, which never occurs inside a string.
  const texts = JSON.stringify(lines, null, 1).slice('[\n "'.length, -'"\n]'.length).split('",\n "');
  return `{"log":"${texts.join(`\\n${tail}{"log":"`)}${hasEnd ? '\\n' : ''}${tail}`;
}

/** @returns the entry of one line, or undefined if a crash cut the line short. */
export function decodeEntry(line: string): LogEntry | undefined {
  try {
    const record = JSON.parse(line) as {
      log?: unknown;
      stream?: unknown;
      time?: unknown;
      attrs?: Record<string, string>;
    };
    if (typeof record.log !== 'string' || typeof record.time !== 'string') return undefined;
    if (record.stream !== 'stdout' && record.stream !== 'stderr') return undefined;
    const { stream, time: timestamp, attrs: attributes } = record;
    return { stream, timestamp, line: Buffer.from(record.log), ...(attributes && { attributes }) };
  } catch {
    return undefined;
  }
}
