import { readEnvironmentFile } from '../../base/input/files.ts';
import type { Context } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';

/**
 * @returns the `NAME=value` entries of `--env-file` and of a variable flag. A name without a value takes it from the
 * CLI's environment.
 */
export function environmentOf(context: Context, flags: Flags, flag: string): string[] {
  const lines = flags.list('env-file').flatMap(readEnvironmentFile);
  return [...lines, ...flags.list(flag)].flatMap((word) => {
    if (word.includes('=')) return [word];
    const own = context.environment[word];
    return own === undefined ? [] : [`${word}=${own}`];
  });
}
