/** Converters for single values: Docker's JSON ↔ the field of a swarmkit message. */
import { create } from '@bufbuild/protobuf';
import { type Duration, DurationSchema, type Timestamp, TimestampSchema } from '@bufbuild/protobuf/wkt';
import type { Int64 } from '../../base/engine-api/index.ts';
import {
  formatTime as formatNanoseconds,
  parseTime,
  splitSeconds,
  timestampNanoseconds,
} from '../../base/time/timestamps.ts';
import { invalid } from '../errors.ts';
import { isObject, typeError } from '../json.ts';

/** Converts between `T` and JSON of the type `J`. `path` names the value in errors: `ServiceSpec.TaskTemplate.ForceUpdate`. */
export interface Value<T, J = T> {
  readonly encode: (value: T) => J;
  readonly decode: (json: unknown, path: string) => T;
  /** Whether this is Go's zero value, which is omitted unless the field is `always` sent. */
  readonly isZero: (value: T) => boolean;
}

const nanosecondsPerSecond = 1_000_000_000n;

export const text: Value<string> = {
  encode: (value) => value,
  decode: (json, path) => (typeof json === 'string' ? json : fail(json, path, 'string')),
  isZero: (value) => value === '',
};

export const flag: Value<boolean> = {
  encode: (value) => value,
  decode: (json, path) => (typeof json === 'boolean' ? json : fail(json, path, 'bool')),
  isZero: (value) => !value,
};

/** An integer of up to 32 bits. */
function integer(goType: string, lowest: number, highest: number): Value<number> {
  return {
    encode: (value) => value,
    decode: (json, path) =>
      typeof json === 'number' && Number.isInteger(json) && json >= lowest && json <= highest
        ? json
        : fail(json, path, goType),
    isZero: (value) => value === 0,
  };
}
export const uint32 = integer('uint32', 0, 2 ** 32 - 1);
export const int32 = integer('int32', -(2 ** 31), 2 ** 31 - 1);

/** Digits that identify every float32 (IEEE 754). */
const maxFloatDigits = 9;

/** A float32, sent with the fewest digits that identify it, as Go does: 0.4, not 0.4000000059604645. */
export const float: Value<number> = {
  encode: (value) => {
    for (let digits = 1; digits < maxFloatDigits; digits++) {
      const short = Number(value.toPrecision(digits));
      if (Math.fround(short) === value) return short;
    }
    return Number(value.toPrecision(maxFloatDigits));
  },
  decode: (json, path) => (typeof json === 'number' ? Math.fround(json) : fail(json, path, 'float32')),
  isZero: (value) => value === 0,
};

function long(goType: string, lowest: bigint, highest: bigint): Value<bigint, Int64> {
  return {
    encode: wide,
    decode: (json, path) => {
      const whole = typeof json === 'bigint' || (typeof json === 'number' && Number.isInteger(json));
      const value = whole ? BigInt(json) : fail(json, path, goType);
      return value >= lowest && value <= highest ? value : fail(json, path, goType);
    },
    isZero: (value) => value === 0n,
  };
}
export const uint64 = long('uint64', 0n, 2n ** 64n - 1n);
export const int64 = long('int64', -(2n ** 63n), 2n ** 63n - 1n);

