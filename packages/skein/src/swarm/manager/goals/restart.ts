import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { RestartPolicy_RestartCondition as Condition, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { hasData } from '../data/data.ts';
import { isUnreachable } from '../data/failover.ts';
import { isStranded } from '../data/plugins.ts';
import {
  canReplace,
  hasSuccessor,
  isCutOff,
  isGlobal,
  isMisplaced,
  type Slot,
  slotsOf,
  wantedTasks,
} from '../data/slots.ts';
import { startsFirst } from '../data/update-defaults.ts';
import { type Cause, defineCause, Order } from '../model/replacement.ts';
import {
  hasFinished,
  hasSameSpec,
  isAlive,
  isDone,
  isDrained,
  isOutdated,
  isReady,
  isWanted,
  setDesiredState,
  stateOf,
} from '../model/tasks.ts';
import { releaseTime } from '../replacement/release.ts';
import type { Steps } from '../replacement/steps.ts';
import { restartsOf } from './attempts.ts';

/** The task has ended, or its node no longer fits. */
const restart = defineCause({ name: 'restart', rank: 70 });
/** The node may return before the successor has started, and the task then runs on. */
const failover = defineCause({ name: 'failover', rank: 70, order: Order.KEEP_TASK });
/** The node's availability is `drain`. An update that waits for the same image has to learn if that fails, so it ranks higher. */
const eviction = defineCause({ name: 'eviction', rank: 30, prepares: true, leaves: true });

/**
 * Replaces every wanted task that has ended or cannot stay on its node, or only stops it if the restart policy allows no more.
 * A task on an unreachable node is left alone until it may be replaced.
 */
export function restartTasks(tx: WriteTransaction, service: Service, now: number, steps: Steps): void {
  for (const slot of slotsOf(tx, service).values())
    for (const task of wantedTasks(slot)) {
      if (tx.isFull) return;
      if (isDone(task)) continue;
      const misplaced = isMisplaced(tx, task);
      if (isAlive(task) && !misplaced && !(isStranded(tx, task) && mayRestart(slot, task, now))) continue;
      if (!isAlive(task) && isHeldBack(tx, service, slot, task, now)) continue;
      if (isCutOff(tx, service, task)) continue;
      const cause = causeOf(tx, service, task);
      const present = slotsOf(tx, service).get(slot.key) ?? slot;
      const ends = (isGlobal(service) && misplaced) || !mayRestart(present, task, now);
      if (!ends && !hasSuccessor(tx, service, present, task)) steps.replace(task, cause);
      else if (cause !== failover) setDesiredState(tx, task.id, TaskState.SHUTDOWN);
    }
}

function causeOf(tx: ReadTransaction, service: Service, task: Task): Cause {
  if (isDrained(tx.get('node', task.nodeId)) && isAlive(task)) return eviction;
  return isUnreachable(tx, task) && !isOutdated(tx, service, task) ? failover : restart;
}

/**
 * Resolves slots that have both a task on a formerly unreachable node and its replacement. A replacement that has
 * started stays. One that has not is dropped when the old task's node is back.
 */
export function settleReplacements(tx: WriteTransaction, service: Service): void {
  for (const slot of slotsOf(tx, service).values()) {
    if (tx.isFull) return;
    const tasks = slot.tasks.filter((task) => isWanted(task) && (isAlive(task) || isDone(task)));
    if (tasks.length < 2) continue;
    const reachable = tasks.filter((task) => !isUnreachable(tx, task));
    // An update that only changes the placement replaces tasks that have no node yet.
    const isAlike = (a: Task, b: Task) =>
      hasSameSpec(a, b) && isOutdated(tx, service, a) === isOutdated(tx, service, b);
    for (const task of tasks.filter(isAlive)) {
      const alike = reachable.filter((other) => isAlike(task, other));
      const isSuperseded = reachable.includes(task)
        ? preferred(tx, service, alike) !== task
        : reachable.some((other) => hasStarted(other) && canReplace(service, other, task));
      if (isSuperseded) setDesiredState(tx, task.id, hasStarted(task) ? TaskState.SHUTDOWN : TaskState.REMOVE);
    }
  }
}

/** With `start-first`, a task that serves never gives way to one that only starts. @param tasks oldest first. */
function preferred(tx: ReadTransaction, service: Service, tasks: readonly Task[]): Task | undefined {
  const overlaps = startsFirst(tx, service, 'update') && !tasks.some((task) => hasData(tx, task));
  const serving = overlaps ? tasks.findLast(isReady) : undefined;
  return serving ?? tasks.findLast(hasStarted) ?? tasks[0];
}

function hasStarted(task: Task): boolean {
  return stateOf(task) >= TaskState.STARTING;
}

/** @returns whether the restart policy allows a replacement for a task that has ended or must leave its node. */
export function mayRestart(slot: Slot, task: Task, now: number): boolean {
  const policy = task.spec?.restart;
  const condition = policy?.condition ?? Condition.ANY;
  if (condition === Condition.NONE || hasFinished(task)) return false;
  if (isDone(task) || (condition === Condition.ON_FAILURE && stateOf(task) === TaskState.COMPLETE)) return false;
  const limit = policy?.maxAttempts ?? 0n;
  return limit === 0n || BigInt(restartsOf(slot.tasks, task, now)) < limit;
}

/**
 * @returns whether a task failed while it was held back, for example because its image is missing. Its own delay must
 * pass before the next one is created, or failures would follow each other without a pause.
 */
function isHeldBack(tx: ReadTransaction, service: Service, slot: Slot, task: Task, now: number): boolean {
  return task.desiredState === TaskState.READY && releaseTime(tx, service, slot, task, now) > now;
}
