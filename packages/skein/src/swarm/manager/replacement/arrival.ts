/** Judges whether a slot's task has come up on another node. */
import type { SlotName } from '../../../base/engine-api/index.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { createdMs, isAlive, isDone, isReady, isWanted, stateOf } from '../model/tasks.ts';

/** A task may first have to pull its image. In milliseconds. */
export const startMs = 15 * 60_000;
const pendingMs = 60_000;
const maximumFailures = 3;

/** Why a drain cannot go on yet. */
export interface Wait {
  /** The time of waiting counts from when this has changed. */
  readonly subject: string;
  readonly message: string;
  /** The drain fails with that message after this long. */
  readonly patienceMs: number;
}

/** @param sinceMs earlier failures do not count. @returns undefined if the slot runs elsewhere, or needs no task. */
export function arrivalOf(tx: ReadTransaction, slot: SlotName, nodeId: string, sinceMs: number): Wait | undefined {
  const own = tx
    .tasksByService(slot.ServiceID)
    .filter((task) => Number(task.slot) === slot.Slot && task.desiredState < TaskState.REMOVE);
  const elsewhere = own.filter((task) => task.nodeId !== nodeId);
  const next = elsewhere.find((task) => isWanted(task) && isAlive(task));
  if (own.length === 0 || own.some(isDone) || (next && isReady(next))) return undefined;
  const wait = (why: string, patienceMs: number): Wait => ({
    subject: slot.Name,
    message: `${slot.Name} does not run on another node: ${why}`,
    patienceMs,
  });
  if (next?.status?.container?.isLate) return wait(next.status.err, 0);
  const failed = elsewhere.filter((task) => hasFailed(task) && createdMs(task) >= sinceMs);
  if (failed.length >= maximumFailures) return wait(failed.at(-1)?.status?.err || 'its tasks fail', 0);
  const obstacle = next && stateOf(next) === TaskState.PENDING && next.status?.err;
  return obstacle ? wait(obstacle, pendingMs) : wait('its task has not started yet', startMs);
}

const hasFailed = (task: Task): boolean => [TaskState.FAILED, TaskState.REJECTED].includes(stateOf(task));
