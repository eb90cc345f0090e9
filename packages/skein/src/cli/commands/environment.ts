import type { Context } from '../command/command.ts';
import { CommandError } from '../command/errors.ts';
import type { Flags } from '../command/flags.ts';
import { readTextFile } from './text-file.ts';

/**
 * @returns the `NAME=value` entries of `--env-file` and of a variable flag. A name without a value takes it from the
 * CLI's environment.
 */
export function environmentOf(context: Context, flags: Flags, flag: string): string[] {
  const lines = flags.list('env-file').flatMap((path) => readEnvironmentFile(context, path));
  return [...lines, ...flags.list(flag)].flatMap((word) => {
    if (word.includes('=')) return [word];
    const own = context.environment[word];
    return own === undefined ? [] : [`${word}=${own}`];
  });
}

/** @returns the entries of an environment file, without comments: `NAME=value` or just a name. */
export function readEnvironmentFile(context: Context, path: string): string[] {
  return readTextFile(context, path)
    .split('\n')
    .map((line) => line.trimStart())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      const name = line.split('=', 1)[0] ?? '';
      if (name === '' || /\s/.test(name))
        throw new CommandError(`invalid env file (${path}): variable '${name}' contains whitespaces`);
      return line;
    });
}
