import { equals } from '@bufbuild/protobuf';
import { errorText, retryMs } from '../../../base/index.ts';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeDescriptionSchema } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import { isUnreachable } from '../data/failover.ts';
import { isGlobal, slotKey } from '../data/slots.ts';
import { Earliest, type LoopContext, type LoopTask } from '../model/loop.ts';
import { isLeaving, Pace, paceOf } from '../model/replacement.ts';
import { isAlive, isDown, isJob, isUpdating, isWanted } from '../model/tasks.ts';
import { serveQueue } from '../replacement/queue.ts';
import { releaseTasks } from '../replacement/release.ts';
import { type Preparation, Steps } from '../replacement/steps.ts';
import { dropOutdatedTasks, mayRetry, recordRun } from './cron/index.ts';
import { restartTasks, settleReplacements } from './restart.ts';
import { Rollouts } from './rollout.ts';
import { endEarlierIterations, removeTasks, scale } from './scale.ts';

/** The loop that keeps each service's tasks in line with its spec. */
export class Orchestrator implements LoopTask {
  readonly name = 'orchestrator';
  readonly #context: LoopContext;
  readonly #preparation: Preparation;
  readonly #rollouts = new Rollouts();
  /** Services to reconcile in the next run. BOUNDED by the services, and by removed ones that still have tasks. */
  readonly #dirty = new Set<string>();
  /**
   * Services with tasks on unreachable nodes. They depend on changes of any node, and on the start of replacements.
   * BOUNDED by the services.
   */
  readonly #unreachable = new Set<string>();
  /** Services that wait for new tasks to come up. BOUNDED by the services. */
  readonly #changing = new Set<string>();
  /** Services to reconcile later, with the time. */
  readonly #due = new Map<string, number>();
  #ranAt = 0;

  constructor(context: LoopContext, preparation: Preparation) {
    this.#context = context;
    this.#preparation = preparation;
    context.store.view((tx) => {
      for (const service of tx.list('service')) this.#dirty.add(service.id);
      for (const task of tx.list('task')) if (task.serviceId !== '') this.#dirty.add(task.serviceId);
    });
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const event of events) {
      if (event.table === 'service') this.#dirty.add(event.object.id);
      if (event.table === 'task' && this.#changesService(event)) this.#dirty.add((event.object as Task).serviceId);
      if (event.table === 'node') this.#noticeNode(event);
    }
    this.#dirty.delete('');
    return this.#dirty.size > 0;
  }

  run(): number | undefined {
    const now = this.#context.clock.date();
    // If somebody has set the clock back, nobody knows what is due.
    for (const [id, at] of this.#due) if (at <= now || now < this.#ranAt) this.#dirty.add(id);
    this.#ranAt = now;
    const ids = [...this.#dirty];
    this.#dirty.clear();
    for (const id of ids) {
      this.#due.delete(id);
      const next = this.#reconcile(id, now);
      if (next !== undefined) this.#due.set(id, next);
    }
    const earliest = new Earliest();
    for (const at of this.#due.values()) earliest.add(at);
    return earliest.time;
  }

  #reconcile(id: string, now: number): number | undefined {
    try {
      return this.#context.store.update((tx) => {
        const service = tx.get('service', id);
        const next = service && !service.pendingDelete ? this.#settle(tx, service, now) : this.#remove(tx, id);
        if (tx.tasksByService(id).some((task) => isUnreachable(tx, task))) this.#unreachable.add(id);
        else this.#unreachable.delete(id);
        if (isChanging(tx, id)) this.#changing.add(id);
        else this.#changing.delete(id);
        return tx.isFull ? now : next;
      });
    } catch (error) {
      this.#rollouts.forget(id);
      this.#context.logger.error({ err: error, service: id }, `cannot reconcile a service: ${errorText(error)}`);
      return now + retryMs.slow;
    }
  }

  #remove(tx: WriteTransaction, id: string): undefined {
    this.#rollouts.forget(id);
    removeTasks(tx, tx.tasksByService(id));
  }

  /** Each step needs the complete result of the one before. @returns when to continue. */
  #settle(tx: WriteTransaction, service: Service, now: number): number | undefined {
    const steps = new Steps(tx, service, now, this.#preparation);
    for (const step of [endEarlierIterations, dropOutdatedTasks, settleReplacements, restartTasks, scale]) {
      step(tx, service, now, steps);
      if (tx.isFull) return now;
    }
    if (!isJob(service) && !this.#rollouts.step(steps)) serveQueue(steps);
    if (mayRetry(tx, service, now)) steps.wake.add(releaseTasks(tx, service, now));
    steps.finish();
    recordRun(tx, service, now);
    return steps.wake.time;
  }

  /** A task's progress up to RUNNING only matters to updates and to replacements. */
  #changesService({ action, object, previous }: StoreEvent): boolean {
    const [after, before] = [object as Task, previous as Task];
    if (action !== 'update' || this.#changing.has(after.serviceId) || this.#unreachable.has(after.serviceId))
      return true;
    const isReplaced = after.replacement?.phase !== before.replacement?.phase;
    return !isAlive(after) || after.desiredState !== before.desiredState || isReplaced;
  }

  /**
   * A node affects global services, services with tasks on it, and services that may need a place for a replacement.
   */
  #noticeNode(event: StoreEvent): void {
    const isMoved = changesPlaces(event);
    if (isMoved || changesStatus(event)) for (const id of this.#unreachable) this.#dirty.add(id);
    if (!isMoved) return;
    this.#context.store.view((tx) => {
      for (const service of tx.list('service')) if (isGlobal(service)) this.#dirty.add(service.id);
      for (const task of tx.tasksByNode(event.object.id)) this.#dirty.add(task.serviceId);
    });
  }
}

function isChanging(tx: WriteTransaction, serviceId: string): boolean {
  const service = tx.get('service', serviceId);
  if (!service || isJob(service)) return false;
  const tasks = tx.tasksByService(serviceId);
  const slots = tasks.filter(isWanted).map((task) => slotKey(service, task));
  const takesTurn = (task: Task): boolean => isLeaving(task) && paceOf(task) !== Pace.AT_ONCE;
  return isUpdating(service) || tasks.some(takesTurn) || new Set(slots).size < slots.length;
}

function changesStatus({ object, previous }: StoreEvent): boolean {
  const [after, before] = [(object as Node).status, (previous as Node | undefined)?.status];
  return (
    after?.state !== before?.state || after?.message !== before?.message || after?.hostAnswers !== before?.hostAnswers
  );
}

/**
 * @returns whether a node's change can affect where tasks may run. After an election, each node is UNKNOWN and then READY,
 * which changes nothing for its tasks.
 */
function changesPlaces(event: StoreEvent): boolean {
  if (event.action !== 'update') return true;
  const [after, before] = [event.object as Node, event.previous as Node];
  return (
    (changesStatus(event) && [after, before].some(isDown)) ||
    after.status?.addr !== before.status?.addr ||
    after.role !== before.role ||
    !(after.spec && before.spec && equals(NodeSpecSchema, after.spec, before.spec)) ||
    !(after.description && before.description && equals(NodeDescriptionSchema, after.description, before.description))
  );
}
