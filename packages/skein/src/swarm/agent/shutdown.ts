/** The host's side of an announced shutdown: it waits while the leader moves its tasks. */
import { type Clock, delay, errorText, type Logger } from '../../base/index.ts';

/** In milliseconds from the start. systemd's TimeoutStopSec has room for `longestMs`, one late answer, and the containers' stop. */
export const shutdownTimes = { urgentMs: 20_000, longestMs: 30_000 } as const;
/** Enough for an election. */
const unansweredMs = 5_000;
const pollMs = 250;

/**
 * Never rejects.
 * @param announce resolves with the tasks that still move. A leader that ignores the announcement names none.
 */
export async function awaitMoves(
  announce: (isUrgent: boolean) => Promise<readonly string[]>,
  clock: Clock,
  logger: Logger,
): Promise<void> {
  const began = clock.elapsed();
  const { signal } = new AbortController();
  for (let answered = began; ; await delay(clock, pollMs, signal)) {
    try {
      const tasks = await announce(clock.elapsed() - began >= shutdownTimes.urgentMs);
      answered = clock.elapsed();
      if (tasks.length === 0) return;
      if (answered - began >= shutdownTimes.longestMs)
        return logger.warn({ tasks }, 'the host shuts down before these tasks run on another node');
    } catch (error) {
      if (clock.elapsed() >= Math.min(answered + unansweredMs, began + shutdownTimes.longestMs))
        return logger.warn({ error: errorText(error) }, 'cannot announce the shutdown to a manager');
    }
  }
}
