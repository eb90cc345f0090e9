/** The flags of `skein daemon`, from the list of keys. */
import { invalid } from '../../base/index.ts';
import { parseBoolean } from '../../base/input/words.ts';
import { checked } from './checked.ts';
import { type DockerKey, dockerKeys } from './docker-keys.ts';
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
  const others = dockerFlags().map(({ name, kind }) => `${shorts[name] ?? ''}--${name} ${kind}`);
  return [...lines, ...others].join('\n');
}

const shorts: Readonly<Record<string, string>> = { bridge: '-b, ', 'storage-driver': '-s, ' };

/** The flags of dockerd's other keys. They have no summary, so the help leaves them out. */
function dockerFlags(): { name: string; kind: string; key: DockerKey }[] {
  return Object.entries(dockerKeys).map(([name, key]) => {
    const takes = (value: unknown): boolean => key.state === 'harmless' && key.schema.safeParse(value).success;
    const kinds = { bool: takes(true) || takes(false), int: takes(1), list: takes([]), map: takes({}) };
    const kind = Object.entries(kinds).find(([, fits]) => fits)?.[0] ?? 'string';
    return { name: name.replace(/(-opt|^feature|^authorization-plugin)s$/, '$1'), kind, key };
  });
}

/** @throws SkeinError InvalidArgument with the reason if a flag asks for something else than Skein does. */
function checkDockerFlags(flags: GivenFlags): void {
  for (const { name, kind, key } of dockerFlags().filter((flag) => flags.changed(flag.name))) {
    if (key.state === 'rejected') throw invalid(`--${name} is not supported: ${key.note}`);
    const fail = (problem: string) => invalid(`invalid argument "${flags.text(name)}" for --${name}: ${problem}`);
    checked(key.schema, rawValue(kind === 'map' ? { combine: switchesOf } : {}, flags, name, kind), fail);
  }
}

/** Parses `cdi=true,buildkit`. */
function switchesOf(texts: readonly string[]): object {
  const pairs = texts.flatMap((text) => text.split(',')).map((word) => word.split('='));
  return Object.fromEntries(pairs.map(([name, value = 'true']) => [name, parseBoolean(value) ?? value]));
}

/** @returns the name of a key's flag without dashes, and the kind of its value. */
export function flagOf({ flag }: Key): { name: string; kind: string } {
  const [, name = '', kind = 'bool'] = /--([\w-]+)(?: (\w+))?$/.exec(flag) ?? [];
  return { name, kind };
}

/** @returns the values of all flags on the command line, by key. @throws SkeinError InvalidArgument. */
export function flagValues(flags: GivenFlags): Map<string, unknown> {
  checkDockerFlags(flags);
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

function rawValue({ combine }: Pick<Key, 'combine'>, flags: GivenFlags, name: string, kind: string): unknown {
  if (kind === 'bool') return flags.on(name);
  if (kind === 'int') return Number(flags.text(name));
  if (kind === 'string' || kind === 'bytes') return flags.text(name);
  return combine ? combine(flags.list(name)) : flags.list(name);
}
