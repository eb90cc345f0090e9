/** Output of a process that must not wait for its log: the log option `mode=non-blocking`. */
import type { Readable } from 'node:stream';

const newline = 0x0a;
const lineEnd = Buffer.from('\n');

/**
 * Holds output until somebody takes it. What does not fit is dropped, in whole lines, as in Docker
 * (moby daemon/logger/ring.go). BOUNDED by `maximumBytes`, and one chunk that ends a line.
 */
export class OutputBuffer {
  readonly #maximumBytes: number;
  readonly #dropped: () => void;
  #chunks: Buffer[] = [];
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
    if (this.#isOpen) {
      const end = chunk.indexOf(newline) + 1;
      this.#keep(end > 0 ? chunk.subarray(0, end) : lineEnd);
    }
    this.#isSkipping = chunk.at(-1) !== newline;
  }

  #keep(chunk: Buffer): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    this.#isOpen = chunk.at(-1) !== newline;
  }

  /** Removes and returns the oldest chunk. */
  shift(): Buffer | undefined {
    const chunk = this.#chunks.shift();
    this.#bytes -= chunk?.length ?? 0;
    return chunk;
  }
}

/** Reads a stream as fast as it delivers, however slowly the chunks are taken. Throws the stream's error at the end. */
export async function* withoutWaiting(
  source: Readable,
  maximumBytes: number,
  dropped: () => void,
): AsyncGenerator<Buffer> {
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
