/** Tells from its tasks how far a service has come. */

import { mayFinish } from '../containers/compose-labels.ts';
import { setbackInWords, waitsInWords } from '../containers/older-words.ts';
import { stepKinds, type Wait, waitAmong } from '../containers/task-waits.ts';
import type { Service, SwarmNode, Task } from '../engine-api/index.ts';

/** The states of a running task in order (swarmkit TaskState). A task in any other state has ended. */
export const taskStates = [
  'new',
  'allocated',
  'pending',
  'assigned',
  'accepted',
  'preparing',
  'ready',
  'starting',
  'running',
  'complete',
  'shutdown',
  'failed',
  'rejected',
] as const;

const firstTerminalState = taskStates.indexOf('complete');

/** @returns the position of a state, starting at 1; 0 for an unknown state. */
export function stateNumber(state: string): number {
  return taskStates.indexOf(state as (typeof taskStates)[number]) + 1;
}

/** @returns whether a task in this state has ended for good. */
export function isTerminal(state: string): boolean {
  return stateNumber(state) > firstTerminalState;
}

/** A line of progress: the state of the task in a slot or on a node. */
export interface TaskProgress {
  readonly label: string;
  readonly state: string;
  readonly error: string;
}

/** The progress of a service. */
export interface ServiceProgress {
  readonly kind: 'service' | 'job';
  /** Tasks in the desired state: running, or complete for a job. */
  readonly running: number;
  /** Undefined until the manager has created tasks. */
  readonly wanted: number | undefined;
  /** For a replicated job: the number of active tasks, and their maximum. */
  readonly active?: { readonly tasks: number; readonly most: number };
  readonly tasks: readonly TaskProgress[];
}

/** @returns whether the restart policy replaces a task that exits with code 0. */
export const runsForever = ({ Spec, JobStatus }: Service): boolean =>
  !JobStatus && (Spec?.TaskTemplate?.RestartPolicy?.Condition ?? 'any') === 'any';

/**
 * @param service as the daemon describes it.
 * @param tasks those of the newest spec.
 * @param nodes host names of the nodes that are up, by ID; tasks on other nodes do not count.
 */
export function readProgress(
  service: Service,
  tasks: readonly Task[],
  nodes: ReadonlyMap<string, string>,
): ServiceProgress {
  if (service.JobStatus) return jobProgress(service, tasks);
  const replicas = service.Spec?.Mode?.Replicated?.Replicas ?? undefined;
  const chosen = newestBy(tasks, nodes, (task) =>
    replicas === undefined ? (task.NodeID ?? '') : String(task.Slot ?? 0),
  );
  // A task that has done its work has no successor, which would be the chosen one.
  const ended = mayFinish(service.Spec?.Labels) || !runsForever(service) ? 'complete' : undefined;
  const running = [...chosen.values()].filter((task) =>
    isTerminal(desired(task)) ? stateOf(task) === ended : isReady(task),
  ).length;
  if (replicas === undefined) {
    const wanted = tasks.length === 0 ? undefined : chosen.size;
    return { kind: 'service', running, wanted, tasks: lines(chosen, (key) => nodes.get(key) ?? key) };
  }
  const wanted = Number(replicas);
  const slots = [...chosen.keys()].sort((left, right) => Number(left) - Number(right));
  return {
    kind: 'service',
    running,
    wanted,
    tasks: lines(chosen, (key) => `${slots.indexOf(key) + 1}/${wanted}`),
  };
}

export function waitsOf({ Status }: Task): Wait[] {
  const typed = Status?.Waits?.map(({ Kind, Detail, Service, Refusals }) => ({
    kind: Kind,
    detail: Detail ?? '',
    service: Service,
    refusals:
      Refusals?.map((each) => ({
        filter: each.Filter,
        count: each.Count,
        subject: each.Subject,
        detail: each.Detail,
      })) ?? [],
  }));
  return (typed as Wait[] | undefined) ?? waitsInWords(Status?.Err ?? '', Status?.Message ?? '');
}

/** @returns why the task's node takes long for a step. */
export const stepOf = (task: Task) => waitAmong(waitsOf(task), ...stepKinds);

