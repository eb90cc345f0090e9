import type { SlotName } from '../../../base/engine-api/index.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, UpdateStatus_UpdateState as UpdateState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import {
  createdMs,
  isAlive,
  isJob,
  isOutdated,
  isReady,
  isUsable,
  isWanted,
  satisfiesPlacement,
  stateOf,
  versionOf,
} from '../model/tasks.ts';
import { slotName } from './claims.ts';
import { isUnreachable, mayFailOver } from './failover.ts';

/**
 * One place of a service with its tasks, past and current: a slot number of a replicated service, or a node of a global
 * one. Removed tasks and those of a job's earlier iterations do not count.
 */
export interface Slot {
  readonly key: string;
  readonly number: bigint;
  /** Oldest first. */
  readonly tasks: readonly Task[];
  /**
   * Tasks on unreachable nodes that have a replacement. They stay wanted until it has started, and continue if their
   * node is back before that.
   */
  readonly spared: ReadonlySet<Task>;
}

export function isGlobal(service: Service): boolean {
  const mode = service.spec?.mode.case;
  return mode === 'global' || mode === 'globalJob';
}

/** @returns whether a task belongs to the current iteration. Each update of a job starts a new one. */
export function isPresent(service: Service, task: Task): boolean {
  return !isJob(service) || task.jobIteration?.index === (service.jobStatus?.jobIteration?.index ?? 0n);
}

/** @returns a task's place in its service. */
export function slotKey(service: Service, task: Task): string {
  return isGlobal(service) ? task.nodeId : String(task.slot);
}

/** @returns a service's slots by key. */
export function slotsOf(tx: ReadTransaction, service: Service): Map<string, Slot> {
  const tasks = tx
    .tasksByService(service.id)
    .filter((task) => task.desiredState < TaskState.REMOVE && isPresent(service, task));
  const groups = Map.groupBy(tasks, (task) => slotKey(service, task));
  const slots = new Map<string, Slot>();
  for (const [key, group] of groups) {
    const tasks = group.sort(byAge);
    slots.set(key, { key, number: group[0]?.slot ?? 0n, tasks, spared: sparedOf(tx, service, tasks) });
  }
  return slots;
}

function sparedOf(tx: ReadTransaction, service: Service, tasks: readonly Task[]): ReadonlySet<Task> {
  const candidates = tasks.filter((task) => isWanted(task) && isAlive(task));
  if (candidates.length < 2) return new Set();
  const { unreachable = [], reachable = [] } = Object.groupBy(candidates, (task) =>
    isUnreachable(tx, task) ? 'unreachable' : 'reachable',
  );
  const isReplaced = (task: Task) => reachable.some((other) => canReplace(service, other, task));
  return new Set(unreachable.filter((task, index) => isReplaced(task) || index < unreachable.length - 1));
}

/**
 * @returns whether a task can replace another one. A task with an older spec cannot, because an update has left it behind. A task
 * with the service's current spec always can: after a rollback, that spec has a lower version.
 */
export function canReplace(service: Service, task: Task, other: Task): boolean {
  return versionOf(task) >= versionOf(other) || versionOf(task) === versionOf(service);
}

/** @returns the wanted tasks of a slot without the spared ones. */
export function wantedTasks({ tasks, spared }: Slot): Task[] {
  return tasks.filter((task) => isWanted(task) && !spared.has(task));
}

/** Sorts oldest first. Tasks of the same time are sorted by ID, so that the order is stable. */
export function byAge(a: Task, b: Task): number {
  return createdMs(a) - createdMs(b) || (a.id < b.id ? -1 : 1);
}

export const nameOfSlot = ({ serviceId, serviceAnnotations, slot }: Task): SlotName => ({
  Name: slotName({ service: serviceAnnotations?.name ?? '', slot }),
  ServiceID: serviceId,
  Slot: Number(slot),
});

/** @returns whether the task is on an unreachable node and may not be replaced, at least for now. */
export function isCutOff(tx: ReadTransaction, service: Service, task: Task): boolean {
  return isUnreachable(tx, task) && (isGlobal(service) || !mayFailOver(tx, service, task));
}

/**
 * @returns whether the task cannot stay on its node: the node is gone, down or drained, or no longer meets the
 * constraints.
 */
export function isMisplaced(tx: ReadTransaction, task: Task): boolean {
  if (task.nodeId === '') return false;
  const node = tx.get('node', task.nodeId);
  return !isUsable(node) || (stateOf(task) >= TaskState.ASSIGNED && !satisfiesPlacement(node, task.spec));
}

/**
 * @returns whether another task already takes the place of this one. It must have the current spec, unless this one is
 * outdated too. The task that has paused an update takes no place.
 */
export function hasSuccessor(tx: ReadTransaction, service: Service, slot: Slot, task: Task): boolean {
  const others = wantedTasks(slot).filter((other) => other.id !== task.id && isAlive(other) && !isMisplaced(tx, other));
  if (!isOutdated(tx, service, task)) return others.some((other) => !isOutdated(tx, service, other));
  const isPaused = service.updateStatus?.state === UpdateState.PAUSED;
  return others.some((other) => !isPaused || isReady(other) || isOutdated(tx, service, other));
}

/** @returns the slot's task of the current spec: a running one, or else the newest. */
export function currentTask(tx: ReadTransaction, service: Service, slot: Slot): Task | undefined {
  const current = wantedTasks(slot).filter((task) => isAlive(task) && !isOutdated(tx, service, task));
  return current.find((task) => stateOf(task) === TaskState.RUNNING) ?? current.at(-1);
}
