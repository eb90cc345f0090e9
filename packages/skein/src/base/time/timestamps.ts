/** Times in Docker's format: RFC 3339 with nanoseconds, without trailing zeros (Go's time.RFC3339Nano). */
import type { Timestamp } from '@bufbuild/protobuf/wkt';
import { invalid } from '../errors.ts';

const nanosecondsPerSecond = 1_000_000_000n;
const nanosecondsPerMillisecond = 1_000_000n;
/** If the wall clock differs from our count by more than this, the clock was set and the count follows it. */
const maximumDrift = 50n * nanosecondsPerMillisecond;

/** Docker's "never": Go's zero time. */
export const zeroTime = '0001-01-01T00:00:00Z';

let offset = 0n;

/**
 * @returns the current time in nanoseconds since the epoch. It is finer than a millisecond, and decreases only if the clock
 * is set back.
 */
export function nowNanoseconds(): bigint {
  const wall = BigInt(Date.now()) * nanosecondsPerMillisecond;
  const counter = process.hrtime.bigint();
  const drift = wall - (counter + offset);
  if (drift > maximumDrift || drift < -maximumDrift) offset = wall - counter;
  return counter + offset;
}

/** @param nanoseconds since the epoch. */
export function formatTime(nanoseconds: bigint): string {
  return Temporal.Instant.fromEpochNanoseconds(nanoseconds).toString();
}

/** @returns the current time in Docker's format. */
export function nowText(): string {
  return formatTime(nowNanoseconds());
}

/** Parses an RFC 3339 time. @returns nanoseconds since the epoch. @throws RangeError if it is invalid. */
export function parseTime(text: string): bigint {
  return Temporal.Instant.from(text).epochNanoseconds;
}

/** @returns nanoseconds since the epoch, or undefined if the timestamp is damaged. */
export function timeOf(timestamp: string): bigint | undefined {
  try {
    return parseTime(timestamp);
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/**
 * Parses a date that a user has typed. The time and the zone are optional, as in Docker.
 * @returns nanoseconds since the epoch. @throws SkeinError InvalidArgument
 */
export function parseDate(text: string): bigint {
  const [, date = '', time = 'T00', zone] = /^(\d{4}-\d\d-\d\d)([T ][\d:.]+)?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? [];
  try {
    const local = Temporal.PlainDateTime.from(date + time);
    return parseTime(`${local}${zone ?? offsetAt(new Date(local.toString()))}`);
  } catch (cause) {
    const remedy = 'use a date that exists, such as 2027-02-28 or 2027-02-28T13:30:00Z, or an age such as 42m';
    throw invalid(`failed to parse value as time or duration: ${JSON.stringify(text)}: ${remedy}`, cause);
  }
}

/** @param nanoseconds since the epoch. @returns the time in this machine's zone. */
export function localTime(nanoseconds: bigint): Temporal.ZonedDateTime {
  const instant = Temporal.Instant.fromEpochNanoseconds(nanoseconds);
  return instant.toZonedDateTimeISO(offsetAt(new Date(instant.epochMilliseconds)));
}

/** @returns `+0900`. `Temporal.Now` knows only zones with a name, and takes `TZ=JST-9` or a zone's file for UTC. */
const offsetAt = (date: Date): string => date.toTimeString().slice('00:00:00 GMT'.length).slice(0, '+0000'.length);

/** @returns a protobuf timestamp as nanoseconds since the epoch. */
export function timestampNanoseconds(timestamp: Timestamp): bigint {
  return timestamp.seconds * nanosecondsPerSecond + BigInt(timestamp.nanos);
}

/** @returns the fields of a protobuf timestamp. Before 1970, too, the nanoseconds count forward. */
export function splitSeconds(nanoseconds: bigint): { seconds: bigint; nanos: number } {
  const nanos = ((nanoseconds % nanosecondsPerSecond) + nanosecondsPerSecond) % nanosecondsPerSecond;
  return { seconds: (nanoseconds - nanos) / nanosecondsPerSecond, nanos: Number(nanos) };
}
