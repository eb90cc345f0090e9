/**
 * The leader's side of the fences (ADR 0011). A host stops its writers when no witness has answered it for some time. So they
 * have stopped when all its witnesses have missed it for longer.
 */
import { create, equals } from '@bufbuild/protobuf';
import { errorText, hasFeature } from '../../../../base/index.ts';
import type { Node, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  type Fence,
  type FenceOrder,
  FenceOrderSchema,
  FenceSchema,
  NodeStatus_State,
  RestartPolicy_RestartCondition,
  TaskState,
} from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../../store/index.ts';
import { gossipAddress } from '../../members/wireguard.ts';
import type { LoopContext, LoopTask } from '../../model/loop.ts';
import { isDown, isDrained, satisfiesPlacement, stateOf } from '../../model/tasks.ts';
import { mountsOf, slotSpecOf } from '../data.ts';
import { asksForFailover, everFailsOver } from '../failover.ts';
import { placesOf } from './places.ts';
import { hasMounts, writesAlone } from './rivals.ts';

/** A host waits at least this long for a witness. */
const leastPatienceMs = 15_000;
/** Its time to notice the end of that wait, to kill the tasks, and to drop their pending writes. */
export const closingMs = 20_000;
/** Beside all managers. With these, the loss of the managers' hosts stops no writer. */
const workerWitnesses = 2;

export interface FencesOptions extends LoopContext {
  /** The time after which a silent node is down. */
  readonly graceMs: () => number;
  /** Asks a host's kernel. Never rejects. */
  readonly answers: (address: string) => Promise<boolean>;
}

const addressOf = (tx: ReadTransaction, { id, status }: Node): string => gossipAddress(tx, id, status?.addr ?? '');
const isSameOrder = (a: FenceOrder, b: FenceOrder): boolean =>
  equals(FenceOrderSchema, a, { ...b, taskIds: a.taskIds, trustedIds: a.trustedIds });

function store(tx: WriteTransaction, node: Node, fence: Fence | undefined): void {
  const before = node.status?.fence;
  if (!node.status || (before && fence ? equals(FenceSchema, before, fence) : before === fence)) return;
  tx.update('node', { ...node, status: { ...node.status, fence } });
}

/** The loop that gives the orders. It also takes the nodes' reports. */
export class Fences implements LoopTask {
  readonly name = 'fences';
  readonly #options: FencesOptions;
  /** By node that is down with an open fence: since when, and each witness's latest span of silence. BOUNDED by the nodes. */
  readonly #lost = new Map<string, { since: number; spans: Map<string, { from: number; to: number }> }>();
  /** By node, its latest report while the leader asks its host. BOUNDED by the nodes. */
  readonly #arming = new Map<string, FenceOrder | undefined>();

