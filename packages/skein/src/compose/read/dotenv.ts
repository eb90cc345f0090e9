/** Env files as `docker compose` reads them: with `export`, quotes, comments and variables. */
import { CommandError } from '../../base/command-error.ts';
import { expand, type Lookup } from './template.ts';
import { limits } from './yaml-values.ts';

const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '"': '"',
  '\\': '\\',
  $: '$$',
};

/**
 * @param outer takes precedence over the file's earlier lines where a value names a variable.
 * @param warn hears of variables that are not set.
 * @throws CommandError with the line, but not its text, which may be a password.
 */
export function parseDotenv(file: string, outer: Lookup, warn: (message: string) => void): Map<string, string> {
  const text = file.replaceAll('\r\n', '\n');
  const values = new Map<string, string>();
  const lookup: Lookup = (name, hasFallback) => {
    const value = outer(name, true) ?? values.get(name);
    if (value === undefined && !hasFallback) warn(unsetVariable(name));
    return value;
  };
  let offset = 0;
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = offset;
    const match = pattern.exec(text);
    if (match) offset = pattern.lastIndex;
    return match;
  };
  const value = (): string => {
    const quote = take(/["']/y)?.[0];
    if (!quote) return expand((take(/[^\n]*/y)?.[0].split(' #', 1)[0] ?? '').trimEnd(), lookup);
    const start = offset;
    for (; text[offset] !== quote; offset += text[offset] === '\\' ? 2 : 1)
      if (offset >= text.length) throw new CommandError(`the value has no closing ${quote}`);
    const quoted = text.slice(start, offset++);
    if (quote === "'") return quoted.replace(/\\./gs, (pair) => (pair === "\\'" ? "'" : pair));
    return expand(
      quoted.replace(/\\(.)/gs, (pair, letter: string) => escapes[letter] ?? pair),
      lookup,
    );
  };
  let characters = 0;
  while (offset < text.length) {
    if (take(/\s+|#[^\n]*/y)) continue;
    const start = offset;
    try {
      const [, name, mark] =
        take(/(?:export[ \t]+)?([\p{L}\p{N}_.[\]-]+)[ \t\u00a0]*(?:([=:])[ \t\u00a0]*|\n|$)/uy) ?? [];
      if (name === undefined) throw new CommandError('write NAME=value, or begin a comment with #');
      const found = mark ? value() : outer(name, true);
      if (found !== undefined) values.set(name, found);
      characters += found?.length ?? 0;
      if (characters > limits.characters)
        throw new CommandError(`the values have more than ${limits.characters / 1024 ** 2} MiB of text`);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      throw new CommandError(`line ${text.slice(0, start).split('\n').length}: ${error.message}`, 1, { cause: error });
    }
  }
  return values;
}

export const unsetVariable = (name: string): string => `the variable ${name} is not set, so it is read as empty`;
