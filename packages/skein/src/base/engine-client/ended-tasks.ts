/** Tells whether a task's end is that of its slot. */
import type { Service, Task } from '../engine-api/index.ts';
import { isOfLatestRun, stateOf } from './progress.ts';

export const hasFailed = (task: Task): boolean => ['failed', 'rejected'].includes(stateOf(task));
export const slotOf = (service: Service, task: Task): string =>
  service.Spec?.Mode?.Global || service.Spec?.Mode?.GlobalJob ? (task.NodeID ?? '') : String(task.Slot ?? 0);

/** @returns the tasks without those of removed slots and of a job's earlier runs. */
export function presentTasks(service: Service, tasks: readonly Task[]): Task[] {
  return tasks.filter((task) => task.DesiredState !== 'remove' && isOfLatestRun(service, task));
}

/** @returns whether no task takes the place of one that has ended, because of its restart policy. */
export function isFinal(service: Service, task: Task, tasks: readonly Task[]): boolean {
  const goesOn = (other: Task): boolean =>
    ['ready', 'running', 'complete'].includes(other.DesiredState ?? '') ||
    (stateOf(other) === 'complete' && (other.CreatedAt ?? '') > (task.CreatedAt ?? ''));
  return !presentTasks(service, tasks).some(
    (other) => slotOf(service, other) === slotOf(service, task) && goesOn(other),
  );
}