  constructor(options: FencesOptions) {
    this.#options = options;
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const { table, object, action } of events)
      if (table === 'node' && (action === 'delete' || !isDown(object as Node))) this.#lost.delete(object.id);
    return events.some(({ table, object }) =>
      table === 'task'
        ? mountsOf((object as Task).spec).length > 0
        : ['node', 'service', 'cluster', 'claim', 'writer'].includes(table),
    );
  }

  run(): undefined {
    const { clock, graceMs } = this.#options;
    this.#options.store.update((tx) => {
      const writers = Map.groupBy(fencedTasks(tx), ({ nodeId }) => nodeId);
      for (const node of tx.list('node')) {
        const fence = node.status?.fence;
        if (isDown(node) && fence && fence.armedIds.length > 0 && !fence.isClosed && !this.#lost.has(node.id))
          this.#lost.set(node.id, { since: clock.elapsed(), spans: new Map() });
        // Any other node may not hear of a change, and keeps to the stored order.
        if (node.status?.state !== NodeStatus_State.READY) continue;
        const tasks = hasFeature(node, 'fence') ? (writers.get(node.id) ?? []) : [];
        const order = orderFor(tx, node, tasks, Math.max(leastPatienceMs, graceMs()), clock.date());
        const isKept = order && fence?.order && isSameOrder(order, fence.order);
        const armedIds = isKept ? fence.armedIds.filter((id) => order.taskIds.includes(id)) : [];
        store(tx, node, order && create(FenceSchema, { order, armedIds }));
      }
    });
  }

  /** Takes a heartbeat. Never throws. @returns the addresses that the node has to watch. */
  take(nodeId: string, inForce: FenceOrder | undefined, silences: Readonly<Record<string, number>>): string[] {
    void this.#arm(nodeId, inForce).catch((error: unknown) => this.#failed(error));
    const suspects: string[] = [];
    for (const [id, { since, spans }] of this.#lost) {
      const found = this.#options.store.view((tx) => {
        const node = tx.get('node', id);
        return node && { node, address: addressOf(tx, node) };
      });
      const order = found?.node.status?.fence?.order;
      if (!found || !order?.witnesses.some((witness) => witness.nodeId === nodeId)) continue;
      suspects.push(found.address);
      const to = this.#options.clock.elapsed();
      spans.set(nodeId, { from: Math.max(since, to - (silences[found.address] ?? 0)), to });
      const all = order.witnesses.map((witness) => spans.get(witness.nodeId) ?? { from: to, to });
      const commonMs = Math.min(...all.map((span) => span.to)) - Math.max(...all.map((span) => span.from));
      if (commonMs >= order.patienceMs + closingMs) this.#close(found.node);
    }
    return suspects;
  }

  /** A host that drops the probes would look lost while it hears its witnesses. So its confirmation counts only if it answers. */
  async #arm(nodeId: string, inForce: FenceOrder | undefined): Promise<void> {
    const { store: swarm, answers } = this.#options;
    const confirmed = (tx: ReadTransaction, report: FenceOrder | undefined) => {
      const node = tx.get('node', nodeId);
      const { order, armedIds: before = [] } = node?.status?.fence ?? {};
      if (!node || !order || isDown(node)) return undefined;
      const ids = report && isSameOrder(order, report) ? order.taskIds.filter((id) => report.taskIds.includes(id)) : [];
      return { node, order, ids, before, address: addressOf(tx, node) };
    };
    const write = (report: FenceOrder | undefined, mayGrow: boolean): void =>
      swarm.update((tx) => {
        const now = confirmed(tx, report);
        const armedIds = now?.ids.filter((id) => mayGrow || now.before.includes(id)) ?? [];
        if (now) store(tx, now.node, create(FenceSchema, { order: now.order, armedIds }));
      });
    const first = swarm.view((tx) => confirmed(tx, inForce));
    const isAsking = this.#arming.has(nodeId);
    if (isAsking) this.#arming.set(nodeId, inForce);
    if (!first || first.ids.join() === first.before.join()) return;
    write(inForce, false);
    if (isAsking || first.ids.every((id) => first.before.includes(id))) return;
    this.#arming.set(nodeId, inForce);
    const does = await answers(first.address);
    const latest = this.#arming.get(nodeId);
    this.#arming.delete(nodeId);
    write(latest, does);
  }

  #close(node: Node): void {
    const fence = node.status?.fence;
    try {
      this.#options.store.update((tx) => store(tx, node, fence && { ...fence, isClosed: true }));
      this.#lost.delete(node.id);
      this.#options.logger.info({ node: node.id, tasks: fence?.armedIds }, 'a lost host has stopped its writers');
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    this.#options.logger.warn({ error: errorText(error) }, 'cannot store a fence; the next heartbeat tries again');
  }
}

/** @returns the tasks whose successor on another node would wait for them. */
function fencedTasks(tx: ReadTransaction): Task[] {
  return tx
    .list('service')
    .filter(hasMounts)
    .flatMap(({ id }) => tx.tasksByService(id))
    .filter((task) => {
      const slot = [TaskState.STARTING, TaskState.RUNNING].includes(stateOf(task)) && slotSpecOf(tx, task);
      if (!slot || task.spec?.restart?.condition === RestartPolicy_RestartCondition.NONE) return false;
      const isRemote = placesOf(tx, slot).some(
        (place) =>
          (place.reach === 'server' || (place.reach === 'plugin' && asksForFailover(slot.service))) &&
          writesAlone(tx, slot.service, place),
      );
      const couldRun = (node: Node): boolean =>
        node.id !== task.nodeId && !isDrained(node) && satisfiesPlacement(node, slot.service.spec?.task);
      return isRemote && everFailsOver(tx, slot.service, task) && tx.list('node').some(couldRun);
    });
}

function orderFor(
  tx: ReadTransaction,
  node: Node,
  tasks: readonly Task[],
  patienceMs: number,
  now: number,
): FenceOrder | undefined {
  if (tasks.length === 0) return undefined;
  // A host that is shutting down is about to fall silent.
  const others = tx
    .list('node')
    .filter((each) => each.id !== node.id && hasFeature(each, 'fence') && !isDown(each))
    .filter(({ status }) => (status?.vacatedUntilMs ?? 0) <= now)
    .toSorted((a, b) => a.id.localeCompare(b.id));
  const managers = others.filter(({ managerStatus }) => managerStatus);
  // Without another manager, nobody could replace the tasks.
  if (managers.length === 0) return undefined;
  const workers = others.filter(({ managerStatus }) => !managerStatus).slice(0, workerWitnesses);
  return create(FenceOrderSchema, {
    witnesses: [...managers, ...workers].map((each) => ({ nodeId: each.id, address: addressOf(tx, each) })),
    taskIds: tasks.map(({ id }) => id).sort(),
    trustedIds: tasks.flatMap(({ id, serviceId }) => (asksForFailover(tx.get('service', serviceId)) ? id : [])).sort(),
    patienceMs,
  });
}
