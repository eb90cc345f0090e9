import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import { Earliest, type LoopContext, type LoopTask } from '../model/loop.ts';
import { isDown, isOnNode, setStatus } from '../model/tasks.ts';

/** How long a node may be down before its tasks are orphaned (swarmkit manager/dispatcher: defaultNodeDownPeriod). */
const nodeDownPeriodMs = 24 * 3_600_000;
const downMessage = 'Task belonged to a node that has been down for too long';
const deletedMessage = 'Task belonged to a node that has been deleted';

/**
 * Marks a node's tasks as ORPHANED, because nobody will report their end. That frees what they hold. If the transaction gets
 * full, the loop below continues.
 */
export function orphanTasks(tx: WriteTransaction, nodeId: string, message: string, now: number): void {
  for (const stored of tx.tasksByNode(nodeId)) {
    if (tx.isFull) return;
    if (!isOnNode(stored)) continue;
    const task = { ...stored };
    setStatus(task, now, TaskState.ORPHANED, message);
    tx.update('task', task);
  }
}

/** The loop that orphans tasks: at once if their node was removed, after a day if it is down. */
export class OrphanKeeper implements LoopTask {
  readonly name = 'orphan keeper';
  /** When each node was first seen down, in the clock's elapsed time. A restart of the manager resets it. BOUNDED by the nodes. */
  readonly #downSince = new Map<string, number>();
  /** Whether tasks of removed nodes may be left. */
  #hasRemovals = true;

  notice(events: readonly StoreEvent[]): boolean {
    const ofNodes = events.filter(({ table }) => table === 'node') as StoreEvent<'node'>[];
    this.#hasRemovals ||= ofNodes.some(({ action }) => action === 'delete');
    return ofNodes.some(
      ({ action, object }) => action === 'delete' || isDown(object) || this.#downSince.has(object.id),
    );
  }

  run({ store, clock }: LoopContext): number | undefined {
    const now = clock.date();
    const next = new Earliest();
    const isFull = store.update((tx) => {
      const down = tx.list('node').filter(isDown);
      for (const id of this.#downSince.keys()) if (!down.some((node) => node.id === id)) this.#downSince.delete(id);
      for (const { id } of down) {
        const since = this.#downSince.getOrInsert(id, clock.elapsed());
        const restMs = since + nodeDownPeriodMs - clock.elapsed();
        if (restMs <= 0) orphanTasks(tx, id, downMessage, now);
        else next.add(now + restMs);
      }
      if (!this.#hasRemovals) return tx.isFull;
      for (const id of new Set(tx.list('task').map((task) => task.nodeId)))
        if (id !== '' && !tx.get('node', id)) orphanTasks(tx, id, deletedMessage, now);
      return tx.isFull;
    });
    this.#hasRemovals &&= isFull;
    return isFull ? now : next.time;
  }
}
