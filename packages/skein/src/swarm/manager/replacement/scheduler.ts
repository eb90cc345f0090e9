import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import { AddressBook, allocateNodeFor, type Quarantine } from '../addresses/index.ts';
import { restoreObstacle } from '../addresses/restore-wait.ts';
import { claimsIn, concernsData, Role } from '../data/claims.ts';
import { mountedBy, slotSpecOf } from '../data/data.ts';
import type { Survey } from '../data/survey.ts';
import { Earliest, type LoopContext, type LoopTask } from '../model/loop.ts';
import { explainWait, isAlive, isWanted, setDesiredState, setStatus, stateOf } from '../model/tasks.ts';
import { claimResources } from '../placement/generic-resources.ts';
import { NodeLoad } from '../placement/node-load.ts';
import { type Placed, place } from '../placement/place.ts';
import { Snapshot } from '../placement/snapshot.ts';
import type { Answers } from '../placement/with-data.ts';

/** Messages of an assigned task (swarmkit manager/scheduler). */
const assignedMessage = 'scheduler assigned task to node';
const confirmedMessage = 'scheduler confirmed task can run on preassigned node';
/** Pause while nodes are being asked about a task's volumes. */
const answerPollMs = 25;
/** A task that waits because of its volumes is looked at this often, with new answers. */
const askAgainMs = { least: 3_000, perNode: 200 } as const;

/** The loop that assigns PENDING tasks to nodes, and gives the nodes addresses on the tasks' networks. */
export class Scheduler implements LoopTask {
  readonly name = 'scheduler';
  readonly #context: LoopContext;
  readonly #quarantine: Quarantine;
  /** By node, including the decisions of the current run. BOUNDED by the nodes. */
  readonly #loads = new Map<string, NodeLoad>();
  readonly #survey: Survey | undefined;
  /** Task ID → the time after which answers about its volumes count. BOUNDED by the waiting tasks. */
  readonly #askedSince = new Map<string, number>();

  constructor(context: LoopContext, quarantine: Quarantine, survey?: Survey) {
    this.#context = context;
    this.#quarantine = quarantine;
    this.#survey = survey;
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
    const ids = new Set(waiting.map(({ id }) => id));
    for (const id of this.#askedSince.keys()) if (!ids.has(id)) this.#askedSince.delete(id);
    if (waiting.length === 0) return undefined;
    try {
      return store.update((tx) => {
        const next = this.#assign(tx, waiting);
        return tx.isFull ? clock.date() : next;
      });
    } catch (error) {
      // The loads include decisions that were not stored.
      this.#loads.clear();
      throw error;
    }
  }

  /** @returns when to look again at the tasks that wait for answers. */
  #assign(tx: WriteTransaction, waiting: readonly Task[]): number | undefined {
    const now = this.#context.clock.date();
    const loads = tx.list('node').map((node) => this.#loadOf(tx, node));
    const book = new AddressBook(tx, this.#quarantine);
    const snapshot = new Snapshot(tx, loads, now, book);
    const next = new Earliest();
    const ranks = new Map(waiting.map((task) => [task, rankOf(tx, task)]));
    for (const task of waiting.toSorted((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0))) {
      if (tx.isFull) break;
      if (task.nodeId !== '' && !this.#loads.has(task.nodeId)) continue;
      // A restore only delays the decision, so dry runs look past it.
      const restore = restoreObstacle(tx, task);
      if (restore) {
        explainWait(tx, task, now, restore);
        continue;
      }
      const placement = place(snapshot, { task, answers: this.#answers(tx, task) });
      if ('ask' in placement) {
        for (const nodeId of placement.ask) this.#survey?.read(nodeId, this.#askedSince.get(task.id) ?? 0);
        next.add(now + answerPollMs);
        continue;
      }
      for (const { id } of placement.stopFirst) setDesiredState(tx, id, TaskState.SHUTDOWN);
      if ('wait' in placement) {
        if (placement.dependsOnDisks && this.#survey) next.add(now + this.#askAgain(task, this.#survey));
        explainWait(tx, task, now, placement.wait);
      } else if (placement.until) explainWait(tx, task, now, placement.until);
      else snapshot.count(assign(tx, task, placement, book, now));
    }
    return next.time;
  }

  /** The task's own round of questions begins when it needs an answer, so after a new leader has heard all nodes. */
  #answers(tx: WriteTransaction, task: Task): Answers | undefined {
    const survey = this.#survey;
    return (
      survey && {
        of: (nodeId) => survey.answerOf(nodeId, this.#askedSince.getOrInsert(task.id, this.#context.clock.elapsed())),
        unheard: () => survey.unheard(tx.list('node')),
        pluginOf: (volume) => survey.pluginOf(volume),
      }
    );
  }

  /** Repeats the questions that have failed, and lets the task's other answers expire. @returns the pause until the next look. */
  #askAgain({ id }: Task, survey: Survey): number {
    const since = this.#askedSince.get(id) ?? Number.POSITIVE_INFINITY;
    for (const nodeId of this.#loads.keys()) if (survey.answerOf(nodeId, since)) survey.read(nodeId, since);
    const pauseMs = Math.max(askAgainMs.least, askAgainMs.perNode * this.#loads.size);
    if (this.#context.clock.elapsed() - since >= pauseMs) this.#askedSince.delete(id);
    return pauseMs;
  }

  #loadOf(tx: WriteTransaction, node: Node): NodeLoad {
    const load = this.#loads.getOrInsertComputed(
      node.id,
      () => new NodeLoad(tx, node, () => this.#context.clock.date()),
    );
    load.node = node;
    return load;
  }
}

/** @returns the task on its node. */
function assign(
  tx: WriteTransaction,
  pending: Task,
  { load, volumes, remark }: Placed,
  book: AddressBook,
  now: number,
): Task {
  const task = { ...pending, nodeId: load.node.id, expectedVolumes: volumes };
  task.assignedGenericResources = claimResources(tx, task, load.node);
  setStatus(task, now, TaskState.ASSIGNED, pending.nodeId ? confirmedMessage : assignedMessage, remark);
  tx.update('task', task);
  // Only allocates. The allocator releases.
  allocateNodeFor(tx, load.node, task, book);
  load.node = tx.get('node', task.nodeId) ?? load.node;
  return task;
}

/** A task with data has only one good node, so it chooses first. Jobs and readers follow the writers. */
function rankOf(tx: WriteTransaction, task: Task): number {
  if (claimsIn(tx).ofSlot(task.serviceAnnotations?.name ?? '', task.slot).length > 0) return 0;
  const slot = slotSpecOf(tx, task);
  return slot && mountedBy(tx, slot).some(({ role }) => role !== Role.WRITER) ? 2 : 1;
}

function waitsForNode(task: Task): boolean {
  return stateOf(task) === TaskState.PENDING && isWanted(task);
}

/**
 * @returns whether a commit can change what is schedulable: a change of a node, a task that becomes pending, ends or is
 * no longer wanted, a network that grows, a service that frees its virtual IPs, or a volume that moves.
 */
function concernsScheduling(event: StoreEvent): boolean {
  const { table, action, object, previous } = event;
  if (table === 'node' || table === 'cluster' || concernsData(event)) return true;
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
