import { parseDuration } from '../../base/input/units.ts';
import { humanDuration } from '../../base/time/duration.ts';
import { localTime, parseDate, splitSeconds } from '../../base/time/timestamps.ts';

export { bytesSize, humanSize } from '../../base/text/size.ts';

/** @returns `5 minutes ago` for an ISO time; empty if the engine sent none. */
export function ago(time: string | null | undefined, now = Date.now()): string {
  return time ? `${humanDuration(now - Date.parse(time))} ago` : '';
}

/** @returns a unix time in the local time zone, as Go prints it: `2026-11-25 04:04:52 +0000 UTC`. */
export function unixTime(seconds: number): string {
  const time = localTime(BigInt(seconds) * 1_000_000_000n);
  const zone = new Intl.DateTimeFormat('en', { timeZoneName: 'short' })
    .formatToParts(time.epochMilliseconds)
    .find((part) => part.type === 'timeZoneName')?.value;
  return `${time.toPlainDate()} ${time.toPlainTime()} ${time.offset.replace(':', '')} ${zone}`;
}

/**
 * Converts a unix time, a date or a duration before now to `seconds.nanoseconds`, which the API's `since` and `until`
 * take (moby api/types/time GetTimestamp).
 */
export function timestampOf(text: string, now = Date.now()): string {
  if (/^\d+(\.\d+)?$/.test(text)) return text;
  const time = /^\d+-/.test(text) ? parseDate(text) : BigInt(Math.floor(now - parseDuration(text) / 1e6)) * 1_000_000n;
  const { seconds, nanos } = splitSeconds(time);
  return `${seconds}.${String(nanos).padStart(9, '0')}`;
}

/**
 * @returns the text, shortened to `length` characters with an ellipsis at the end if necessary (docker/cli Ellipsis).
 */
export function ellipsis(text: string, length: number): string {
  const characters = [...text];
  return characters.length <= length ? text : `${characters.slice(0, length - 1).join('')}…`;
}

const shortIdLength = 12;

/** @returns the first 12 characters of an ID, without the digest's algorithm. */
export function shortId(id: string): string {
  return id.replace(/^[a-z0-9]+:/, '').slice(0, shortIdLength);
}
