import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import { AddressBook, allocateNodeFor, type Quarantine } from '../addresses/index.ts';
import { restoreObstacle } from '../addresses/restore-wait.ts';
import { claimsIn, concernsData, Role } from '../data/claims.ts';
import { mountedBy, slotSpecOf } from '../data/data.ts';
import { expectedOfGlobal } from '../data/expected.ts';
import type { Survey } from '../data/survey.ts';
import { Earliest, type LoopContext, type LoopTask } from '../model/loop.ts';
import { explainWait, isAlive, isWanted, setDesiredState, setStatus, stateOf } from '../model/tasks.ts';
import { claimResources } from '../placement/generic-resources.ts';
import { awaitLastWriter } from '../placement/last-writer.ts';
import { NodeLoad } from '../placement/node-load.ts';
import { chooseAsPlanned } from '../placement/planned-node.ts';
import { blockingPredecessor, displacedNode } from '../placement/predecessor.ts';
import { DataPlacement, type Questions } from '../placement/with-data.ts';
import { PluginPlacement } from '../placement/with-plugins.ts';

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
    const context = { tx, book: () => book };
    const placement = new DataPlacement(context, loads, now);
    const next = new Earliest();
    const ranks = new Map(waiting.map((task) => [task, rankOf(tx, task)]));
    for (const task of waiting.toSorted((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0))) {
      if (tx.isFull) break;
      const preassigned = this.#loads.get(task.nodeId);
      if (task.nodeId !== '' && !preassigned) continue;
      const obstacle = restoreObstacle(tx, task);
      if (obstacle !== undefined) {
        explainWait(tx, task, now, obstacle);
        continue;
      }
      const avoided = displacedNode(tx, task);
      const candidates = preassigned
        ? [preassigned]
        : avoided
          ? loads.filter(({ node }) => node.id !== avoided)
          : loads;
      const plugins = new PluginPlacement(context, task, (volume) => this.#survey?.pluginOf(volume));
      const withData = chooseAsPlanned(tx, placement, task, this.#questions(tx, task), { barred: plugins.barred });
      const choice = withData ?? plugins.choose(candidates);
      if ('isAsking' in choice) {
        next.add(now + answerPollMs);
        continue;
      }
      if ('reason' in choice) {
        if (withData && this.#survey) next.add(now + this.#askAgain(task));
        const old = withData
          ? 'predecessor' in withData && withData.predecessor
          : blockingPredecessor(task, candidates, context);
        if (old) setDesiredState(tx, old.id, TaskState.SHUTDOWN);
        explainWait(tx, task, now, choice.reason);
        continue;
      }
      if (withData && 'predecessor' in withData && withData.predecessor)
        setDesiredState(tx, withData.predecessor.id, TaskState.SHUTDOWN);
      const handover = plugins.handOver(tx) ?? awaitLastWriter(tx, task, choice.load.node.id);
      if (handover !== undefined) {
        explainWait(tx, task, now, handover);
        continue;
      }
      const expected = withData && 'expected' in withData ? withData.expected : expectedOfGlobal(tx, task, now);
      const changed = { ...task, nodeId: choice.load.node.id, expectedVolumes: plugins.expected(expected ?? []) };
      changed.assignedGenericResources = claimResources(tx, changed, choice.load.node);
      setStatus(changed, now, TaskState.ASSIGNED, preassigned ? confirmedMessage : assignedMessage, choice.remark);
      tx.update('task', changed);
      choice.load.put(changed);
      const node = tx.get('node', changed.nodeId);
      // Only allocates. The allocator releases.
      if (node) allocateNodeFor(tx, node, changed, context.book);
      choice.load.node = tx.get('node', changed.nodeId) ?? choice.load.node;
    }
    return next.time;
  }

  #questions(tx: WriteTransaction, { id }: Task): Questions | undefined {
    const survey = this.#survey;
    if (!survey) return undefined;
    return {
      ask: (nodeId) => {
        const since = this.#askedSince.get(id) ?? this.#context.clock.elapsed();
        this.#askedSince.set(id, since);
        return survey.read(nodeId, since);
      },
      hasHeardAll: () => survey.hasHeardAll(tx.list('node')),
    };
  }

  /** Lets the task's answers expire. @returns the pause until the next look. */
  #askAgain({ id }: Task): number {
    const pauseMs = Math.max(askAgainMs.least, askAgainMs.perNode * this.#loads.size);
    if (this.#context.clock.elapsed() - (this.#askedSince.get(id) ?? 0) >= pauseMs) this.#askedSince.delete(id);
    return pauseMs;
  }

  #loadOf(tx: WriteTransaction, node: Node): NodeLoad {
    const load = this.#loads.get(node.id) ?? new NodeLoad(tx, node, () => this.#context.clock.date());
    load.node = node;
    this.#loads.set(node.id, load);
    return load;
  }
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
