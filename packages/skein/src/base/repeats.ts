/** Logs messages that repeat once, and then from time to time with a count. */
import type { Logger } from './logger.ts';

/** Time between two lines about the same matter, in milliseconds. */
const defaultIntervalMs = 600_000;
/** Matters that are remembered. The oldest one is forgotten first, and would then be logged again. */
const maximumMatters = 1_000;

interface Matter {
  loggedMs: number;
  /** Occurrences since the last line. */
  count: number;
}

export class RepeatedMessages {
  readonly #logger: Logger;
  readonly #intervalMs: number;
  readonly #now: () => number;
  readonly #matters = new Map<string, Matter>();

  constructor(logger: Logger, intervalMs = defaultIntervalMs, now: () => number = () => performance.now()) {
    this.#logger = logger;
    this.#intervalMs = intervalMs;
    this.#now = now;
  }

  /** @param matter what makes two messages the same, such as a service's task and its error. */
  warn(matter: string, fields: object, message: string): void {
    const known = this.#matters.get(matter);
    const now = this.#now();
    if (known !== undefined && now - known.loggedMs < this.#intervalMs) {
      known.count += 1;
      return;
    }
    const repeated = known !== undefined && known.count > 0 ? { repeated: known.count } : {};
    this.#logger.warn({ ...fields, ...repeated }, message);
    this.#matters.delete(matter);
    this.#matters.set(matter, { loggedMs: now, count: 0 });
    const [oldest] = this.#matters.keys();
    if (this.#matters.size > maximumMatters && oldest !== undefined) this.#matters.delete(oldest);
  }
}
