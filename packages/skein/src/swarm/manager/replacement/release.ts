/** Ends the phase STOP: lets the successors start that were held back. */
import { durationMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isGivenUp } from '../data/failover.ts';
import { type Slot, slotsOf, wantedTasks } from '../data/slots.ts';
import {
  createdMs,
  isStopping,
  isUsable,
  setDesiredState,
  startedState,
  stopTimeoutMs,
  versionOf,
} from '../model/tasks.ts';

/** swarmkit api/defaults: Service.Task.Restart. */
const defaultDelayMs = 5_000;
/** A task that was created later than this from now is older than it seems: the clock was set back, or is another leader's. */
const clockToleranceMs = 1_000;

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
      if (due <= now) setDesiredState(tx, task.id, startedState(task));
      else next = Math.min(next ?? due, due);
    }
  return next;
}

/**
 * @returns when a held-back task may start. The delay only applies to restarts, not to updates or to tasks that left an
 * unusable node.
 */
export function releaseTime(tx: ReadTransaction, service: Service, slot: Slot, task: Task, now: number): number {
  const before = slot.tasks.filter((other) => other.id !== task.id && createdMs(other) <= createdMs(task));
  const previous = before.at(-1);
  const isRestart =
    previous !== undefined &&
    !previous.replacement?.cause?.leaves &&
    versionOf(previous) === versionOf(task) &&
    (previous.nodeId === '' || isUsable(tx.get('node', previous.nodeId)));
  const delay = task.spec?.restart?.delay;
  const delayMs = isRestart ? (delay ? durationMs(delay) : defaultDelayMs) : 0;
  const due = createdMs(task) > now + clockToleranceMs ? now : createdMs(task) + delayMs;
  const stopping = slot.tasks.filter(
    (other) => other.id !== task.id && isStopping(other) && !isGivenUp(tx, service, other),
  );
  if (stopping.length === 0) return due;
  const patience = createdMs(task) + Math.max(...stopping.map(stopTimeoutMs));
  return now < patience ? Math.max(due, patience) : due;
}
