/** The common part of all `prune` commands. */

import { CommandError } from '../../base/command-error.ts';
import type { Pruned } from '../../base/engine-api/index.ts';
import { type Command, type Context, command } from '../command/command.ts';
import { humanSize } from '../output/index.ts';
import { confirm } from './confirm.ts';

interface Pruning {
  readonly summary: string;
  /** An example for `--filter`. */
  readonly filter: string;
  /** Description of `--all`, if the command has that flag. */
  readonly all?: string;
  /** Describes the objects to be removed, as the end of a sentence. */
  readonly what: (all: boolean) => string;
  /** Removes the objects and prints them. @returns the daemon's answer. */
  readonly remove: (context: Context, filters: readonly string[], all: boolean) => Promise<Pruned>;
}

export function pruneCommand({ summary, filter, all, what, remove }: Pruning): Command {
  return command(
    'prune [OPTIONS]',
    summary,
    `
    ${all === undefined ? '' : `-a, --all        ${all}`}
    --filter filter  Provide filter values (e.g. "${filter}")
    -f, --force      Do not prompt for confirmation
    `,
    async (context, flags) => {
      const isAll = all !== undefined && flags.on('all');
      if (!flags.on('force') && !(await confirm(context, `WARNING! This will remove ${what(isAll)}.`))) return;
      finishPrune(context, [await remove(context, flags.list('filter'), isAll)]);
    },
  );
}

/** Prints the reclaimed space, if the objects take any. @throws CommandError that names what could not be removed. */
export function finishPrune({ out }: Context, answers: readonly Pruned[]): void {
  const sizes = answers.flatMap((answer) => answer.SpaceReclaimed ?? []).map(Number);
  if (sizes.length > 0) out.write(`Total reclaimed space: ${humanSize(sizes.reduce((sum, size) => sum + size))}\n`);
  const failures = answers.flatMap((answer) => answer.Failures ?? []);
  if (failures.length > 0) throw new CommandError(failures.join('\n'));
}

/** @param kind `Volumes`. */
export function printDeleted({ out }: Context, kind: string, lines: readonly string[]): void {
  if (lines.length > 0) out.write(`Deleted ${kind}:\n${lines.join('\n')}\n\n`);
}
