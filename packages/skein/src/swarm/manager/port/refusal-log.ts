import type { Logger } from '../../../base/index.ts';
import { Pace } from './call-budget.ts';

/** Limits of the log, because anyone who reaches the port can cause lines. */
const linesPerMinute = 10;
const burst = 20;

/**
 * Logs refused peers at a limited rate, so a flood cannot fill the disk. The next line has the number of omitted ones.
 */
export class RefusalLog {
  readonly #logger: Logger;
  readonly #pace = new Pace(linesPerMinute / 60, burst);
  #omitted = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  warn(details: object, message: string): void {
    const now = performance.now();
    if (this.#pace.waitMs(now) > 0) {
      this.#omitted++;
      return;
    }
    this.#pace.next(now);
    this.#logger.warn(this.#omitted > 0 ? { ...details, omitted: this.#omitted } : details, message);
    this.#omitted = 0;
  }
}
