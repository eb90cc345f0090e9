/** The pauses between a failed attempt and the next one. */

/** Constant pauses in milliseconds, for attempts that cost little. */
export const retryMs = { immediate: 50, quick: 100, prompt: 500, steady: 1_000, slow: 5_000 } as const;

/** Pauses that double with each failure. */
export interface Pace {
  readonly firstMs: number;
  readonly longestMs: number;
}

/** A caller has a pace of its own only if Docker's behaviour or a deadline of the managers fixes it. */
export const paces = {
  /** The swarm's management waits for the attempt. */
  urgent: { firstMs: 200, longestMs: 5_000 },
  /** A part of the daemon is missing until the attempt works. */
  persistent: { firstMs: 200, longestMs: 30_000 },
  /** The cause is likely to last. */
  patient: { firstMs: 1_000, longestMs: 60_000 },
} as const satisfies Record<string, Pace>;

/** @returns the pause after a number of failures in a row, from 1. */
export const backoffMs = ({ firstMs, longestMs }: Pace, failures: number): number =>
  Math.min(firstMs * 2 ** (failures - 1), longestMs);

/** Counts the failures in a row. */
export class Backoff {
  readonly #pace: Pace;
  #failures = 0;

  constructor(pace: Pace) {
    this.#pace = pace;
  }

  /** Call it after a failure. @returns the pause in milliseconds. */
  next(): number {
    return backoffMs(this.#pace, ++this.#failures);
  }

  reset(): void {
    this.#failures = 0;
  }
}
