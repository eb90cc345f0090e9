/** The flags of `skein daemon`, from the list of keys. */
import { invalid } from '../../base/index.ts';
import { checked } from './checked.ts';
import { type Key, keys } from './keys.ts';

/** A parsed command line. */
export interface GivenFlags {
  changed(name: string): boolean;
  text(name: string): string;
  list(name: string): string[];
  on(name: string): boolean;
}

/** @returns lines of a flag table, such as `-p, --pidfile string  Path to use for the daemon PID file`. */
export function daemonFlags(): string {
  const lines = Object.values(keys).map(({ flag, initial, meaning }: Key) => {
    const isPlain = typeof initial === 'string' || typeof initial === 'number';
    return `${flag}${isPlain ? `=${initial}` : ''}  ${meaning}`;
  });
  return lines.join('\n');
}

/** @returns the name of a key's flag without dashes, and the kind of its value. */
export function flagOf({ flag }: Key): { name: string; kind: string } {
  const [, name = '', kind = 'bool'] = /--([\w-]+)(?: (\w+))?$/.exec(flag) ?? [];
  return { name, kind };
}

/** @returns the values of all flags on the command line, by key. @throws SkeinError InvalidArgument. */
export function flagValues(flags: GivenFlags): Map<string, unknown> {
  const values = new Map<string, unknown>();
  for (const [name, key] of Object.entries<Key>(keys)) {
    const { name: flag, kind } = flagOf(key);
    if (!flags.changed(flag)) continue;
    const value = checked(key.schema, rawValue(key, flags, flag, kind), (problem) => {
      const given = kind === 'list' ? flags.list(flag).join(', ') : flags.text(flag);
      return invalid(`invalid argument "${given}" for --${flag}: ${problem}`);
    });
    values.set(name, value);
  }
  return values;
}

function rawValue({ combine }: Key, flags: GivenFlags, name: string, kind: string): unknown {
  if (kind === 'bool') return flags.on(name);
  if (kind === 'int') return Number(flags.text(name));
  if (kind !== 'list') return flags.text(name);
  return combine ? combine(flags.list(name)) : flags.list(name);
}
