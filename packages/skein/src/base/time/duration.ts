import { SkeinError } from '../errors.ts';

const units: Readonly<Record<string, number>> = { ns: 1, us: 1e3, µs: 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 };

/** Parses a Go duration such as `1m30s` or `1.5h` (time.ParseDuration). @returns nanoseconds. @throws SkeinError. */
export function parseDuration(text: string): number {
  const invalid = (what: string) => new SkeinError('InvalidArgument', `time: ${what} ${JSON.stringify(text)}`);
  const sign = text.startsWith('-') ? -1 : 1;
  const body = text.replace(/^[+-]/, '');
  if (body === '0') return 0;
  if (body === '' || !/^(\d+\.?\d*|\.\d+)/.test(body)) throw invalid('invalid duration');
  let total = 0;
  for (const [, number = '', unit = ''] of body.matchAll(/(\d+\.?\d*|\.\d+)([^\d.]*)/g)) {
    if (unit === '') throw invalid('missing unit in duration');
    const scale = units[unit];
    if (scale === undefined) throw invalid(`unknown unit ${JSON.stringify(unit)} in duration`);
    total += Number(number) * scale;
  }
  return sign * Math.round(total);
}

/** @returns a duration in words, as `docker ps` prints it (docker/go-units HumanDuration). */
export function humanDuration(milliseconds: number): string {
  const seconds = Math.trunc(milliseconds / 1000);
  if (seconds < 1) return 'Less than a second';
  if (seconds === 1) return '1 second';
  if (seconds < 60) return `${seconds} seconds`;
  const minutes = Math.trunc(seconds / 60);
  if (minutes === 1) return 'About a minute';
  if (minutes < 60) return `${minutes} minutes`;
  const hours = Math.trunc(milliseconds / 3_600_000 + 0.5);
  if (hours === 1) return 'About an hour';
  if (hours < 24 * 2) return `${hours} hours`;
  if (hours < 24 * 7 * 2) return `${Math.trunc(hours / 24)} days`;
  if (hours < 24 * 30 * 2) return `${Math.trunc(hours / 24 / 7)} weeks`;
  if (hours < 24 * 365 * 2) return `${Math.trunc(hours / 24 / 30)} months`;
  return `${Math.trunc(hours / 24 / 365)} years`;
}

const minuteSeconds = 60;

const hourSeconds = 3600;

/** @returns nanoseconds as Go prints a time.Duration: `5s`, `1m30s`, `2160h0m0s`, `1.5ms`. */
export function goDuration(nanos: number): string {
  if (nanos === 0) return '0s';
  if (Math.abs(nanos) < 1e3) return `${nanos}ns`;
  if (Math.abs(nanos) < 1e6) return `${nanos / 1e3}µs`;
  if (Math.abs(nanos) < 1e9) return `${nanos / 1e6}ms`;
  const sign = nanos < 0 ? '-' : '';
  const whole = Math.floor(Math.abs(nanos) / 1e9);
  const fraction = Math.abs(nanos) % 1e9;
  const seconds = `${whole % 60}${fraction ? `.${String(fraction).padStart(9, '0').replace(/0+$/, '')}` : ''}s`;
  if (whole < minuteSeconds) return sign + seconds;
  const minutes = `${Math.floor(whole / 60) % 60}m${seconds}`;
  return sign + (whole < hourSeconds ? minutes : `${Math.floor(whole / hourSeconds)}h${minutes}`);
}