/** @returns a number if it is exact, else the bigint (`stringify` prints all its digits). */
export function wide(value: bigint): Int64 {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** google.protobuf.Duration ↔ nanoseconds (Go's time.Duration). */
export const duration: Value<Duration, Int64> = {
  encode: (value) => wide(value.seconds * nanosecondsPerSecond + BigInt(value.nanos)),
  decode: (json, path) => {
    const nanoseconds = int64.decode(json, path);
    return create(DurationSchema, {
      seconds: nanoseconds / nanosecondsPerSecond,
      nanos: Number(nanoseconds % nanosecondsPerSecond),
    });
  },
  isZero: (value) => value.seconds === 0n && value.nanos === 0,
};

/** Go's zero time, which stands for a time that is not set. */
export const zeroTime = '0001-01-01T00:00:00Z';

/** google.protobuf.Timestamp ↔ RFC 3339 with up to nine decimals, without trailing zeros. */
export const time: Value<Timestamp, string> = {
  encode: formatTime,
  decode: (json, path) => {
    const given = text.decode(json, path);
    try {
      return create(TimestampSchema, splitSeconds(parseTime(given)));
    } catch (cause) {
      throw invalid(`parsing time "${given}" as RFC 3339`, cause);
    }
  },
  isZero: () => false,
};

export function formatTime(value: Timestamp | undefined): string {
  return value === undefined ? zeroTime : formatNanoseconds(timestampNanoseconds(value));
}

/** bytes ↔ base64, as Go encodes []byte. */
export const bytes: Value<Uint8Array, string> = {
  encode: (value) => Buffer.from(value).toString('base64'),
  decode: (json, path) => {
    const encoded = text.decode(json, path);
    const decoded = Buffer.from(encoded, 'base64');
    if (withoutPadding(decoded.toString('base64')) !== withoutPadding(encoded.replace(/[\r\n]/g, ''))) {
      throw invalid('illegal base64 data at input byte 0');
    }
    return new Uint8Array(decoded);
  },
  isZero: (value) => value.length === 0,
};

/** The lookbehind keeps this linear. */
const withoutPadding = (base64: string): string => base64.replace(/(?<!=)=+$/, '');

/** bytes ↔ UTF-8 text (PEM). */
export const bytesAsText: Value<Uint8Array, string> = {
  encode: (value) => Buffer.from(value).toString('utf8'),
  decode: (json, path) => new Uint8Array(Buffer.from(text.decode(json, path))),
  isZero: (value) => value.length === 0,
};

/** map<string, string>. */
export const map: Value<{ [key: string]: string }> = {
  encode: (value) => value,
  decode: (json, path) => {
    if (!isObject(json)) return fail(json, path, 'map[string]string');
    return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, text.decode(value ?? '', path)]));
  },
  isZero: (value) => Object.keys(value).length === 0,
};

export function list<T, J>(element: Value<T, J>): Value<T[], J[]> {
  return {
    encode: (value) => value.map((member) => element.encode(member)),
    decode: (json, path) =>
      Array.isArray(json) ? json.map((member) => element.decode(member, path)) : fail(json, path, '[]struct'),
    isZero: (value) => value.length === 0,
  };
}
export const strings: Value<string[]> = {
  ...list(text),
  decode: (json, path) =>
    Array.isArray(json) ? json.map((member) => text.decode(member ?? '', path)) : fail(json, path, '[]string'),
};

/**
 * An enum and Docker's words for it; the empty word is the enum's zero value.
 * @param complaint the error for an unknown word: `invalid Role: "x"`.
 */
export function words<E extends number>(
  table: Readonly<Record<string, E>>,
  complaint: (word: string) => string,
): Value<E, string> {
  const byNumber = new Map(Object.entries(table).map(([word, number]) => [number, word]));
  return {
    encode: (value) => byNumber.get(value) ?? '',
    decode: (json, path) => {
      const word = text.decode(json, path);
      const value = word === '' ? (0 as E) : table[word.toLowerCase()];
      if (value === undefined) throw invalid(complaint(word));
      return value;
    },
    isZero: (value) => !byNumber.has(value),
  };
}

/** @returns the members of one of swarmkit's enums by their names in lower case. */
export function wordsOf<Enum extends object>(members: Enum): Record<string, Extract<Enum[keyof Enum], number>> {
  // An enum also maps each number back to its name.
  const named = Object.entries(members).filter(([, value]) => typeof value === 'number');
  return Object.fromEntries(named.map(([name, value]) => [name.toLowerCase(), value]));
}

/** An enum whose words are those of swarmkit. @param kind names it in the error for an unknown word. */
export const enumeration = <Enum extends object>(members: Enum, kind: string) =>
  words(wordsOf(members), (word) => `invalid ${kind}: "${word}"`);

function fail(json: unknown, path: string, goType: string): never {
  throw typeError(json, path, goType);
}
