import { CommandError } from '../../base/command-error.ts';
import type { Context } from '../command/command.ts';

/**
 * Runs an action for each name and prints the name when it is done. Continues after a failure; all failures are
 * reported at the end, one per line, with exit code 1.
 */
export async function forEachName(
  context: Context,
  names: readonly string[],
  action: (name: string) => Promise<string | undefined>,
): Promise<void> {
  const failures: CommandError[] = [];
  for (const name of names) {
    try {
      context.out.write(`${(await action(name)) ?? name}\n`);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      failures.push(error);
    }
  }
  if (failures.length > 0) throw new CommandError(failures.map((error) => error.message).join('\n'));
}

/** @returns `a=1,b=2`, sorted. */
export function labelText(labels: Readonly<Record<string, string>>): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(',');
}
