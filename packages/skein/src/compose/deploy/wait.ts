import { CommandError } from '../../base/command-error.ts';
import type { Context } from '../../cli/command/command.ts';
import { waitForService } from '../../cli/commands/service/progress.ts';
import type { Failures } from './failures.ts';

/** Waits for one service after the other, as docker does. @throws CommandError that names those that failed. */
export async function waitForAll(
  context: Context,
  services: readonly string[],
  failures: Failures,
  quiet: boolean,
): Promise<void> {
  const errors: string[] = [];
  for (const service of services) {
    try {
      await waitForService(context, service, quiet, failures.observe);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      errors.push(`${service}: ${error.message}`);
    }
  }
  if (errors.length > 0) throw new CommandError(errors.join('\n'));
}
