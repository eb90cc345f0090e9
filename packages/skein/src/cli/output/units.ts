import { parseDuration } from '../../base/input/units.ts';
import { humanDuration } from '../../base/time/duration.ts';

export { bytesSize, humanSize } from '../../base/text/size.ts';

const secondMs = 1000;
/** @returns `5 minutes ago` for an ISO time; empty if the engine sent none. */
export function ago(time: string | null | undefined, now = Date.now()): string {
  return time ? `${humanDuration(now - Date.parse(time))} ago` : '';
}

/** @returns a unix time in the local time zone, as Go prints it: `2026-11-25 04:04:52 +0000 UTC`. */
export function unixTime(seconds: number): string {
  const date = new Date(seconds * secondMs);
  const two = (value: number) => String(value).padStart(2, '0');
  const minutes = -date.getTimezoneOffset();
  const offset = `${minutes < 0 ? '-' : '+'}${two(Math.floor(Math.abs(minutes) / 60))}${two(Math.abs(minutes) % 60)}`;
  const zone = new Intl.DateTimeFormat('en', { timeZoneName: 'short' })
    .formatToParts(date)
    .find((part) => part.type === 'timeZoneName')?.value;
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
  return `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())} ${offset} ${zone}`;
}

/**
 * Converts a unix time, a date or a duration before now to `seconds.nanoseconds`, which the API's `since` and `until`
 * take (moby api/types/time GetTimestamp).
 */
export function timestampOf(text: string, now = Date.now()): string {
  if (/^\d+(\.\d+)?$/.test(text)) return text;
  if (/^\d{4}-\d\d-\d\d/.test(text)) {
    const zoned = /(Z|[+-]\d\d:\d\d)$/.test(text) || !text.includes('T') ? text : `${text}`;
    const fraction = /\.(\d+)/.exec(text)?.[1]?.padEnd(9, '0').slice(0, 9) ?? '000000000';
    const milliseconds = Date.parse(text.includes('T') ? zoned : `${text}T00:00:00`);
    if (!Number.isNaN(milliseconds)) return `${Math.floor(milliseconds / secondMs)}.${fraction}`;
  }
  const milliseconds = now - parseDuration(text) / 1e6;
  return `${Math.floor(milliseconds / secondMs)}.${String(Math.floor(milliseconds % secondMs) * 1e6).padStart(9, '0')}`;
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
