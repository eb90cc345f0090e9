import type { Clock, Timer } from '../runtime/index.ts';

interface ProcessTimer {
  readonly callback: () => void;
  timer: Timer;
}

/**
 * The clock of a process that can be stopped, as by SIGSTOP. Timers that expire meanwhile all run when it continues.
 */
export class ProcessClock implements Clock {
  readonly #clock: Clock;
  /** Timers that expired while the process was stopped; undefined while it runs. */
  #late: Set<ProcessTimer> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }

  date(): number {
    return this.#clock.date();
  }

  setTimeout(callback: () => void, delay: number): Timer {
    const own: ProcessTimer = { callback, timer: {} };
    own.timer = this.#clock.setTimeout(() => {
      if (this.#late) this.#late.add(own);
      else callback();
    }, delay);
    return own;
  }

  clearTimeout(timer: Timer): void {
    const own = timer as ProcessTimer;
    this.#late?.delete(own);
    if (own.timer) this.#clock.clearTimeout(own.timer);
  }

  stop(): void {
    this.#late ??= new Set();
  }

  continue(): void {
    const late = this.#late;
    // A callback may clear another overdue timer.
    for (const own of late ?? []) {
      late?.delete(own);
      own.callback();
    }
    this.#late = undefined;
  }
}
