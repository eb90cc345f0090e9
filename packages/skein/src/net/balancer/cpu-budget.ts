/**
 * Limits the CPU time of repeated work. After each pass, it rests for a multiple of the time that the pass took. During
 * many changes, each pass then handles several of them. Short passes do not have to wait.
 */
const restFactor = 4;
/** Rest that may be postponed. It corresponds to 100 ms of work. */
const creditMs = 400;
const maximumRestMs = 1000;

/** All times are in milliseconds and from the same clock. */
export class CpuBudget {
  /** When the postponed rest will be over. */
  #owesUntil = 0;

  /** @returns how long the next pass has to wait. */
  waitMs(now: number): number {
    return Math.max(0, this.#owesUntil - creditMs - now);
  }

  /** Call it after each pass. @param ms how long the pass took. */
  spend(ms: number, now: number): void {
    // The time of the pass does not count as rest.
    const owed = Math.max(this.#owesUntil + ms, now) + ms * restFactor;
    this.#owesUntil = Math.min(owed, now + creditMs + maximumRestMs);
  }
}
