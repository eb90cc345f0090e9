import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import { AddressBook, allocateNodeFor, type Quarantine } from '../allocator/index.ts';
import type { LoopContext, LoopTask } from '../loop.ts';
import { explainWait, isAlive, isWanted, setDesiredState, setStatus, stateOf } from '../tasks.ts';
import { chooseNode } from './choose.ts';
import { claimResources } from './generic-resources.ts';
import { NodeLoad } from './node-load.ts';
import { blockingPredecessor } from './predecessor.ts';

/** Messages of an assigned task (swarmkit manager/scheduler). */
const assignedMessage = 'scheduler assigned task to node';
const confirmedMessage = 'scheduler confirmed task can run on preassigned node';

/** The loop that assigns PENDING tasks to nodes, and gives the nodes addresses on the tasks' networks. */
export class Scheduler implements LoopTask {
  readonly name = 'scheduler';
  readonly #context: LoopContext;
  readonly #quarantine: Quarantine;
  /** By node, including the decisions of the current run. BOUNDED by the nodes. */
  readonly #loads = new Map<string, NodeLoad>();

  constructor(context: LoopContext, quarantine: Quarantine) {
    this.#context = context;
    this.#quarantine = quarantine;
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const { table, action, object, previous } of events) {
      if (table === 'node' && action === 'delete') this.#loads.delete(object.id);
      if (table !== 'task') continue;
      if (previous) this.#loads.get((previous as Task).nodeId)?.remove(object.id);
      if (action !== 'delete') this.#loads.get((object as Task).nodeId)?.put(object as Task);
    }
    return events.some(concernsScheduling);
  }

  run(): number | undefined {
    const { store, clock } = this.#context;
    const waiting = store.view((tx) => tx.unassignedTasks().filter(waitsForNode));
    if (waiting.length === 0) return undefined;
    try {
      const isFull = store.update((tx) => {
        this.#assign(tx, waiting);
        return tx.isFull;
      });
      return isFull ? clock.date() : undefined;
    } catch (error) {
      // The loads include decisions that were not stored.
      this.#loads.clear();
      throw error;
    }
  }

  #assign(tx: WriteTransaction, waiting: readonly Task[]): void {
    const now = this.#context.clock.date();
    const loads = tx.list('node').map((node) => this.#loadOf(tx, node));
    const book = new AddressBook(tx, this.#quarantine);
    const context = { tx, book: () => book };
    for (const task of waiting) {
      if (tx.isFull) return;
      const preassigned = this.#loads.get(task.nodeId);
      if (task.nodeId !== '' && !preassigned) continue;
      const candidates = preassigned ? [preassigned] : loads;
      const choice = chooseNode(task, candidates, context);
      if ('reason' in choice) {
        const old = blockingPredecessor(task, candidates, context);
        if (old) setDesiredState(tx, old.id, TaskState.SHUTDOWN);
        explainWait(tx, task, now, choice.reason);
        continue;
      }
      const changed = { ...task, nodeId: choice.load.node.id };
      changed.assignedGenericResources = claimResources(tx, changed, choice.load.node);
      setStatus(changed, now, TaskState.ASSIGNED, preassigned ? confirmedMessage : assignedMessage, choice.remark);
      tx.update('task', changed);
      choice.load.put(changed);
      const node = tx.get('node', changed.nodeId);
      // Only allocates. The allocator releases.
      if (node) allocateNodeFor(tx, node, changed, context.book);
      choice.load.node = tx.get('node', changed.nodeId) ?? choice.load.node;
    }
  }

  #loadOf(tx: WriteTransaction, node: Node): NodeLoad {
    const load = this.#loads.get(node.id) ?? new NodeLoad(tx, node, () => this.#context.clock.date());
    load.node = node;
    this.#loads.set(node.id, load);
    return load;
  }
}

function waitsForNode(task: Task): boolean {
  return stateOf(task) === TaskState.PENDING && isWanted(task);
}

/**
 * @returns whether a commit can change what is schedulable: a change of a node, a task that becomes pending, ends or is
 * no longer wanted, a network that grows, or a service that frees its virtual IPs.
 */
function concernsScheduling({ table, action, object, previous }: StoreEvent): boolean {
  if (table === 'node') return true;
  if (table === 'network' || table === 'service') return action !== 'create';
  if (table !== 'task') return false;
  const task = object as Task;
  if (action !== 'update') return action === 'delete' || waitsForNode(task);
  const before = previous as Task;
  return (
    (waitsForNode(task) && !isExplanation(task, before)) ||
    (isAlive(before) && !isAlive(task)) ||
    (isWanted(before) && !isWanted(task))
  );
}

/** @returns whether only the waiting reason changed, which the scheduler itself wrote. */
function isExplanation(task: Task, before: Task): boolean {
  return waitsForNode(before) && task.status?.err !== before.status?.err;
}
