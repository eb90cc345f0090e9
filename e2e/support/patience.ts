/** Waiting for a cluster that recovers from a fault. */
import { eventually } from './cluster.ts';

/** Enough for several heartbeats and an election on a busy machine. */
export const patienceMs = 120_000;
/** Probes are whole commands, which take the processors from the daemons that they wait for. */
const longestPauseMs = 1_000;

/** Like `eventually`, with a longer timeout and longer pauses. */
export function until<T>(
  what: string | (() => string),
  probe: () => T | Promise<T>,
): Promise<Exclude<T, undefined | false>> {
  return eventually(what, probe, patienceMs, longestPauseMs);
}
