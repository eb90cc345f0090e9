/**
 * Runs the events of all simulated processes in virtual time. After each event, every promise that it has settled runs to
 * its next wait. So all code runs within an event, and the models of Node's modules know which process calls them.
 */
import { setImmediate } from 'node:timers';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import { VirtualClock } from '../../../packages/gossip/src/simulation/virtual-clock.ts';

/** The simulation replaces the global timers, and leaves this module alone. */
const realTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
/** Work that Node itself still has to do for the last event: HTTP/2 uses turns of the real event loop. */
const unfinished = /^(Immediate|FSReq|CloseReq)/;

export class Dice {
  readonly next: () => number;
  readonly bytes: (length: number) => Uint8Array;

  constructor(seed: number) {
    ({ next: this.next, bytes: this.bytes } = seededRandom(seed));
  }

  chance(share: number): boolean {
    return this.next() < share;
  }

  /** @returns a whole number. Both limits are possible. */
  between(least: number, most: number): number {
    return least + Math.floor(this.next() * (most - least + 1));
  }

  /** Like `between`, but each order of magnitude is equally likely. */
  span(least: number, most: number): number {
    return Math.round(least * (most / least) ** this.next());
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items[this.between(0, items.length - 1)];
  }
}

export class Scheduler {
  readonly clock = new VirtualClock();
  /** For the models and the product. The scenario has dice of its own, so a fix of the product leaves its start alone. */
  readonly dice: Dice;
  events = 0;
  /** Whether the last event may have settled promises. */
  hasPromises = false;
  /** Called when the last event has run to its end. */
  afterEvent = (): void => {};
  /** Work of Node's threads. Virtual time stands still until it has ended. */
  readonly awaited: Promise<unknown>[] = [];

  constructor(seed: number) {
    this.dice = new Dice(seed);
  }

  get now(): number {
    return this.clock.now();
  }

  /** For the kernel and the wire, which use no promises. */
  after(ms: number, action: () => void): object {
    return this.clock.setTimeout(action, ms);
  }

  /** @param crash gets what an event throws. */
  async run(isOver: () => boolean, crash: (error: unknown) => void): Promise<void> {
    try {
      while (!isOver()) {
        try {
          this.clock.runNext(this.now + 1_000);
        } catch (error) {
          crash(error);
        }
        if (this.hasPromises) {
          do await (this.awaited.length > 0 ? Promise.allSettled(this.awaited.splice(0)) : realTurn());
          while (this.awaited.length > 0 || process.getActiveResourcesInfo().some((name) => unfinished.test(name)));
        }
        this.hasPromises = false;
        this.afterEvent();
      }
    } finally {
      this.afterEvent();
    }
  }
}
