/** The one place that gives a task its successor. */
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import { hasSuccessor, isGlobal, isPresent, type Slot, slotKey, slotsOf } from '../data/slots.ts';
import { type Cause, Order, Phase, record } from '../model/replacement.ts';
import { isUnfinished, isWanted, setDesiredState, templateOf } from '../model/tasks.ts';
import { createTask } from './expected-ports.ts';

interface Beginning {
  readonly service: Service;
  readonly old: Task;
  readonly cause: Cause;
  /** The successor starts beside the task. */
  readonly startsFirst?: boolean;
  readonly preparedNode?: string | undefined;
  readonly now: number;
}

/** @returns the successor. */
export function begin(tx: WriteTransaction, { service, old, cause, startsFirst, preparedNode, now }: Beginning): Task {
  if (!startsFirst && cause.order !== Order.KEEP_TASK) setDesiredState(tx, old.id, TaskState.SHUTDOWN);
  const next = createTask(tx, {
    // Only a node that has fetched the new image gets a spec that may not work.
    service: templateOf(service, old, !cause.prepares && isUnfinished(service)),
    slot: old.slot,
    nodeId: isGlobal(service) ? old.nodeId : '',
    start: startsFirst || cause.order === Order.BY_DATA ? 'now' : 'held',
    preparedNode,
    now,
  });
  record(tx, old.id, now, { cause, phase: startsFirst ? Phase.START : Phase.STOP, next: next.id });
  return next;
}

/** Stops the tasks without any preparation. Each slot gets a successor unless it has one, whatever its restart policy says. */
export function replaceNow(tx: WriteTransaction, tasks: readonly Task[], cause: Cause, now: number): void {
  for (const old of tasks.filter(isWanted)) {
    const service = tx.get('service', old.serviceId);
    const slot = service && isPresent(service, old) && slotsOf(tx, service).get(slotKey(service, old));
    if (service && slot && !hasSuccessor(tx, service, slot, old)) begin(tx, { service, old, cause, now });
    else setDesiredState(tx, old.id, TaskState.SHUTDOWN);
  }
}

export function stopOthers(tx: WriteTransaction, slot: Slot, id: string): void {
  for (const task of slot.tasks) if (task.id !== id && isWanted(task)) setDesiredState(tx, task.id, TaskState.SHUTDOWN);
}
