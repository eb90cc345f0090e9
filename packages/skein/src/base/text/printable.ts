/** Keeps text from users and other hosts from acting as line breaks in files, or as commands to a terminal. */
import { invalid } from '../errors.ts';

/** C0, DEL and C1, Unicode's line separators, and the characters that reverse the direction of the following text. */
const controlCharacters = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu;
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/**
 * @returns the text with its control characters as JSON's escapes, so a JSON string keeps its meaning.
 * @param kept control characters that stay, such as the line breaks of a whole page.
 */
export function printable(text: string, kept = ''): string {
  return text.replace(controlCharacters, (char) =>
    kept.includes(char) ? char : (shortEscapes[char] ?? `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`),
  );
}

/** @param what the name of the values in the error. @throws SkeinError InvalidArgument. */
export function requirePrintable(what: string, values: readonly string[]): void {
  const found = values.find((value) => printable(value) !== value);
  if (found === undefined) return;
  throw invalid(`invalid ${what} "${printable(found)}": remove its line breaks and other control characters`);
}
