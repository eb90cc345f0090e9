import { Backoff, type Clock, type Logger, paces, type Timer } from '../../../base/index.ts';
import type { Store, StoreEvent } from '../../store/index.ts';

/** Shared by all of the manager's loops. */
export interface LoopContext {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The work of a loop. */
export interface LoopTask {
  /** Shown in the log. */
  readonly name: string;
  /** Receives the events of a commit. @returns whether a run is needed. */
  notice(events: readonly StoreEvent[], context: LoopContext): boolean;
  /** Brings the store to its desired state. @returns when to run again without an event, if ever (ms since the epoch). */
  run(context: LoopContext): number | undefined;
}

/**
 * Runs a task at the start, after relevant commits (at most once per turn of the event loop), and at the times that the
 * task asks for. A run that throws is logged and retried. Each run starts from the store, so nothing is lost.
 */
export class Loop implements AsyncDisposable {
  readonly #context: LoopContext;
  readonly #task: LoopTask;
  #stopWatching: (() => void) | undefined;
  /** `isNow`: the timer was already due when it was set. */
  #timer: { readonly handle: Timer; readonly at: number; readonly isNow: boolean } | undefined;
  readonly #backoff = new Backoff(paces.persistent);

  constructor(context: LoopContext, task: LoopTask) {
    this.#context = context;
    this.#task = task;
  }

  start(): void {
    if (this.#stopWatching) return;
    this.#stopWatching = this.#context.store.watch((events) => {
      if (this.#task.notice(events, this.#context)) this.#wakeAt(this.#context.clock.date());
    });
    this.#wakeAt(this.#context.clock.date());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopWatching?.();
    this.#stopWatching = undefined;
    if (this.#timer) this.#context.clock.clearTimeout(this.#timer.handle);
    this.#timer = undefined;
  }

  #wakeAt(at: number): void {
    if (!this.#stopWatching) return;
    const { clock } = this.#context;
    const now = clock.date();
    // Timers do not follow clock jumps. If `at` has passed and the timer has not fired, nobody knows when it will.
    if (this.#timer?.isNow || (this.#timer && this.#timer.at <= at && this.#timer.at > now)) return;
    if (this.#timer) clock.clearTimeout(this.#timer.handle);
    const handle = clock.setTimeout(() => this.#run(), Math.max(0, at - now));
    this.#timer = { handle, at, isNow: at <= now };
  }

  #run(): void {
    this.#timer = undefined;
    try {
      const again = this.#task.run(this.#context);
      this.#backoff.reset();
      if (again !== undefined) this.#wakeAt(again);
    } catch (error) {
      const pauseMs = this.#backoff.next();
      this.#context.logger.error({ err: error }, `${this.#task.name}: failed, next try in ${pauseMs} ms`);
      this.#wakeAt(this.#context.clock.date() + pauseMs);
    }
  }
}

/** Collects the earliest of several times. */
export class Earliest {
  time: number | undefined;

  add(time: number | undefined): void {
    if (time !== undefined && (this.time === undefined || time < this.time)) this.time = time;
  }
}
