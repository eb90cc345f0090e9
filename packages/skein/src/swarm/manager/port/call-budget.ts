import { RpcError } from '../../../base/index.ts';
import type { CallLimits } from './limits.ts';

/** Limits the rate of events: `burst` at once, then `perSecond`. */
export class Pace {
  readonly #intervalMs: number;
  readonly #burstMs: number;
  #nextAt = 0;

  constructor(perSecond: number, burst: number) {
    this.#intervalMs = 1_000 / perSecond;
    this.#burstMs = this.#intervalMs * (burst - 1);
  }

  /** Counts an event that weighs as much as `cost` others. @returns milliseconds until it is due. */
  next(now: number, cost = 1): number {
    const waitMs = this.waitMs(now);
    this.#nextAt = Math.max(this.#nextAt, now) + this.#intervalMs * cost;
    return waitMs;
  }

  /** @returns how long an event would have to wait now. */
  waitMs(now: number): number {
    return Math.max(0, this.#nextAt - this.#burstMs - now);
  }
}

/** Limits what one party uses at the same time, over all its connections. */
export class CallBudget {
  readonly #limits: CallLimits;
  readonly #pace: Pace;
  #calls = 0;
  #requestBytes = 0;

  constructor(limits: CallLimits) {
    this.#limits = limits;
    this.#pace = new Pace(limits.callsPerSecond, limits.burst);
  }

  /**
   * @returns the call's share of the budget, to be released at its end; undefined if too many calls are in progress.
   */
  enter(cost: number): CallShare | undefined {
    if (this.#calls >= this.#limits.calls) return undefined;
    this.#calls++;
    const add = (bytes: number): void => {
      this.#requestBytes += bytes;
      if (bytes > 0 && this.#requestBytes > this.#limits.requestBytes) {
        throw new RpcError('ResourceExhausted', `more than ${this.#limits.requestBytes} bytes of requests in progress`);
      }
    };
    return new CallShare(this.#pace.next(performance.now(), cost), add, () => {
      this.#calls--;
    });
  }
}

/** One call's share of its party's budget. */
export class CallShare {
  /** Milliseconds that the call has to wait before it is handled. */
  readonly waitMs: number;
  readonly #add: (bytes: number) => void;
  readonly #leave: () => void;
  #held = 0;

  constructor(waitMs: number, add: (bytes: number) => void, leave: () => void) {
    this.waitMs = waitMs;
    this.#add = add;
    this.#leave = leave;
  }

  /** Counts received bytes. @throws RpcError ResourceExhausted if the party holds too many. */
  receive(bytes: number): void {
    this.#held += bytes;
    this.#add(bytes);
  }

  /** Releases all received bytes except the last `bytes`. */
  keep(bytes: number): void {
    this.#add(bytes - this.#held);
    this.#held = bytes;
  }

  release(): void {
    this.keep(0);
    this.#leave();
  }
}
