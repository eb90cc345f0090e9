/** Removes stacks. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../base/command-error.ts';
import type { Network, Service } from '../../base/engine-api/index.ts';
import { isTerminal, stateOf } from '../../base/engine-client/progress.ts';
import { byName, labelled, nameOf } from '../stack-objects.ts';
import { remove, type Target } from './target.ts';

const pollMs = 500;
/** The parts of a stack, in the order in which they can be removed. */
const kinds = ['service', 'secret', 'config', 'network'] as const;

/** @returns errors for what could not be removed. */
export async function removeStack(target: Target): Promise<string[]> {
  const failures: string[] = [];
  let isEmpty = true;
  for (const kind of kinds) {
    const found: (Pick<Service, 'ID'> & Network)[] = await labelled(target.client, `/${kind}s`, target.stack);
    for (const item of found.sort(byName)) {
      isEmpty = false;
      try {
        await remove(target, kind, nameOf(item), item.ID ?? item.Id ?? '');
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        failures.push(`Failed to remove ${kind} ${nameOf(item)}: ${error.message}`);
      }
    }
  }
  if (isEmpty) target.reporter.warn(`Nothing found in stack: ${target.stack}`);
  return failures;
}

/** Waits until all tasks of a removed stack have ended. */
export async function tasksGone({ client, stack, signal }: Target): Promise<void> {
  const hasEnded = (state: string): boolean => isTerminal(state) || state === 'remove' || state === 'orphaned';
  while (!(await labelled(client, '/tasks', stack)).map(stateOf).every(hasEnded))
    await sleep(pollMs, undefined, { signal });
}
