/** Types of values in Compose files, with Docker's errors for values of other types. */
import * as z from 'zod';
import { CommandError } from '../../base/command-error.ts';
import { parseBytes, parseDuration } from '../../base/input/units.ts';
import { splitWords } from '../../base/input/words.ts';

/** The error for a missing key; the key's name precedes it. */
export const isRequired = 'is required';

const mustBe = (kind: string) => ({
  error: ({ input }: z.core.$ZodRawIssue) => (input === undefined ? isRequired : `must be a ${kind}`),
});

export const text = z.string(mustBe('string'));

/** Numbers and booleans may be written as text, which is all that a variable can give. */
const fromText = (read: (text: string) => unknown) => (value: unknown) =>
  typeof value === 'string' ? (read(value) ?? value) : value;
const decimal = fromText((digits) => (/^[+-]?\d*\.?\d+$/.test(digits) ? Number(digits) : undefined));

export function booleanOf(word: string): boolean | undefined {
  if (/^(y|yes|true|on)$/i.test(word)) return true;
  return /^(n|no|false|off)$/i.test(word) ? false : undefined;
}

export const whole = z.preprocess(decimal, z.int(mustBe('integer')));
export const number = z.preprocess(decimal, z.number(mustBe('number')));
export const flag = z.preprocess(fromText(booleanOf), z.boolean(mustBe('boolean')));
/** Permissions, which are octal as text. */
export const fileMode = z.preprocess(
  fromText((digits) => (/^(0o)?[0-7]+$/.test(digits) ? Number.parseInt(digits.replace('o', ''), 8) : undefined)),
  z.number(mustBe('number')),
);
export const textOrNumber = z.preprocess((value) => (typeof value === 'number' ? String(value) : value), text);

type Scalar = string | number | boolean | null;
export const scalar = z.custom<Scalar>(
  (value) => value === null || ['string', 'number', 'boolean'].includes(typeof value),
  'must be a string, number, boolean or null',
);

export function oneOf<const Word extends string>(...choices: Word[]) {
  return z.enum(choices, `must be one of the following: ${choices.map((word) => `"${word}"`).join(', ')}`);
}

export function list<Item extends z.ZodType>(item: Item) {
  return z.array(item, 'must be a list');
}

export const texts = list(text).superRefine((items, context) => {
  const second = items.findIndex((item, index) => items.indexOf(item) < index);
  if (second < 0) return;
  context.addIssue(`array items[${items.indexOf(items[second] ?? '')},${second}] must be unique`);
});

/** Docker's errors for a value that is not a mapping or has an unknown key. */
export const mappingProblem = {
  error: (issue: z.core.$ZodRawIssue) =>
    issue.code === 'unrecognized_keys' ? `Additional property ${issue.keys[0]} is not allowed` : 'must be a mapping',
};

/** A mapping with these keys, and any extensions (`x-…`). */
export function mapping<Shape extends z.core.$ZodLooseShape>(shape: Shape) {
  const isRead = ([key]: readonly [string, unknown]) => !key.startsWith('x-');
  return z.preprocess(
    (value) => (isMapping(value) ? Object.fromEntries(Object.entries(value).filter(isRead)) : value),
    z.strictObject(shape, mappingProblem),
  );
}

export function mapValues<From, To>(
  values: Readonly<Record<string, From>>,
  map: (value: From, name: string) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, map(value, name)]));
}

export const isMapping = (value: unknown): value is Record<string, unknown> =>
  value !== null && typeof value === 'object' && !Array.isArray(value);

/** A mapping from names to values of one type. */
export function named<Item extends z.ZodType>(item: Item) {
  const name = z.string().regex(/^[a-zA-Z0-9._-]+$/);
  return z.record(name, item, {
    error: (issue) =>
      issue.code === 'invalid_key' ? `Additional property ${issue.input} is not allowed` : 'must be a mapping',
  });
}

/** A text that `read` converts. @param format Docker's name for the format. */
export function formatted<Value>(format: string, read: (value: string) => Value | undefined) {
  return text.transform((value, context): Value => {
    const result = attempt(() => read(value));
    if (result === undefined) context.addIssue(`Does not match format '${format}'`);
    return result as Value;
  });
}

function attempt<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

export const duration = formatted('duration', parseDuration);
export const bytes = textOrNumber.transform(parseBytes);
export const words = z
  .union([text, list(text)])
  .nullable()
  .transform((value, context) => {
    try {
      return typeof value === 'string' ? splitWords(value) : (value ?? undefined);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      context.addIssue(`has the invalid value ${JSON.stringify(value)}: ${error.message}`);
      return z.NEVER;
    }
  });
export const textOrTexts = z.union([text.transform((value) => [value]), texts]);
export const options = z.record(z.string(), scalar, 'must be a mapping').transform(withoutNull);

/** `{a: b}` or `[a=b]`; a name without `=` has no value. */
export const pairs = z.union([
  z.record(z.string(), scalar, 'must be a mapping').transform(textValues),
  list(text).transform((items) => Object.fromEntries(items.map((item) => splitAt(item, '=')))),
]);
export const labels = pairs.transform(withoutNull);

function splitAt(item: string, mark: string): [string, string | null] {
  const index = item.indexOf(mark);
  return index < 0 ? [item, null] : [item.slice(0, index), item.slice(index + 1)];
}

function textValues(values: Readonly<Record<string, Scalar>>): Record<string, string | null> {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, value === null ? null : String(value)]));
}

function withoutNull(values: Readonly<Record<string, Scalar>>): Record<string, string> {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, value === null ? '' : String(value)]));
}

/** `{host: address}`, `[host:address]` or `[host=address]`, as `host:address`. */
export const hosts = z.union([
  z.record(z.string(), z.union([list(text), scalar]), 'must be a mapping').transform((values) =>
    Object.entries(values)
      .flatMap(([host, addresses]) => [addresses ?? []].flat().map((address) => `${host}:${address}`))
      .sort(),
  ),
  texts.transform((items) =>
    items.flatMap((item) => {
      const [host, address] = splitAt(item, item.includes('=') ? '=' : ':');
      return address === null ? [] : [`${host}:${address}`];
    }),
  ),
]);
