/** Parses the words that flags and Compose files have in common. */
import { CommandError } from '../command-error.ts';

/** Go's strconv.ParseBool. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true;
  if (/^(0|f|F|false|FALSE|False)$/.test(text)) return false;
  return undefined;
}

/** An error with the text of Go's strconv.NumError. */
export function syntaxError(parser: string, text: string): CommandError {
  return new CommandError(`strconv.${parser}: parsing ${JSON.stringify(text)}: invalid syntax`);
}

/** @returns a map of `key=value` arguments; the value of one without `=` is empty. */
export function keyValues(words: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    words.map((word) => {
      const equals = word.indexOf('=');
      return equals < 0 ? [word, ''] : [word.slice(0, equals), word.slice(equals + 1)];
    }),
  );
}

/** Normalizes a capability: `net_admin` → `CAP_NET_ADMIN`; `ALL` and `RESET` are kept. */
export function capability(text: string): string {
  const name = text.trim().toUpperCase();
  return name === 'ALL' || name === 'RESET' || name.startsWith('CAP_') ? name : `CAP_${name}`;
}

/** Splits a command into arguments, with quotes and backslashes as in a shell. */
export function splitWords(text: string): string[] {
  const words = text.match(/(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|[^\s"'\\])+/g) ?? [];
  return words.map((word) =>
    word.replace(/"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)/g, (_all, double, single, escaped) =>
      double !== undefined ? double.replace(/\\(["\\$`])/g, '$1') : (single ?? escaped),
    ),
  );
}
