import type { Clock, Timer } from '../runtime/index.ts';

/** Time of day at which simulations start. */
const START = Date.UTC(2026, 0, 1);

interface Event {
  readonly at: number;
  /** Breaks ties, so that runs are reproducible. */
  readonly order: number;
  callback: (() => void) | undefined;
}

/** A clock that only advances on demand. All nodes of a simulated cluster share one. */
export class VirtualClock implements Clock {
  #now = 0;
  #order = 0;
  /** When promises were last settled. */
  #settled = 0;
  /** Binary heap by (at, order). */
  readonly #heap: Event[] = [];

  now(): number {
    return this.#now;
  }

  date(): number {
    return START + this.#now;
  }

  /** Delays are rounded up to whole ms, so that many events share an instant. */
  setTimeout(callback: () => void, delay: number): Timer {
    const event: Event = { at: this.#now + Math.max(0, Math.ceil(delay)), order: this.#order++, callback };
    this.#push(event);
    return event;
  }

  clearTimeout(timer: Timer): void {
    (timer as Event).callback = undefined;
  }

  /** Runs all timers that expire within `duration` ms, and the promises that they settle. */
  async advance(duration: number): Promise<void> {
    const end = this.#now + duration;
    do {
      const nextAt = this.#heap[0]?.at ?? Number.POSITIVE_INFINITY;
      // A pending promise may still set a timer that expires before the end.
      if (nextAt > end || nextAt >= this.#settled + SETTLE_INTERVAL) {
        await settlePromises();
        this.#settled = Math.min(this.#heap[0]?.at ?? end, end);
      }
    } while (this.runNext(end));
  }

  /** Runs the earliest timer. If none expires by `end`, advances to `end` and returns false. */
  runNext(end: number): boolean {
    const due = this.#heap[0];
    this.#now = Math.min(due?.at ?? end, end);
    if (!due || due.at > end) return false;
    this.#pop();
    due.callback?.();
    return true;
  }

  /** The number of pending timers, for leak checks. */
  get pending(): number {
    return this.#heap.filter(({ callback }) => callback).length;
  }

  /** Advances in steps until the condition holds. Returns false if it does not within `limit` ms. */
  async until(condition: () => boolean, limit: number, step = 1_000): Promise<boolean> {
    for (const end = this.#now + limit; this.#now < end;) {
      if (condition()) return true;
      await this.advance(step);
    }
    return condition();
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(event);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      const above = heap[parent] as Event;
      if (!isBefore(event, above)) break;
      heap[index] = above;
      index = parent;
    }
    heap[index] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Event;
    const { length } = heap;
    if (length === 0) return;
    let index = 0;
    for (let child = 1; child < length; child = index * 2 + 1) {
      const right = heap[child + 1];
      if (right && isBefore(right, heap[child] as Event)) child++;
      const below = heap[child] as Event;
      if (!isBefore(below, last)) break;
      heap[index] = below;
      index = child;
    }
    heap[index] = last;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

/**
 * Virtual time, in ms, between runs of the microtask queue. Each run costs real time, and exchanges take longer anyway.
 */
const SETTLE_INTERVAL = 10;
/** Microtask turns per run: enough for the longest chain of awaits in the protocols. */
const MICROTASK_TURNS = 16;

async function settlePromises(): Promise<void> {
  for (let turn = 0; turn < MICROTASK_TURNS; turn++) await undefined;
}
