/** The filters of all prune endpoints: `label`, `label!` and `until`. */
import { type ErrorCode, type EventBus, errorText, type Logger, parseDuration, SkeinError } from '../base/index.ts';
import { parseDate } from '../base/time/timestamps.ts';
import type { Filters } from '../runtime/container/types.ts';
import { invalid } from './errors.ts';
import { matchesLabels } from './filters.ts';

export const pruneFilters = ['label', 'label!', 'until'];

/** Errors for an object that has gone or has come into use meanwhile. */
const notUnused: readonly ErrorCode[] = ['NotFound', 'Conflict', 'FailedPrecondition', 'PermissionDenied'];

/** Removes one object. A failure is logged, so that the others are still removed. @returns it, for `failuresOf`. */
export async function pruneOne(logger: Logger, name: string, remove: () => Promise<void>): Promise<string[]> {
  try {
    await remove();
    return [];
  } catch (error) {
    const isFailure = !(error instanceof SkeinError && notUnused.includes(error.code));
    logger[isFailure ? 'warn' : 'info']({ name, error: errorText(error) }, 'could not prune an object');
    return isFailure ? [`could not remove ${name}: ${errorText(error)}`] : [];
  }
}

/** Skein's addition to the answer. The status stays 200, because `docker system prune` would stop at an error. */
export const failuresOf = (failures: string[]) => (failures.length > 0 ? { Failures: failures } : {});

/** Publishes the event that ends a prune. @param space in bytes. */
export function publishPrune(events: EventBus, type: string, space: number): void {
  events.publish({
    type,
    action: 'prune',
    actor: { id: '', attributes: { reclaimed: String(space) } },
    scope: 'local',
  });
}

/**
 * Parses the `until` filter: an age such as `24h`, a date, or seconds since the epoch.
 * @returns milliseconds since the epoch; only objects created before that are pruned.
 */
export function untilOf(filters: Filters): number | undefined {
  const [text, ...more] = filters.until ?? [];
  if (text === undefined) return undefined;
  if (more.length > 0) throw invalid('more than one until filter specified');
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  if (/^(?:\d+(?:\.\d+)?(?:ms|s|m|h))+$/.test(text)) return Date.now() - parseDuration(text) / 1e6;
  return Number(parseDate(text) / 1_000_000n);
}

/** @param created milliseconds since the epoch. */
export function isPrunable(
  filters: Filters,
  labels: Readonly<Record<string, string>>,
  created: number,
  until: number | undefined,
): boolean {
  const excluded = (filters['label!'] ?? []).some((filter) => matchesLabels({ label: [filter] }, labels));
  return !excluded && matchesLabels(filters, labels) && (until === undefined || created < until);
}
