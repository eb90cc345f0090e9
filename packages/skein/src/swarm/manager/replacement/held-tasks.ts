/** Running tasks that should be replaced, but wait for their successors. One object serves one reconciliation of a service. */

import { successorWait, withoutSuccessorWait } from '../../../base/containers/task-waits.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import type { Slot } from '../data/slots.ts';
import { Earliest } from '../model/loop.ts';
import { isAlive, isServing } from '../model/tasks.ts';
import type { Spares } from './spares.ts';
import type { Readiness, Successors } from './successors.ts';

/** A task on a drained node whose successor gets no image stays, and is looked at this often. */
const refusedPollMs = 1_000;

export interface Preparation {
  readonly successors: Successors;
  readonly spares: Spares;
}

export class HeldTasks {
  readonly #tx: WriteTransaction;
  readonly #service: Service;
  readonly #now: number;
  readonly #preparation: Preparation;
  /** Task ID → what it waits for. */
  readonly #texts = new Map<string, string>();
  readonly #next = new Earliest();

  constructor(tx: WriteTransaction, service: Service, now: number, preparation: Preparation) {
    this.#tx = tx;
    this.#service = service;
    this.#now = now;
    this.#preparation = preparation;
  }

  /** @returns whether an update or a rebalancing may stop the task. */
  beforeUpdate(task: Task): Readiness {
    const leaves = this.#service.displacedTasks.includes(task.id);
    // A rebalancing wants the best node, and a host that shuts down the quickest.
    const preferred = this.#tx.get('node', task.nodeId)?.status?.vacatedUntilMs ? this.spareOf(task) : undefined;
    const readiness = this.#preparation.successors.prepare(this.#tx, this.#service, task, { leaves, preferred });
    if (readiness.is === 'waiting') this.#hold(task, readiness.text, readiness.againMs);
    return readiness;
  }

  /** @returns whether the node of a global service's task has the new image. */
  onOwnNode(task: Task): Readiness {
    const readiness = this.#preparation.successors.fetch(this.#tx, this.#service, task, task.nodeId);
    if (readiness.is === 'waiting') this.#hold(task, readiness.text, readiness.againMs);
    return readiness;
  }

  /** If no other node can run the task, it stops, as with Docker: the user wants the node empty. */
  beforeDrain(task: Task): Readiness {
    const wishes = { leaves: true, preferred: this.spareOf(task) };
    const readiness = this.#preparation.successors.prepare(this.#tx, this.#service, task, wishes);
    if (readiness.is === 'waiting') this.#hold(task, readiness.text, readiness.againMs);
    if (readiness.is !== 'refused') return readiness;
    if (readiness.lacks === 'node') return { is: 'ready' };
    this.#hold(task, readiness.text, refusedPollMs);
    return readiness;
  }

  /** @returns whether the slot's networks have an address for a second task. */
  hasFreeAddresses({ tasks }: Slot): boolean {
    return this.#preparation.successors.hasFreeAddresses(this.#tx, tasks.filter(isServing));
  }

  spareOf(task: Task): string | undefined {
    return this.#preparation.spares.nodeOf(this.#tx, this.#service, task);
  }

  /** Shows in each task's status what it waits for. A write to the service would make clients' updates fail. @returns when to ask again. */
  explain(): number | undefined {
    for (const task of this.#tx.tasksByService(this.#service.id)) {
      if (!task.status || !isAlive(task) || this.#tx.isFull) continue;
      const text = isServing(task) ? this.#texts.get(task.id) : undefined;
      const err = [withoutSuccessorWait(task.status.err), text && successorWait + text].filter(Boolean).join('; ');
      if (err !== task.status.err) this.#tx.update('task', { ...task, status: { ...task.status, err } });
    }
    return this.#next.time;
  }

  #hold({ id }: Task, text: string, againMs: number): void {
    this.#texts.set(id, text);
    this.#next.add(this.#now + againMs);
  }
}
