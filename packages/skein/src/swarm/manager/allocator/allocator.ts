import { clone } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { RpcError } from '../../../common/index.ts';
import { NetworkSchema, type Task, TaskSchema } from '../../gen/objects_pb.js';
import { TaskState } from '../../gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import type { LoopContext, LoopTask } from '../loop.ts';
import { isAlive, isWanted, stateOf } from '../tasks.ts';
import { AddressBook } from './addresses.ts';
import { allocateNode, allocateTask, awaitedNetworks } from './attachments.ts';
import { allocateNetwork, type NetworkAllocationOptions } from './networks.ts';
import type { Quarantine } from './quarantine.ts';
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
  #failed: ReadonlyMap<string, string> = new Map();

  constructor(context: LoopContext, quarantine: Quarantine, options: NetworkAllocationOptions) {
    this.#context = context;
    this.#quarantine = quarantine;
    this.#options = { ...options, quarantine, warn: (message) => context.logger.warn(message) };
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(concernsAllocation);
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const failed = new Map<string, string>();
    const isFull = store.update((tx) => {
      let current: AddressBook | undefined;
      const book = () => {
        current ??= new AddressBook(tx, this.#quarantine);
        return current;
      };
      this.#networks(tx, failed);
      for (const service of tx.list('service'))
        if (!tx.isFull) attempt(failed, service.id, () => allocateService(tx, service, book));
      this.#tasks(tx, failed, book);
      const awaited = awaitedNetworks(tx);
      for (const node of tx.list('node')) {
        if (tx.isFull) break;
        const full = allocateNode(tx, node, (id) => awaited.has(id), book);
        if (full) failed.set(node.id, book().describeFull(full));
      }
      return tx.isFull;
    });
    for (const [id, reason] of failed)
      if (this.#failed.get(id) !== reason) logger.warn({ id }, `cannot allocate: ${reason}`);
    this.#failed = failed;
    return isFull ? clock.date() : undefined;
  }

  #networks(tx: WriteTransaction, failed: Map<string, string>): void {
    for (const network of tx.list('network')) {
      if (network.driverState) continue;
      attempt(failed, network.id, () => {
        const changed = clone(NetworkSchema, network);
        allocateNetwork(tx, changed, this.#options);
        tx.update('network', changed);
      });
    }
  }

  #tasks(tx: WriteTransaction, failed: Map<string, string>, book: () => AddressBook): void {
    for (const task of tx.list('task')) {
      if (tx.isFull) return;
      if (stateOf(task) !== TaskState.NEW || !isWanted(task)) continue;
      const ofService = failed.get(task.serviceId);
      if (ofService) failed.set(task.id, ofService);
      else attempt(failed, task.id, () => allocateTask(tx, task, this.#context.clock.date(), book));
      const reason = failed.get(task.id);
      if (reason) this.#explain(tx, task, reason);
    }
  }

  /** Shows in the task's status why it has no addresses. Users see it as the task's error. */
  #explain(tx: WriteTransaction, stored: Task, reason: string): void {
    if (stored.status?.err === reason) return;
    const task = clone(TaskSchema, stored);
    if (!task.status) return;
    task.status.timestamp = timestampFromMs(this.#context.clock.date());
    task.status.err = reason;
    tx.update('task', task);
  }
}

/** Runs `allocate` and records why it failed. */
function attempt(failed: Map<string, string>, id: string, allocate: () => void): void {
  try {
    allocate();
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    failed.set(id, error.description);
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
