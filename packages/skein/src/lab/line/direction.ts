/** The frames that are on their way in one direction of a line. They keep their order. Pure. */
import type { Line } from './settings.ts';

/** Like a router with a full queue, the line drops further frames. This is enough for 1 Gbit/s at a delay of 1 s. */
const maximumBytes = 64 * 1024 * 1024;

interface Frame {
  readonly bytes: Uint8Array;
  readonly due: number;
  next?: Frame;
}

export class Direction {
  readonly #random: () => number;
  #first: Frame | undefined;
  #last: Frame | undefined;
  #bytes = 0;

  constructor(random: () => number = Math.random) {
    this.#random = random;
  }

  /** When the next frame arrives. */
  get due(): number {
    return this.#first?.due ?? Infinity;
  }

  send(bytes: Uint8Array, now: number, { delayMs, lossPercent }: Line): void {
    if (this.#random() * 100 < lossPercent || this.#bytes + bytes.length > maximumBytes) return;
    const frame = { bytes, due: now + delayMs / 2 };
    if (this.#first && this.#last) this.#last.next = frame;
    else this.#first = frame;
    this.#last = frame;
    this.#bytes += bytes.length;
  }

  /** @returns the next frame, if it has arrived. */
  receive(now: number): Uint8Array | undefined {
    const frame = this.#first;
    if (frame === undefined || frame.due > now) return undefined;
    this.#first = frame.next;
    this.#bytes -= frame.bytes.length;
    return frame.bytes;
  }
}
