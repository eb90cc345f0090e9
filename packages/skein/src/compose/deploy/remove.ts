/** Removes stacks. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../base/command-error.ts';
import { dependsOnLabel } from '../../base/containers/compose-labels.ts';
import type { Network, Service, Task } from '../../base/engine-api/index.ts';
import { isTerminal, stateOf } from '../../base/engine-client/progress.ts';
import { together } from '../../base/engine-client/together.ts';
import { byName, labelled, nameOf } from '../stack-objects.ts';
import { remove, type Target } from './target.ts';

const pollMs = 500;
const defaultGraceMs = 10_000;
/** After its grace period, a task that has not ended is on a node that does not answer. */
const reportMs = 10_000;
/** The parts of a stack, in the order in which they can be removed. */
const kinds = ['service', 'secret', 'config', 'network'] as const;

type Part = Pick<Service, 'ID' | 'Spec'> & Network;

/** @returns errors for what could not be removed. */
export async function removeStack(target: Target): Promise<string[]> {
  const failures: string[] = [];
  let isEmpty = true;
  for (const kind of kinds) {
    const found: Part[] = await labelled(target.client, `/${kind}s`, target.stack);
    const waves = dependentsFirst(found.sort(byName));
    for (const wave of waves) {
      isEmpty &&= wave.length === 0;
      failures.push(...(await together(wave, (item) => tryToRemove(target, kind, item))).flat());
      if (wave === waves.at(-1)) continue;
      if (failures.length > 0) return [...failures, 'The rest of the stack stays, because services depend on it'];
      await untilStopped(
        target,
        wave.filter((item) => dependenciesOf(item).length > 0),
      );
    }
  }
  if (isEmpty) target.reporter.warn(`Nothing found in stack: ${target.stack}`);
  return failures;
}

/** @returns the error, if there is one. */
async function tryToRemove(target: Target, kind: (typeof kinds)[number], item: Part): Promise<string[]> {
  try {
    await remove(target, kind, nameOf(item), item.ID ?? item.Id ?? '');
    return [];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return [`Failed to remove ${kind} ${nameOf(item)}: ${error.message}`];
  }
}

const dependenciesOf = ({ Spec }: Part): string[] => Spec?.Labels?.[dependsOnLabel]?.split(',') ?? [];

/** @returns groups that can stop together. The labels of different deployments may form a cycle, which stops at once. */
export function dependentsFirst(parts: readonly Part[]): (readonly Part[])[] {
  const needed = new Set(parts.flatMap(dependenciesOf));
  const { later = [], now } = Object.groupBy(parts, (part) => (needed.has(nameOf(part)) ? 'later' : 'now'));
  return now && later.length > 0 ? [now, ...dependentsFirst(later)] : [parts];
}

async function untilStopped(target: Target, services: readonly Part[]): Promise<void> {
  const graces = services.map(({ Spec }) => Spec?.TaskTemplate?.ContainerSpec?.StopGracePeriod);
  const graceMs = Math.max(0, ...graces.map((grace) => (grace == null ? defaultGraceMs : Number(grace) / 1e6)));
  target.reporter.say(`Waiting for ${services.map(nameOf).join(', ')} to stop`);
  for (
    const deadline = performance.now() + graceMs + reportMs;
    ;
    await sleep(pollMs, undefined, { signal: target.signal })
  ) {
    const running = await runningTasks(target);
    const left = services.filter(({ ID }) => running.some(({ ServiceID }) => ServiceID === ID));
    if (left.length === 0) return;
    if (performance.now() < deadline) continue;
    return target.reporter.warn(`Going on, although ${left.map(nameOf).join(', ')} may still run`);
  }
}

async function runningTasks({ client, stack }: Target): Promise<Task[]> {
  const hasEnded = (state: string): boolean => isTerminal(state) || state === 'remove' || state === 'orphaned';
  return (await labelled(client, '/tasks', stack)).filter((task) => !hasEnded(stateOf(task)));
}

/** Waits until all tasks of a removed stack have ended. Like docker, it also waits for a node that is cut off. */
export async function tasksGone(target: Target): Promise<void> {
  let reportAt = performance.now() + defaultGraceMs + reportMs;
  for (let left = await runningTasks(target); left.length > 0; left = await runningTasks(target)) {
    if (performance.now() >= reportAt) {
      reportAt = Number.POSITIVE_INFINITY;
      const nodes = (await target.client.list('/nodes')).filter(({ ID }) => left.some(({ NodeID }) => NodeID === ID));
      const names = nodes.map(({ Description, Status }) => `${Description?.Hostname} (${Status?.State})`);
      target.reporter.warn(
        `Still waiting for tasks on ${names.join(', ') || 'a removed node'}. Ctrl-C ends the wait, but not the removal`,
      );
    }
    await sleep(pollMs, undefined, { signal: target.signal });
  }
}
