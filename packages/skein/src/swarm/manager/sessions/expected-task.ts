/** Decides whether connections to a service should wait for a task. */

import { waitAmong } from '../../../base/containers/task-waits.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { waitsOf } from '../../../base/swarmkit/waits.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { createdMs, isAlive, isDown, isStopping, isWanted, stateOf } from '../model/tasks.ts';

/** A slot is in a crash loop after this many false starts in a row. */
const falseStarts = 2;

/** @returns whether a task of the service runs or is on its way. With zero replicas, no node or a crash loop, none is. */
export function expectsTask(tx: ReadTransaction, serviceId: string): boolean {
  const tasks = tx.tasksByService(serviceId);
  const isNodeUp = ({ nodeId }: Task): boolean => !isDown(tx.get('node', nodeId));
  // A task may find no node until its predecessor has freed a port, a volume or memory.
  const makesRoom = tasks.some((task) => isStopping(task) && isNodeUp(task));
  const hasPlace = (task: Task): boolean =>
    stateOf(task) >= TaskState.ASSIGNED ? isNodeUp(task) : !task.status?.err || makesRoom || endsByItself(task);
  const slots = Map.groupBy(tasks, ({ slot, nodeId }) => slot || nodeId);
  return slots.values().some((slot) => slot.some((task) => isWanted(task) && hasPlace(task) && !loops(task, slot)));
}

const endsByItself = ({ status }: Task): boolean =>
  waitAmong(waitsOf(status), 'volume-moving', 'predecessor', 'last-writer') !== undefined;

/** A task with another spec gets a new chance. */
function loops(task: Task, slot: readonly Task[]): boolean {
  const latest = slot
    .filter((other) => other !== task)
    .sort((a, b) => createdMs(b) - createdMs(a))
    .slice(0, falseStarts);
  const isAlike = (other: Task): boolean => other.specVersion?.index === task.specVersion?.index;
  return latest.length === falseStarts && latest.every((other) => isAlike(other) && isFalseStart(other));
}

/** A task that was killed after it had served does not count as a false start. */
function isFalseStart(task: Task): boolean {
  const state = stateOf(task);
  if (isAlive(task) || state === TaskState.SHUTDOWN) return false;
  return state === TaskState.REJECTED || task.status?.container?.neverReady === true;
}
