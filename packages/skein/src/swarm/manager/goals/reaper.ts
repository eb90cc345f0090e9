import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../store/index.ts';
import { byAge, isGlobal, slotKey } from '../data/slots.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { isLeaving } from '../model/replacement.ts';
import { isAlive, isOnNode, isWanted, stateOf } from '../model/tasks.ts';
import { failureOf } from '../replacement/queue.ts';
import { keepAttempts } from './attempts.ts';

/** Tasks kept per slot, including the current one (swarmkit api/defaults). */
const defaultHistoryLimit = 5n;
/** The cause of a queued replacement has this long to read its failure. */
const failureKeptMs = 60_000;

/** The loop that deletes tasks: removed ones when they have ended, and ended ones that exceed the history limit. */
export class TaskReaper implements LoopTask {
  readonly name = 'task reaper';
  /** Services whose tasks changed. BOUNDED by the services. */
  readonly #dirty = new Set<string>();
  #isAllDirty = true;

  notice(events: readonly StoreEvent[]): boolean {
    for (const { table, action, object } of events) {
      if (table === 'task') this.#dirty.add((object as Task).serviceId);
      else if (table === 'cluster' || (table === 'node' && action === 'delete')) this.#isAllDirty = true;
    }
    return this.#isAllDirty || this.#dirty.size > 0;
  }

  run({ store, clock }: LoopContext): number | undefined {
    if (this.#isAllDirty) for (const task of store.view((tx) => tx.list('task'))) this.#dirty.add(task.serviceId);
    this.#isAllDirty = false;
    const isFull = store.update((tx) => {
      for (const id of this.#dirty) {
        const service = tx.get('service', id);
        for (const task of tx.tasksByService(id)) if (isRemovable(tx, task) && !tx.isFull) tx.delete('task', task.id);
        if (service) trimHistory(tx, service, clock.date());
      }
      if (this.#dirty.has(''))
        for (const task of tx.list('task')) if (isLostAttachment(task) && !tx.isFull) tx.delete('task', task.id);
      return tx.isFull;
    });
    if (isFull) return clock.date();
    this.#dirty.clear();
    return undefined;
  }
}

/** @returns whether a removed task can be deleted: it has ended, never reached a node, or its node is gone. */
function isRemovable(tx: ReadTransaction, task: Task): boolean {
  if (task.desiredState !== TaskState.REMOVE) return false;
  return !isOnNode(task) || !tx.get('node', task.nodeId);
}

/**
 * @returns whether a task is the attachment of a standalone container whose node is lost. Nodes detach the others
 * themselves.
 */
function isLostAttachment(task: Task): boolean {
  return task.serviceId === '' && stateOf(task) === TaskState.ORPHANED;
}

/** Deletes the oldest ended tasks of each slot that exceed the cluster's limit. A negative limit keeps all. */
function trimHistory(tx: WriteTransaction, service: Service, now: number): void {
  const limit = Number(tx.list('cluster')[0]?.spec?.orchestration?.taskHistoryRetentionLimit ?? defaultHistoryLimit);
  if (limit < 0) return;
  for (const [key, tasks] of Map.groupBy(tx.tasksByService(service.id), (task) => slotKey(service, task))) {
    // The last task shows what happened to the slot. But the slots of removed nodes would pile up in a global job.
    const surplus = tasks.length - (isGlobal(service) && !tx.get('node', key) ? 0 : Math.max(limit, 1));
    if (surplus <= 0) continue;
    const ended = tasks.filter((task) => !isAlive(task) || (stateOf(task) < TaskState.ASSIGNED && !isWanted(task)));
    const deleted = new Set<Task>();
    for (const task of ended.sort((a, b) => iterationOf(a) - iterationOf(b) || byAge(a, b)).slice(0, surplus)) {
      if (tx.isFull) break;
      if (isNeeded(task, now)) continue;
      tx.delete('task', task.id);
      deleted.add(task);
    }
    const kept = tasks.filter((task) => !deleted.has(task));
    keepAttempts(tx, kept, [...deleted], now);
  }
}

/** The task carries the record of its replacement. */
const isNeeded = (task: Task, now: number): boolean =>
  isLeaving(task) || (failureOf(task) !== undefined && now - (task.replacement?.sinceMs ?? 0) < failureKeptMs);

/** After a clock was set back, the tasks of a job's current run look older than those of earlier runs. */
const iterationOf = ({ jobIteration }: Task): number => Number(jobIteration?.index ?? 0n);
