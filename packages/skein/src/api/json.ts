/** Reads the JSON of requests as Go's encoding/json does, with limits on its depth and size. */
import { errorText, type SkeinError } from '../base/index.ts';
import { parseExactJson } from '../base/text/json-text.ts';
import { invalid } from './errors.ts';

export type JsonObject = { [key: string]: unknown };

/**
 * @returns the parsed value; integers that do not fit a double become bigints.
 * @throws SkeinError InvalidArgument.
 */
export function parse(text: string): unknown {
  checkShape(text);
  try {
    return parseExactJson(text);
  } catch (error) {
    throw invalid(errorText(error), error);
  }
}

/** Docker's bodies nest about ten levels. Go allows 10,000, which would overflow V8's stack. */
const maxDepth = 100;
/** Members and elements of a whole text. Validating so many takes half a second. */
const maxValues = 100_000;
const [quote, backslash, comma, openBracket, closeBracket, openBrace, closeBrace] = Buffer.from('"\\,[]{}');

/** Scans the text before it is parsed, as parsing millions of nested arrays takes seconds. */
function checkShape(text: string): void {
  let depth = 0;
  let values = 0;
  for (let at = 0; at < text.length; at++) {
    const character = text.charCodeAt(at);
    if (character === quote) at = endOfString(text, at);
    else if (character === comma) values++;
    else if (character === openBracket || character === openBrace) depth++;
    else if (character === closeBracket || character === closeBrace) depth--;
    if (depth > maxDepth) throw invalid('exceeded max depth');
    if (values > maxValues) throw invalid(`more than ${maxValues} values`);
  }
}

/** @returns the position of the quote that ends the string starting at `at`. */
function endOfString(text: string, at: number): number {
  let end = at + 1;
  while (end < text.length && text.charCodeAt(end) !== quote) end += text.charCodeAt(end) === backslash ? 2 : 1;
  return end;
}

/** @returns whether the value is a JSON object (not null, not an array). */
export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** @returns the member `name`, ignoring case if there is no exact match (as in Go). null counts as missing. */
export function member(object: JsonObject, name: string): unknown {
  const key = Object.hasOwn(object, name) ? name : keysByFoldedName(object).get(name.toLowerCase());
  return key === undefined ? undefined : (object[key] ?? undefined);
}

/** Parsed bodies do not change, and a struct looks up dozens of members in each object. */
const foldedNames = new WeakMap<JsonObject, ReadonlyMap<string, string>>();

function keysByFoldedName(object: JsonObject): ReadonlyMap<string, string> {
  const known = foldedNames.get(object);
  if (known !== undefined) return known;
  // The first of several keys wins.
  const keys = new Map(
    Object.keys(object)
      .reverse()
      .map((key) => [key.toLowerCase(), key]),
  );
  foldedNames.set(object, keys);
  return keys;
}

/** @returns Go's name for the JSON type of a value, as in its UnmarshalTypeError. */
export function jsonType(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  if (typeof value === 'boolean') return 'bool';
  if (typeof value === 'bigint') return `number ${value}`;
  if (typeof value === 'number') return Number.isInteger(value) ? 'number' : `number ${value}`;
  return typeof value;
}

/** @returns the error for a value of a wrong type (Go: json.UnmarshalTypeError). `path` is `Root.Field.Field`. */
export function typeError(value: unknown, path: string, goType: string): SkeinError {
  return invalid(
    `json: cannot unmarshal ${jsonType(value)} into Go ${path.includes('.') ? `struct field ${path}` : 'value'} of type ${goType}`,
  );
}
