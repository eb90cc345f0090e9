import { durationMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  RestartPolicy_RestartCondition as Condition,
  TaskState,
  UpdateStatus_UpdateState as UpdateState,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { hasData } from '../data/data.ts';
import { isGivenUp, isUnreachable, mayFailOver } from '../data/failover.ts';
import { isStranded } from '../data/plugins.ts';
import { canReplace, isGlobal, type Slot, slotsOf, wantedTasks } from '../data/slots.ts';
import { startsFirst } from '../data/update-defaults.ts';
import {
  createdMs,
  hasFinished,
  hasSameSpec,
  isAlive,
  isDone,
  isOutdated,
  isReady,
  isStopping,
  isUnfinished,
  isUsable,
  isWanted,
  releaseTask,
  satisfiesPlacement,
  setDesiredState,
  stateOf,
  templateOf,
} from '../model/tasks.ts';
import { createTask } from '../replacement/expected-ports.ts';
import type { HeldTasks } from '../replacement/held-tasks.ts';
import { restartsOf } from './attempts.ts';

/** swarmkit api/defaults: Service.Task.Restart. */
const defaultDelayMs = 5_000;
/**
 * How long a replacement waits for the old task to stop (swarmkit manager/orchestrator/restart: defaultOldTaskTimeout).
 */
const oldTaskTimeoutMs = 60_000;
/** Time for draining connections, SIGKILL and reporting, on top of a task's grace period. */
const stopOverheadMs = 15_000;
/** A task that was created later than this from now is older than it seems: the clock was set back, or is another leader's. */
const clockToleranceMs = 1_000;

/**
 * Shuts down every wanted task that has ended or cannot stay on its node, and creates a replacement if the restart
 * policy allows it. The replacement is held back at first. A task on an unreachable node is left alone until it may be
 * replaced, and stays wanted until its replacement has started. A task on a drained node waits for its successor's image.
 */
export function restartTasks(tx: WriteTransaction, service: Service, now: number, held: HeldTasks): void {
  for (const slot of slotsOf(tx, service).values())
    for (const task of wantedTasks(slot)) {
      if (tx.isFull) return;
      if (isDone(task)) continue;
      const misplaced = isMisplaced(tx, task);
      if (isAlive(task) && !misplaced && !(isStranded(tx, task) && mayRestart(slot, task, now))) continue;
      if (!isAlive(task) && isHeldBack(tx, service, slot, task, now)) continue;
      if (isCutOff(tx, service, task)) continue;
      const isDrained = tx.get('node', task.nodeId)?.spec?.availability === NodeSpec_Availability.DRAIN;
      const moves =
        isDrained && !isGlobal(service) && mayRestart(slot, task, now) && !hasSuccessor(tx, service, slot, task);
      const readiness = moves ? held.beforeDrain(task) : undefined;
      if (readiness && readiness.is !== 'ready') continue;
      if (!isUnreachable(tx, task) || isOutdated(tx, service, task)) setDesiredState(tx, task.id, TaskState.SHUTDOWN);
      if (isGlobal(service) && misplaced) continue;
      const present = slotsOf(tx, service).get(slot.key) ?? slot;
      if (hasSuccessor(tx, service, present, task) || !mayRestart(present, task, now)) continue;
      createTask(tx, {
        // Only the update gives a slot a spec that may not work. A drain has fetched the new image.
        service: templateOf(service, task, !readiness && isUnfinished(service)),
        slot: slot.number,
        nodeId: slot.nodeId,
        start: 'held',
        preparedNode: readiness?.nodeId ?? (misplaced ? held.spareOf(task) : undefined),
        now,
      });
    }
}

/** @returns whether the task is on an unreachable node and may not be replaced, at least for now. */
export function isCutOff(tx: ReadTransaction, service: Service, task: Task): boolean {
  return isUnreachable(tx, task) && (isGlobal(service) || !mayFailOver(tx, service, task));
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
      const isSuperseded = reachable.includes(task)
        ? preferred(
            tx,
            service,
            reachable.filter((other) => isAlike(task, other)),
          ) !== task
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

/**
 * @returns whether the task cannot stay on its node: the node is gone, down or drained, or no longer meets the
 * constraints.
 */
function isMisplaced(tx: ReadTransaction, task: Task): boolean {
  if (task.nodeId === '') return false;
  const node = tx.get('node', task.nodeId);
  return !isUsable(node) || (stateOf(task) >= TaskState.ASSIGNED && !satisfiesPlacement(node, task.spec));
}

/**
 * @returns whether another task already takes the place of this one. It must have the current spec, unless this one is
 * outdated too. The task that has paused an update takes no place.
 */
function hasSuccessor(tx: ReadTransaction, service: Service, slot: Slot, task: Task): boolean {
  const others = wantedTasks(slot).filter((other) => other.id !== task.id && isAlive(other) && !isMisplaced(tx, other));
  if (!isOutdated(tx, service, task)) return others.some((other) => !isOutdated(tx, service, other));
  const isPaused = service.updateStatus?.state === UpdateState.PAUSED && isUnfinished(service);
  return others.some((other) => !isPaused || isReady(other) || isOutdated(tx, service, other));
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

/**
 * Releases held-back tasks when the restart delay is over and the old task has stopped.
 * @returns when the next one is due.
 */
export function releaseTasks(tx: WriteTransaction, service: Service, now: number): number | undefined {
  let next: number | undefined;
  for (const slot of slotsOf(tx, service).values())
    for (const task of wantedTasks(slot)) {
      if (tx.isFull) return now;
      if (task.desiredState !== TaskState.READY) continue;
      const due = releaseTime(tx, service, slot, task, now);
      if (due <= now) releaseTask(tx, task.id);
      else next = Math.min(next ?? due, due);
    }
  return next;
}

/**
 * @returns when a held-back task may start. The delay only applies to restarts, not to updates or to tasks that left an
 * unusable node.
 */
function releaseTime(tx: ReadTransaction, service: Service, slot: Slot, task: Task, now: number): number {
  const before = slot.tasks.filter((other) => other.id !== task.id && createdMs(other) <= createdMs(task));
  const previous = before.at(-1);
  const isRestart =
    previous !== undefined &&
    !service.displacedTasks.includes(previous.id) &&
    (previous.specVersion?.index ?? 0n) === (task.specVersion?.index ?? 0n) &&
    (previous.nodeId === '' || isUsable(tx.get('node', previous.nodeId)));
  const delay = task.spec?.restart?.delay;
  const delayMs = isRestart ? (delay ? durationMs(delay) : defaultDelayMs) : 0;
  const due = createdMs(task) > now + clockToleranceMs ? now : createdMs(task) + delayMs;
  const stopping = slot.tasks.filter(
    (other) => other.id !== task.id && isStopping(other) && !isGivenUp(tx, service, other),
  );
  if (stopping.length === 0) return due;
  const patience = createdMs(task) + Math.max(oldTaskTimeoutMs, ...stopping.map(stopTimeoutMs));
  return now < patience ? Math.max(due, patience) : due;
}

/** @returns how long a task may take to stop. */
export function stopTimeoutMs({ spec }: Task): number {
  const grace = spec?.runtime.case === 'container' ? spec.runtime.value.stopGracePeriod : undefined;
  return grace ? durationMs(grace) + stopOverheadMs : 0;
}
