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

/** Splits a command into arguments, with quotes and backslashes as in a shell. @throws CommandError if one stays open. */
export function splitWords(text: string): string[] {
  const word = /(?:"(?:\\.|[^"\\])*"|'[^']*'|\\[^\n]|[^\s"'\\])+/gs;
  const [open] = text.replace(word, '').replaceAll('\\\n', '').trim();
  if (open === '\\') throw new CommandError('EOF found after escape character: remove the last \\, or write \\\\');
  if (open) throw new CommandError(`EOF found when expecting closing quote: close the ${open}, or write \\${open}`);
  return (text.match(word) ?? []).map((each) =>
    each.replace(/"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)/gs, (_all, double, single, escaped) =>
      double !== undefined ? double.replace(/\\(["\\$`\n])/g, '$1') : (single ?? escaped),
    ),
  );
}
