/** With `--compose`, a deployment only writes the services that need it. Those get its number, for `stack rollback`. */
import { asText, at, type JsonObject } from '../../base/json.ts';
import { inside } from '../../cli/commands/service/scalars.ts';
import type { Stack } from '../read/load.ts';
import { labelled } from '../stack-objects.ts';
import { deploymentLabel, deploymentOf, isJob, latestDeployment, modeOf, restartsTasks } from './changes.ts';
import { hasFailed, isFinal, presentTasks, runsForever, stateOf } from './failures.ts';
import { forceUpdate, type PlannedService } from './services.ts';
import type { Target } from './target.ts';

/** Sets the action of each planned service. */
export async function keepUnchanged({ context }: Target, stack: Stack, plan: readonly PlannedService[]): Promise<void> {
  const services = await labelled(context, '/services', stack.name);
  const tasks = services.length === 0 ? [] : await labelled(context, '/tasks', stack.name);
  const restarting = new Set(
    plan.filter(({ existing, changes }) => !existing || changes.some(restartsTasks)).map(({ key }) => key),
  );
  const needs = (one: string, other: string): boolean => stack.services[one]?.depends_on?.[other] !== undefined;
  for (const service of plan) {
    const { key, spec, existing, changes } = service;
    inside(spec, 'Labels')[deploymentLabel] = String(latestDeployment(services) + 1);
    if (existing === undefined) continue;
    const own = tasks.filter(({ ServiceID }) => ServiceID === existing.ID);
    if (isJob(spec) && !isJob(existing.Spec)) service.action = 'replace';
    else if (changes.length > 0 || deploymentOf(existing.Spec) === 0) continue;
    else if (isJob(spec)) {
      const hasNews = [...restarting].some((other) => needs(key, other) || needs(other, key));
      if (!hasNews && !lastRunFailed(existing, own)) service.action = 'keep';
    } else if (hasStopped(existing, own)) forceUpdate(service);
    else if (!isPaused(existing) && Object.keys(service.headers).length === 0) service.action = 'keep';
  }
}

const isPaused = (service: JsonObject): boolean => asText(at(service, 'UpdateStatus', 'State')).endsWith('paused');

/** A job that still runs, or will try again, is not disturbed. */
function lastRunFailed(job: JsonObject, tasks: readonly JsonObject[]): boolean {
  return presentTasks(job, tasks).some((task) => stateOf(task) !== 'complete' && isFinal(job, task, tasks));
}

/** @returns whether a task has failed or lost its node, and its restart policy allows no other. */
function hasStopped(service: JsonObject, tasks: readonly JsonObject[]): boolean {
  if (runsForever(service) && !at(service, 'Spec', 'TaskTemplate', 'RestartPolicy', 'MaxAttempts')) return false;
  // A global service has no successor for the task of a drained node.
  const isLost = (task: JsonObject): boolean => modeOf(service.Spec) !== 'Global' && stateOf(task) !== 'complete';
  return tasks.some(
    (task) => task.DesiredState === 'shutdown' && (hasFailed(task) || isLost(task)) && isFinal(service, task, tasks),
  );
}
