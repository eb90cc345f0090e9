/** Decides how often a move copies while the tasks run, and says how far a round is. */

/** After a round this short, little is left for the last one. */
const shortRoundMs = 2_000;
const maximumRounds = 10;
/** A round is a gain if it takes at most this share of the shortest one before it. */
const gainShare = 0.9;
/** One round without a gain may be chance, such as a database's checkpoint. The last round would have to copy its backlog. */
const mostWithoutGain = 2;

/**
 * Each round copies what was written during the one before. So the rounds get shorter, until the tasks write as fast as they copy.
 * @param durations of the rounds so far, in milliseconds.
 */
export function needsAnotherRound(durations: readonly number[]): boolean {
  const isShort = durations.some((ms) => ms < shortRoundMs);
  const withoutGain = durations.filter((ms, index) => ms > gainShare * Math.min(...durations.slice(0, index)));
  return !isShort && withoutGain.length < mostWithoutGain && durations.length < maximumRounds;
}

/**
 * @param share what the target says. Without it, only the first round has a known size: that of the volumes.
 * @returns at most 99, because the target still has to flush its disk. Undefined if nobody knows.
 */
export function percentOf(round: number, copied: number, share: number | undefined, size: number): number | undefined {
  // A volume may grow during the move.
  const done = share ?? (round === 1 && copied < size ? copied / size : undefined);
  return done === undefined ? undefined : Math.min(99, Math.floor(100 * done));
}
