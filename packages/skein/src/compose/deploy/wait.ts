import { CommandError } from '../../base/command-error.ts';
import type { Failures } from './failures.ts';
import type { Target } from './target.ts';

/** Waits for one service after the other, as docker does. @throws CommandError that names those that failed. */
export async function waitForAll({ reporter }: Target, services: readonly string[], failures: Failures): Promise<void> {
  const errors: string[] = [];
  for (const service of services) {
    try {
      await reporter.follow(service, failures.observe);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      errors.push(`${service}: ${error.message}`);
    }
  }
  if (errors.length > 0) throw new CommandError(errors.join('\n'));
}
