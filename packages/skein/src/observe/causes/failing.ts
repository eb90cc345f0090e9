/** When failed connections count as a fault. */
import type { FailedConnections } from '../model/connection-facts.ts';

/** Below this number, a share says little. */
export const leastFailures = 3;
export const failedShare = 0.05;
/** How long a finding lasts after the last failure: if a connection has succeeded since, and if none was tried. */
export const lastsMs = { recovered: 10_000, untried: 45_000 } as const;

export const failuresOf = ({ refused, unreachable, unanswered, portless }: FailedConnections): number =>
  refused + unreachable + unanswered + portless;

export function isFailing(failed: FailedConnections): boolean {
  const { connected, quietMs, isRecovered } = failed;
  const failures = failuresOf(failed);
  const lasts = isRecovered ? lastsMs.recovered : lastsMs.untried;
  return failures >= leastFailures && failures > (failures + connected) * failedShare && quietMs < lasts;
}
