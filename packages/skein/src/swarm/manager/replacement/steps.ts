/** Takes the replacements of one service as far as they can go in one transaction. */

import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { withSuccessorWait } from '../../../base/swarmkit/waits.ts';
import type { WriteTransaction } from '../../store/index.ts';
import { unmetNeed } from '../data/needs.ts';
import { isGlobal, isMisplaced } from '../data/slots.ts';
import { Earliest } from '../model/loop.ts';
import {
  type Cause,
  dropRecord,
  hasBegun,
  isLeaving,
  isOutranked,
  isQueued,
  Pace,
  Phase,
  paceOf,
  record,
} from '../model/replacement.ts';
import { isAlive, isServing, isStopping, isWanted } from '../model/tasks.ts';
import { nextTask } from '../placement/planned.ts';
import { begin } from './begin.ts';
import type { Spares } from './spares.ts';
import type { Readiness, Successors } from './successors.ts';

/** A task whose successor gets no image stays, and is looked at this often. */
const refusedPollMs = 1_000;

export interface Preparation {
  readonly successors: Successors;
  readonly spares: Spares;
}

export type Outcome = Exclude<Readiness, { is: 'ready' }> | { readonly is: 'begun'; readonly next: Task };

export class Steps {
  readonly tx: WriteTransaction;
  readonly service: Service;
  readonly now: number;
  /** When the service needs the next transaction. */
  readonly wake = new Earliest();
  readonly #preparation: Preparation;
  /** Task ID → what it waits for. */
  readonly #texts = new Map<string, string>();
  /** The tasks for whose successor a cause has asked. */
  readonly #asked = new Set<string>();

  constructor(tx: WriteTransaction, service: Service, now: number, preparation: Preparation) {
    this.tx = tx;
    this.service = service;
    this.now = now;
    this.#preparation = preparation;
  }

  /** Call it in each transaction until the replacement has begun. @param startsFirst asked when the successor can start. */
  replace(old: Task, cause: Cause, startsFirst = (): boolean => false): Outcome {
    const { tx, service, now } = this;
    if (isOutranked(tx.get('task', old.id) ?? old, cause)) return { is: 'waiting', text: '', againMs: refusedPollMs };
    const readiness = this.#prepare(old, cause);
    if (readiness.is === 'ready') {
      const next = begin(tx, { service, old, cause, startsFirst: startsFirst(), preparedNode: readiness.nodeId, now });
      return { is: 'begun', next };
    }
    if (readiness.is === 'refused' && cause.pace !== Pace.AT_ONCE) return readiness;
    this.#asked.add(old.id);
    record(tx, old.id, now, { cause, phase: Phase.PREPARE });
    this.#hold(old, readiness);
    return readiness;
  }

  /** @returns whether the node of a global service's task has the new image. */
  fetchOnOwnNode(task: Task): Readiness {
    const readiness = this.#preparation.successors.fetch(this.tx, this.service, task, task.nodeId);
    if (readiness.is === 'waiting') this.#hold(task, readiness);
    return readiness;
  }

  /** @returns whether the networks of the tasks have an address for a further one. */
  hasFreeAddresses(tasks: readonly Task[]): boolean {
    return this.#preparation.successors.hasFreeAddresses(this.tx, tasks);
  }

  /** Call it last. It ends the records whose cause has gone or whose task has made way, and tells users about waits. */
  finish(): void {
    const { tx, now } = this;
    for (const task of tx.tasksByService(this.service.id)) {
      if (tx.isFull) return;
      this.#explain(task);
      if (!isLeaving(task)) continue;
      const { phase, next } = task.replacement;
      if (!hasBegun(task) && !isQueued(task) && !this.#asked.has(task.id)) dropRecord(tx, task.id);
      const desired = tx.get('task', next)?.desiredState ?? TaskState.REMOVE;
      if (phase !== Phase.STOP || desired === TaskState.READY) continue;
      const isInTheWay = isStopping(task) || (isWanted(task) && desired <= TaskState.COMPLETE);
      if (paceOf(task) !== Pace.AT_ONCE) record(tx, task.id, now, { phase: Phase.START });
      else if (!isInTheWay) record(tx, task.id, now, { phase: Phase.DONE });
    }
  }

  #prepare(old: Task, { prepares, leaves, pace }: Cause): Readiness {
    const { tx, service } = this;
    const node = tx.get('node', old.nodeId);
    // A rebalancing wants the best node, and a task that loses its node the quickest.
    const isUrgent = pace === Pace.AT_ONCE ? isMisplaced(tx, old) : !!node?.status?.vacatedUntilMs;
    const preferred = isUrgent ? this.#preparation.spares.nodeOf(tx, service, old) : undefined;
    if (!prepares || !isAlive(old)) return { is: 'ready', nodeId: preferred };
    // A node that lacks a feature must not keep the former settings of a global service, such as a public port.
    const isBarred = isGlobal(service) && node && unmetNeed(tx, nextTask(tx, service, old.slot, 0), node);
    if (isBarred) return { is: 'ready' };
    const readiness = this.#preparation.successors.prepare(tx, service, old, { leaves, preferred });
    // If no other node can run the task, it stops, as with Docker: the user wants the node empty.
    const stopsAnyway = pace === Pace.AT_ONCE && readiness.is === 'refused' && readiness.lacks === 'node';
    if (stopsAnyway) return { is: 'ready', nodeId: preferred };
    return readiness;
  }

  #hold({ id }: Task, readiness: Exclude<Readiness, { is: 'ready' }>): void {
    this.#texts.set(id, readiness.text);
    this.wake.add(this.now + (readiness.is === 'waiting' ? readiness.againMs : refusedPollMs));
  }

  /** In the task's status, because a write to the service would make clients' updates fail. */
  #explain(task: Task): void {
    if (!task.status || !isAlive(task)) return;
    const text = isServing(task) ? this.#texts.get(task.id) : undefined;
    const status = withSuccessorWait(task.status, text);
    if (status.err !== task.status.err) this.tx.update('task', { ...task, status });
  }
}
