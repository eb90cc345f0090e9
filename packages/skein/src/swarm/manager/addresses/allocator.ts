import { clone } from '@bufbuild/protobuf';
import type { PlainWait } from '../../../base/containers/task-waits.ts';
import { RpcError } from '../../../base/index.ts';
import { type Network, NetworkSchema, type Node, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { Store, StoreEvent, Tables, WriteTransaction } from '../../store/index.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { explainWait, isAlive, isOnNode, isWanted, stateOf } from '../model/tasks.ts';
import { AddressBook } from './addresses.ts';
import { allocateNode, allocateTask, attachedNetworks, awaitedNetworks, overlayNetworks } from './attachments.ts';
import { allocateNetwork, type NetworkAllocationOptions } from './networks.ts';
import { keepsAttachments, type Quarantine } from './quarantine.ts';
import { allocateService } from './services.ts';

/**
 * The loop that allocates new objects. An object that cannot be allocated waits, with the reason in its status. It is
 * retried when something that holds addresses has gone.
 */
export class Allocator implements LoopTask {
  readonly name = 'allocator';
  readonly #context: LoopContext;
  readonly #quarantine: Quarantine;
  readonly #options: NetworkAllocationOptions;
  /** Failed allocations of the last run with their reasons, so that each is logged once. BOUNDED by the objects. */
  #failed: ReadonlyMap<string, PlainWait> = new Map();
  /**
   * The services and nodes that the next run looks at: those that changed, failed, or keep an address for an awaited task.
   * BOUNDED by the objects.
   */
  #dirty = { service: new Set<string>(), node: new Set<string>() };
  #isAllDirty = true;

  constructor(context: LoopContext, quarantine: Quarantine, options: NetworkAllocationOptions) {
    this.#context = context;
    this.#quarantine = quarantine;
    this.#options = { ...options, quarantine, warn: (message) => context.logger.warn(message) };
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const event of events) this.#mark(event);
    return events.some(concernsAllocation);
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const failed = new Map<string, PlainWait>();
    const isFull = this.#update(store, (tx) => {
      const book = new AddressBook(tx, this.#quarantine);
      this.#networks(tx, failed);
      const service = this.#services(tx, failed, book);
      this.#tasks(tx, failed, book);
      const node = this.#nodes(tx, failed, book);
      // The events of this commit mark further objects.
      this.#dirty = { service, node };
      this.#isAllDirty = false;
      return tx.isFull;
    });
    for (const [id, { detail }] of failed)
      if (this.#failed.get(id)?.detail !== detail) logger.warn({ id }, `cannot allocate: ${detail}`);
    this.#failed = failed;
    return isFull ? clock.date() : undefined;
  }

  /** A transaction that fails has allocated nothing, so the next run looks at everything. */
  #update(store: Store, change: (tx: WriteTransaction) => boolean): boolean {
    try {
      return store.update(change);
    } catch (error) {
      this.#isAllDirty = true;
      throw error;
    }
  }

  #mark({ table, action, object, previous }: StoreEvent): void {
    if (table === 'service') this.#dirty.service.add(object.id);
    if (table === 'network') this.#isAllDirty ||= action !== 'create' || (object as Network).spec?.ingress === true;
    if (table === 'task')
      this.#markNodeOf(previous as Task | undefined, action === 'delete' ? undefined : (object as Task));
    // The scheduler only adds the attachments that a task needs.
    if (table === 'node' && !(previous && keepsAttachments(previous as Node, object as Node)))
      this.#dirty.node.add(object.id);
  }

  /** A node may have an attachment too many if a task has left it, and one too few if a task has arrived. */
  #markNodeOf(before: Task | undefined, after: Task | undefined): void {
    const [from, to] = [before, after].map((task) => (task && isOnNode(task) ? task.nodeId : undefined));
    if (from === to) return;
    if (from !== undefined) this.#dirty.node.add(from);
    const node = this.#context.store.view((tx) => tx.get('node', to ?? ''));
    if (node && after && overlayNetworks(after).some(({ id }) => !attachedNetworks(node).has(id)))
      this.#dirty.node.add(node.id);
  }

  #dirtyObjects<T extends 'service' | 'node'>(tx: WriteTransaction, table: T): Tables[T][] {
    return this.#isAllDirty ? tx.list(table) : [...this.#dirty[table]].flatMap((id) => tx.get(table, id) ?? []);
  }

  /** @returns the services that stay dirty. */
  #services(tx: WriteTransaction, failed: Map<string, PlainWait>, book: AddressBook): Set<string> {
    const left = new Set<string>();
    for (const service of this.#dirtyObjects(tx, 'service')) {
      if (!tx.isFull) attempt(failed, service.id, () => allocateService(tx, service, book));
      if (tx.isFull || failed.has(service.id)) left.add(service.id);
    }
    return left;
  }

  /** @returns the nodes that stay dirty. */
  #nodes(tx: WriteTransaction, failed: Map<string, PlainWait>, book: AddressBook): Set<string> {
    const left = new Set<string>();
    const awaited = awaitedNetworks(tx);
    for (const node of this.#dirtyObjects(tx, 'node')) {
      const result = tx.isFull ? undefined : allocateNode(tx, node, (id) => awaited.has(id), book);
      if (result?.full) failed.set(node.id, { kind: 'no-address', detail: book.describeFull(result.full) });
      if (!result || result.full || result.lingers) left.add(node.id);
    }
    return left;
  }

  #networks(tx: WriteTransaction, failed: Map<string, PlainWait>): void {
    for (const network of tx.list('network')) {
      if (network.driverState) continue;
      attempt(failed, network.id, () => {
        const changed = clone(NetworkSchema, network);
        allocateNetwork(tx, changed, this.#options);
        tx.update('network', changed);
      });
    }
  }

  #tasks(tx: WriteTransaction, failed: Map<string, PlainWait>, book: AddressBook): void {
    for (const task of tx.unassignedTasks()) {
      if (tx.isFull) return;
      if (stateOf(task) !== TaskState.NEW || !isWanted(task)) continue;
      const ofService = failed.get(task.serviceId);
      if (ofService) failed.set(task.id, ofService);
      else attempt(failed, task.id, () => allocateTask(tx, task, this.#context.clock.date(), book));
      const reason = failed.get(task.id);
      if (reason) explainWait(tx, task, this.#context.clock.date(), reason);
    }
  }
}

/** Runs `allocate` and records why it failed. */
function attempt(failed: Map<string, PlainWait>, id: string, allocate: () => void): void {
  try {
    allocate();
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    failed.set(id, {
      kind: error.code === 'ResourceExhausted' ? 'no-address' : 'unallocated',
      detail: error.description,
    });
  }
}

/** New, ended and deleted tasks matter here. Their progress on a node does not. */
function concernsAllocation({ table, action, object, previous }: StoreEvent): boolean {
  if (table === 'network' || table === 'service' || table === 'node') return true;
  if (table !== 'task') return false;
  const [task, before] = [object as Task, previous as Task];
  if (action !== 'update') return true;
  const state = stateOf(task);
  const ended = isAlive(before) && !isAlive(task);
  return state === TaskState.NEW || state === TaskState.ASSIGNED || ended || task.status?.err !== before.status?.err;
}
