/** A Compose project's deployment only writes the services that need it. Those get its number, for a rollback. */

import {
  containerNamesLabel,
  continuesLabel,
  dependsOnLabel,
  deploymentLabel,
  mayFinish,
  mayFinishLabel,
  ranAgainLabel,
  servesEarlyLabel,
} from '../../base/containers/compose-labels.ts';
import type { Service, ServiceSpec, Task } from '../../base/engine-api/index.ts';
import { hasFailed, isFinal, presentTasks } from '../../base/engine-client/ended-tasks.ts';
import { isTerminal, runsForever, setbackOf, stateOf } from '../../base/engine-client/progress.ts';
import { hasSchedule } from '../../base/engine-client/schedule.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { serviceName } from '../convert/scope.ts';
import type { Stack } from '../read/load.ts';
import { labelled } from '../stack-objects.ts';
import { deploymentOf, isJob, isPaused, latestDeployment, modeOf, ofLatestNumber, restartsTasks } from './changes.ts';
import { isWrittenForSwarm } from './kind.ts';
import { forceUpdate, type PlannedService } from './services.ts';
import type { Target } from './target.ts';

/** Sets the action of each planned service. */
export async function keepUnchanged({ client }: Target, stack: Stack, plan: readonly PlannedService[]): Promise<void> {
  const services = await labelled(client, '/services', stack.name);
  const tasks = services.length === 0 ? [] : await labelled(client, '/tasks', stack.name);
  const restarting = new Set(
    plan.filter(({ existing, changes }) => !existing || changes.some(restartsTasks)).map(({ key }) => key),
  );
  const followers = followersOf(stack, restarting);
  const needs = (one: string, other: string): boolean => stack.services[one]?.depends_on?.[other] !== undefined;
  for (const service of plan) {
    const { key, spec, existing, changes } = service;
    spec.Labels = { ...spec.Labels, [deploymentLabel]: String(latestDeployment(services) + 1) };
    spec.Labels[containerNamesLabel] = `${stack.name}-${key}`;
    const others = Object.keys(stack.services[key]?.depends_on ?? {}).map((other) => serviceName(stack.name, other));
    if (others.length > 0) spec.Labels[dependsOnLabel] = others.join();
    if (Object.values(stack.services).some(({ depends_on }) => depends_on?.[key]?.condition === 'service_started'))
      spec.Labels[servesEarlyLabel] = 'true';
    if (mayRunOnce(service, stack)) spec.Labels[mayFinishLabel] = 'true';
    if (existing === undefined) continue;
    const own = tasks.filter(({ ServiceID }) => ServiceID === existing.ID);
    if (isJob(spec) && !isJob(existing.Spec)) service.action = 'replace';
    else if (hasFinished(existing, own) && !restarting.has(key)) runAgain(service);
    else if (followers.has(key) && !isJob(spec)) forceUpdate(service);
    // Each update of a job runs it. It gets the labels with its next run.
    else if (changes.length > 0 || deploymentOf(existing.Spec) === 0) continue;
    else if (hasSchedule(spec)) service.action = Object.keys(service.headers).length === 0 ? 'keep' : 'update';
    else if (isJob(spec)) {
      const hasNews = [...restarting].some((other) => needs(key, other) || needs(other, key));
      if (!hasNews && !lastRunFailed(existing, own)) service.action = 'keep';
    } else if (hasStopped(existing, own)) forceUpdate(service);
    else if (!isPaused(existing) && Object.keys(service.headers).length === 0) service.action = 'keep';
    // A new login or another attempt keeps the deployment's number, and so the target of a rollback.
    else
      for (const label of [deploymentLabel, continuesLabel]) {
        const value = existing.Spec?.Labels?.[label];
        if (value !== undefined) spec.Labels[label] = value;
      }
  }
  markRetry(services, plan);
}

/** A deployment that only goes on where a failed one has stopped is one step with it. */
function markRetry(services: readonly Service[], plan: readonly PlannedService[]): void {
  const earlier = ofLatestNumber(services);
  const written = plan.filter(
    ({ action, spec }) => action !== 'keep' && deploymentOf(spec) > latestDeployment(services),
  );
  const again = earlier.filter((service) => written.some(({ existing }) => existing?.ID === service.ID));
  const hasFailed = (service: Service): boolean => isPaused(service) || setbackOf(service).rollbackCause !== '';
  if (!again.some(hasFailed) || !again.every((service) => hasFailed(service) || isJob(service.Spec))) return;
  const first = String(Math.min(...earlier.map(({ Spec }) => deploymentOf(Spec))));
  for (const { spec } of written) spec.Labels = { ...spec.Labels, [continuesLabel]: first };
}

/** @returns the other services that restart with these, because their `depends_on` has `restart: true`. */
function followersOf({ services }: Stack, restarting: ReadonlySet<string>): Set<string> {
  const all = new Set(restarting);
  // The loop also visits those that it adds.
  for (const other of all)
    for (const [key, { depends_on }] of Object.entries(services)) if (depends_on?.[other]?.restart) all.add(key);
  return all.difference(restarting);
}

/** The author of a swarm's service counts on its default, which restarts a worker that exits with 0. */
function mayRunOnce({ key, spec, existing }: PlannedService, { services }: Stack): boolean {
  if (isJob(spec)) return false;
  const policy = spec.TaskTemplate?.RestartPolicy;
  if (policy) return (policy.Condition || 'any') !== 'any';
  const keepsLabel = !existing?.Spec?.TaskTemplate?.RestartPolicy && mayFinish(existing?.Spec?.Labels);
  return keepsLabel || !(isWrittenForSwarm(services[key] ?? {}) || hasClients(spec));
}

/** Such a program is a server. If it exits with 0, it has probably put itself into the background. */
const hasClients = ({ EndpointSpec, Labels }: ServiceSpec): boolean =>
  !!EndpointSpec?.Ports?.length || Labels?.[skeinLabels.https.key] !== undefined;

/** @returns whether all tasks have ended, and one has done its work. */
function hasFinished(service: Service, tasks: readonly Task[]): boolean {
  if (!mayFinish(service.Spec?.Labels)) return false;
  const present = presentTasks(service, tasks);
  return (
    present.some((task) => stateOf(task) === 'complete') &&
    present.every((task) => isTerminal(stateOf(task)) && task.DesiredState === 'shutdown')
  );
}

/** As each `docker compose up` does. Without a change, it is no deployment that a rollback would undo. */
function runAgain(service: PlannedService): void {
  const { spec, existing, changes } = service;
  forceUpdate(service);
  if (changes.length > 0) return;
  spec.Labels = { ...spec.Labels, [deploymentLabel]: String(deploymentOf(existing?.Spec)), [ranAgainLabel]: 'true' };
}

/** A job that still runs, or will try again, is not disturbed. */
function lastRunFailed(job: Service, tasks: readonly Task[]): boolean {
  return presentTasks(job, tasks).some((task) => stateOf(task) !== 'complete' && isFinal(job, task, tasks));
}

/** @returns whether a task has failed or lost its node, and its restart policy allows no other. */
function hasStopped(service: Service, tasks: readonly Task[]): boolean {
  if (runsForever(service) && !service.Spec?.TaskTemplate?.RestartPolicy?.MaxAttempts) return false;
  // A global service has no successor for the task of a drained node.
  const isLost = (task: Task): boolean => modeOf(service.Spec) !== 'Global' && stateOf(task) !== 'complete';
  return tasks.some(
    (task) => task.DesiredState === 'shutdown' && (hasFailed(task) || isLost(task)) && isFinal(service, task, tasks),
  );
}
