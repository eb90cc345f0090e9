/**
 * A restored store does not know the tasks that are newer than its backup, so their addresses count as free. A node removes
 * these *forgotten* tasks when it gets its assignments, and is *clear* when they have gone. Until all nodes are clear, no task
 * with an address on an overlay network goes to a node. Addresses are allocated as usual: nothing uses them before that.
 *
 * `Restore.awaited_node` is set during the wait. A new leader that finds it asks all nodes again.
 */

import { type Wait, waitAmong } from '../../../base/containers/task-waits.ts';
import type { PresentTasks } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { waitsOf } from '../../../base/swarmkit/waits.ts';
import type { ReadTransaction, Store, WriteTransaction } from '../../store/index.ts';
import { Loop, type LoopContext, type LoopTask } from '../model/loop.ts';
import { changeRestore, restoreIn } from '../model/restore.ts';
import { explainWait, isOnNode, isWanted, stateOf } from '../model/tasks.ts';
import { overlayNetworks } from './attachments.ts';

export const restoreWaitMs = {
  /** For a node that is down. It may only have been down at the time of the backup. */
  down: 30_000,
  /** After its assignments, for a dockerd, which does not report. The default stop grace period is 10 s. */
  unreported: 15_000,
  /** For any node. */
  longest: 300_000,
} as const;
const pollMs = 100;

const awaitedIn = (tx: ReadTransaction): string => restoreIn(tx).awaitedNode;
const nameOf = ({ id, description }: Node): string => description?.hostname || id;

function setAwaited(tx: WriteTransaction, awaitedNode: string): void {
  if (awaitedIn(tx) !== awaitedNode) changeRestore(tx, { awaitedNode });
}

/** Call it before the leader starts. */
export function beginRestoreWait(store: Store, ownNodeId: string): void {
  store.update((tx) => setAwaited(tx, ownNodeId));
}

/** @returns why a task may not go to a node yet, or undefined. */
export function restoreObstacle(tx: ReadTransaction, task: Task): Wait | undefined {
  const awaited = awaitedIn(tx);
  if (awaited === '' || overlayNetworks(task).length === 0) return undefined;
  const node = tx.get('node', awaited);
  const detail = `waiting for node ${node ? nameOf(node) : awaited} to stop newer tasks, which may have the same address`;
  return { kind: 'restore', detail };
}

/** Hears from the dispatcher which nodes are clear, and ends the wait. */
export class RestoreWait implements LoopTask, AsyncDisposable {
  readonly name = 'restore wait';
  readonly #context: LoopContext;
  readonly #loop: Loop;
  readonly #begunAt: number;
  /** Node ID → the time of `clock.elapsed` from which it counts as clear. BOUNDED by the nodes. */
  readonly #clearAt = new Map<string, number>();
  /** Node ID → the store's tasks that the node did not have when it connected. BOUNDED by the tasks. */
  readonly #absent = new Map<string, ReadonlySet<string>>();

  constructor(context: LoopContext) {
    this.#context = context;
    this.#begunAt = context.clock.elapsed();
    this.#loop = new Loop(context, this);
    if (this.#isOn) this.#loop.start();
  }

  get #isOn(): boolean {
    return this.#context.store.view(awaitedIn) !== '';
  }

  /** A node asks for its assignments. */
  connected(nodeId: string, present: PresentTasks | undefined): void {
    if (!this.#isOn) return;
    const { store, clock } = this.#context;
    if (present === undefined) {
      if (!this.#clearAt.has(nodeId)) this.#clearAt.set(nodeId, clock.elapsed() + restoreWaitMs.unreported);
      return;
    }
    const tasks = store.view((tx) => tx.tasksByNode(nodeId)).filter((task) => stateOf(task) >= TaskState.ASSIGNED);
    const [assigned, has] = [new Set(tasks.map(({ id }) => id)), new Set(present.ids)];
    this.#absent.set(nodeId, assigned.difference(has));
    if (!present.isRemoving && has.isSubsetOf(assigned)) this.cleared(nodeId);
  }

  cleared(nodeId: string): void {
    if (this.#isOn) this.#clearAt.set(nodeId, this.#context.clock.elapsed());
  }

  /**
   * A task that was starting at the time of the backup may have ended long ago, and a forgotten task may have its address. Its
   * node would start it again. @returns whether the node must not get the task yet.
   */
  withholds(task: Task): boolean {
    if (!this.#absent.get(task.nodeId)?.has(task.id) || !isWanted(task)) return false;
    return stateOf(task) < TaskState.RUNNING && this.#context.store.view((tx) => !!restoreObstacle(tx, task));
  }

  /** The wait is short, so it polls. */
  notice(): boolean {
    return false;
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const unclear = store.view((tx) => tx.list('node')).filter((node) => !this.#isClear(node));
    const awaited = unclear.find((node) => this.#isWorthWaiting(node));
    store.update((tx) => {
      setAwaited(tx, awaited?.id ?? '');
      for (const ids of this.#absent.values()) for (const id of ids) this.#explain(tx, tx.get('task', id));
    });
    if (awaited) return clock.date() + pollMs;
    for (const known of [this.#clearAt, this.#absent]) known.clear();
    if (unclear.length === 0) logger.info('after the restore, all nodes run only tasks that the managers know');
    else
      logger.warn(
        { nodes: unclear.map(nameOf) },
        'after the restore, new tasks may get addresses that these nodes use',
      );
    return undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#loop[Symbol.asyncDispose]();
  }

  #isClear({ id }: Node): boolean {
    return (this.#clearAt.get(id) ?? Number.POSITIVE_INFINITY) <= this.#context.clock.elapsed();
  }

  #isWorthWaiting({ status }: Node): boolean {
    const limitMs = status?.state === NodeStatus_State.DOWN ? restoreWaitMs.down : restoreWaitMs.longest;
    return this.#context.clock.elapsed() - this.#begunAt < limitMs;
  }

  /** Tells why a task is withheld, unless it has another remark, such as one about its volume. */
  #explain(tx: WriteTransaction, task: Task | undefined): void {
    if (!task?.status || !isOnNode(task) || tx.isFull) return;
    if (task.status.err !== '' && !waitAmong(waitsOf(task.status), 'restore')) return;
    explainWait(tx, task, this.#context.clock.date(), this.withholds(task) ? restoreObstacle(tx, task) : undefined);
  }
}
