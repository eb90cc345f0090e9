/** Output of a process that must not wait for its log: the log option `mode=non-blocking`. */
import type { Readable } from 'node:stream';
import { countLineEnds } from '../../logs/json-log.ts';

const newline = 0x0a;
const lineEnd = Buffer.from('\n');

/**
 * Holds output until somebody takes it. What does not fit is dropped, in whole lines, as in Docker
 * (moby daemon/logger/ring.go). BOUNDED by `maximumBytes`, and one chunk that ends a line.
 */
export class OutputBuffer {
  readonly #maximumBytes: number;
  readonly #dropped: () => void;
  /** A number counts the lines that were dropped at its place. */
  #chunks: (Buffer | number)[] = [];
  #bytes = 0;
  /** Whether the last kept chunk ended within a line. */
  #isOpen = false;
  /** Whether the last dropped chunk ended within a line. */
  #isSkipping = false;

  /** @param dropped is called whenever a chunk does not fit. */
  constructor(maximumBytes: number, dropped: () => void = () => undefined) {
    this.#maximumBytes = maximumBytes;
    this.#dropped = dropped;
  }

  push(chunk: Buffer): void {
    if (this.#bytes + chunk.length <= this.#maximumBytes) {
      const start = this.#isSkipping ? chunk.indexOf(newline) + 1 : 0;
      if (this.#isSkipping && start === 0) return;
      this.#isSkipping = false;
      this.#keep(chunk.subarray(start));
      return;
    }
    this.#dropped();
    const end = this.#isOpen ? chunk.indexOf(newline) + 1 : 0;
    if (this.#isOpen) this.#keep(end > 0 ? chunk.subarray(0, end) : lineEnd);
    const endsOpen = chunk.at(-1) !== newline;
    // A line counts in the chunk in which its loss begins.
    const lines = countLineEnds(chunk.subarray(end)) + Number(endsOpen) - Number(this.#isSkipping);
    this.#isSkipping = endsOpen;
    const last = this.#chunks.at(-1);
    if (typeof last === 'number') this.#chunks[this.#chunks.length - 1] = last + lines;
    else if (lines > 0) this.#chunks.push(lines);
  }

  #keep(chunk: Buffer): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    this.#isOpen = chunk.at(-1) !== newline;
  }

  /** Removes and returns the oldest chunk, or the number of lines that were dropped there. */
  shift(): Buffer | number | undefined {
    const chunk = this.#chunks.shift();
    if (typeof chunk === 'object') this.#bytes -= chunk.length;
    return chunk;
  }
}

/** Reads a stream as fast as it delivers, however slowly the chunks are taken. Throws the stream's error at the end. */
export async function* withoutWaiting(
  source: Readable,
  maximumBytes: number,
  dropped: () => void,
): AsyncGenerator<Buffer | number> {
  const buffer = new OutputBuffer(maximumBytes, dropped);
  let ended = false;
  let failure: unknown;
  let wake = (): void => undefined;
  const reading = (async () => {
    try {
      for await (const chunk of source as AsyncIterable<Buffer>) {
        buffer.push(chunk);
        wake();
      }
    } catch (error) {
      failure = error;
    } finally {
      ended = true;
      wake();
    }
  })();
  for (;;) {
    const changed = new Promise<void>((resolve) => {
      wake = resolve;
    });
    const chunk = buffer.shift();
    if (chunk) yield chunk;
    else if (ended) break;
    else await changed;
  }
  await reading;
  if (failure !== undefined) throw failure;
}
