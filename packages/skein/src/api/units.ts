import { SkeinError } from '../base/index.ts';
import { parseDate } from '../base/time/timestamps.ts';

/** Go's clients send this for a time that is not set: the year 1, in seconds. */
const zeroTime = '-62135596800';

/**
 * @param text a `since`/`until` parameter: Unix seconds with optional decimals, an RFC 3339 time, '' or '0'.
 * @returns nanoseconds since the epoch, or undefined if the parameter is absent or zero. Nothing has happened before the epoch.
 */
export function timestampParameter(text: string | null): bigint | 'invalid' | undefined {
  if (text === null || text === '' || text === '0') return undefined;
  const [, seconds, decimals = ''] = /^(-?\d+)(?:\.(\d{1,9})\d*)?$/.exec(text) ?? [];
  if (seconds?.startsWith('-')) return seconds === zeroTime ? undefined : 0n;
  if (seconds !== undefined) return BigInt(seconds) * 1_000_000_000n + BigInt(decimals.padEnd(9, '0'));
  try {
    return parseDate(text);
  } catch (error) {
    if (error instanceof SkeinError) return 'invalid';
    throw error;
  }
}