/** @returns what has ended the service's update. */
export function setbackOf({ UpdateStatus }: Service): ReturnType<typeof setbackInWords> {
  const { RollbackCause, LackedSuccessor, Message } = UpdateStatus ?? {};
  if (!RollbackCause && !LackedSuccessor) return setbackInWords(Message ?? '');
  return { rollbackCause: RollbackCause ?? '', lackedSuccessor: LackedSuccessor ?? false };
}

/** @param tasks of any spec. @returns what an update waits for before it stops the next task. */
export const awaitedBy = (tasks: readonly Task[]): string | undefined =>
  tasks.flatMap((task) => (desired(task) === 'running' && waitAmong(waitsOf(task), 'successor')?.detail) || [])[0];

const desired = (task: Task) => task.DesiredState ?? '';
export const stateOf = (task: Task): string => task.Status?.State ?? '';

/** @returns whether a task runs, but has not listened in time. */
export const isLate = (task: Task): boolean =>
  stateOf(task) === 'running' && waitAmong(waitsOf(task), 'late') !== undefined;

/** A service's first task runs at once. Its message says for a while that it does not listen yet. */
export const isReady = (task: Task): boolean =>
  stateOf(task) === 'running' && !isLate(task) && stepOf(task) === undefined;

/** @returns false for the tasks of a job's earlier runs. */
export const isOfLatestRun = (service: Service, task: Task): boolean =>
  (task.JobIteration?.Index ?? 0) === (service.JobStatus?.JobIteration?.Index ?? 0);

/** @returns the host names of all nodes that are not down, by ID. */
export function activeNodes(nodes: readonly SwarmNode[]): ReadonlyMap<string, string> {
  const active = nodes.filter((node) => node.Status?.State !== 'down');
  return new Map(active.map((node) => [node.ID ?? '', node.Description?.Hostname ?? '']));
}

/**
 * If a slot or node has several tasks, the one with the lowest desired state counts, then the one with the lowest
 * state.
 */
function newestBy(
  tasks: readonly Task[],
  nodes: ReadonlyMap<string, string>,
  keyOf: (task: Task) => string,
): Map<string, Task> {
  const chosen = new Map<string, Task>();
  const rank = (task: Task) => stateNumber(desired(task)) * taskStates.length + stateNumber(stateOf(task));
  for (const task of tasks) {
    if (stateNumber(desired(task)) === 0 || stateNumber(stateOf(task)) === 0) continue;
    const node = task.NodeID;
    if (node && !nodes.has(node)) continue;
    const other = chosen.get(keyOf(task));
    if (!other || rank(task) < rank(other)) chosen.set(keyOf(task), task);
  }
  return chosen;
}

function lines(chosen: ReadonlyMap<string, Task>, label: (key: string) => string): TaskProgress[] {
  const inOrder = [...chosen].sort(([left], [right]) => left.localeCompare(right, 'en', { numeric: true }));
  return inOrder.map(([key, task]) => ({
    label: label(key),
    state: stateOf(task) === 'running' && !isReady(task) ? 'starting' : stateOf(task),
    error: task.Status?.Err ?? '',
  }));
}

/** Only the tasks of a job's current iteration count (docker/cli service/progress). */
function jobProgress(service: Service, tasks: readonly Task[]): ServiceProgress {
  const job = service.Spec?.Mode?.ReplicatedJob;
  const present = tasks.filter((task) => isOfLatestRun(service, task));
  const chosen = new Map<string, Task>();
  for (const task of present) {
    const key = job ? String(task.Slot ?? 0) : (task.NodeID ?? '');
    const other = chosen.get(key);
    if (!other || stateNumber(stateOf(task)) < stateNumber(stateOf(other))) chosen.set(key, task);
  }
  const states = [...chosen.values()].map(stateOf);
  const running = states.filter((each) => each === 'complete').length;
  if (!job) {
    const wanted = chosen.size === 0 ? undefined : chosen.size;
    return { kind: 'job', running, wanted, tasks: lines(chosen, (key) => key) };
  }
  const wanted = Number(job.TotalCompletions ?? 0);
  const active = {
    tasks: states.filter((each) => !isTerminal(each) && each !== 'complete').length,
    most: Math.min(wanted - running, Number(job.MaxConcurrent ?? 0)),
  };
  return { kind: 'job', running, wanted, active, tasks: lines(chosen, (key) => `${Number(key) + 1}/${wanted}`) };
}
