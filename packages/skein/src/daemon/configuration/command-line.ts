/** Reads the command line of a running dockerd or skeind. */
import { dockerKeys } from './docker-keys.ts';
import { flagOf } from './flags.ts';
import { type Key, keys } from './keys.ts';

/** dockerd's short and former flags. */
const aliases: Readonly<Record<string, string>> = {
  b: 'bridge',
  D: 'debug',
  G: 'group',
  g: 'data-root',
  graph: 'data-root',
  H: 'host',
  l: 'log-level',
  p: 'pidfile',
  s: 'storage-driver',
};

/**
 * @param words the flags alone. Neither daemon has other arguments, so a word without a dash is a flag's value.
 * @returns unchecked values, as a configuration file would have them. An unknown flag is a key of its name.
 */
export function commandLineValues(words: readonly string[]): Record<string, unknown> {
  const given = new Map<string, string[]>();
  for (const [index, word] of words.entries()) {
    const [, flag, attached] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? /^-([A-Za-z])=?(.+)?$/s.exec(word) ?? [];
    if (flag === undefined) continue;
    const next = words[index + 1];
    const value = attached ?? (next === undefined || /^-\D/.test(next) ? 'true' : next);
    const name = aliases[flag] ?? flag;
    given.set(name, [...(given.get(name) ?? []), value]);
  }
  return Object.fromEntries([...given].map(([flag, texts]) => entryOf(flag, texts)));
}

function entryOf(flag: string, texts: readonly string[]): [string, unknown] {
  const last = texts.at(-1) ?? '';
  const [name, key] = Object.entries<Key>(keys).find(([, each]) => flagOf(each).name === flag) ?? [];
  if (name === undefined || key === undefined) {
    if (`${flag}s` in dockerKeys && !(flag in dockerKeys)) return [`${flag}s`, texts];
    return [flag, /^(true|false|0|[1-9]\d*)$/.test(last) ? JSON.parse(last) : last];
  }
  const { kind } = flagOf(key);
  if (kind === 'bool') return [name, /^(1|t|true)$/i.test(last)];
  if (kind === 'int') return [name, Number(last)];
  if (kind !== 'list') return [name, last];
  return [name, key.combine ? key.combine(texts) : texts];
}
