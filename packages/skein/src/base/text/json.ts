import { jsonText, parseExactJson } from './json-text.ts';

/**
 * JSON from the daemon. Integers beyond 2^53 (nanoseconds, counters) are bigints, so that the CLI never rounds them.
 */
export type Json = null | boolean | number | bigint | string | Json[] | { [key: string]: Json };
export type JsonObject = { [key: string]: Json };

/** Parses JSON and keeps every integer exact. */
export const parseJson = (text: string): Json => parseExactJson(text) as Json;

/** Go's json.Indent: breaks the text into lines and leaves numbers and escapes unchanged. */
export function indentJson(text: string, prefix = '', indent = '    '): string {
  let out = '';
  let depth = 0;
  const newline = () => `\n${prefix}${indent.repeat(depth)}`;
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g)) {
    if (token === '{' || token === '[') {
      depth++;
      out += token + newline();
    } else if (token === '}' || token === ']') {
      depth--;
      out += newline() + token;
    } else if (token === ',') out += token + newline();
    else if (token === ':') out += ': ';
    else out += /^[{[]/.test(token) ? token.replace(/\s/g, '') : token;
  }
  return out;
}

/** @returns the value if it is an object, else an empty one. */
export function asObject(value: Json | undefined): JsonObject {
  return value !== null && typeof value === 'object' && !Array.isArray(value) ? value : {};
}

/** @returns the value if it is a list, else an empty one. */
export function asList(value: Json | undefined): Json[] {
  return Array.isArray(value) ? value : [];
}

/** @returns the value as text, or an empty string. */
export function asText(value: Json | undefined): string {
  return value === null || value === undefined ? '' : typeof value === 'object' ? jsonText(value) : String(value);
}
