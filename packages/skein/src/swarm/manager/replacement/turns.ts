/** Lets the replacements of one service take turns, by the parallelism, the delay and the order of its update config. */

import { create } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, UpdateConfigSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { lacksOrder } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { unmetNeed } from '../data/needs.ts';
import { currentTask, isCutOff, type Slot, slotKey, wantedTasks } from '../data/slots.ts';
import { directionOf, startsFirst } from '../data/update-defaults.ts';
import {
  type Cause,
  hasBegun,
  isLeaving,
  isQueued,
  type Leaving,
  Pace,
  Phase,
  paceOf,
  record,
} from '../model/replacement.ts';
import { isServing, isWanted, stateOf } from '../model/tasks.ts';
import { stopOthers } from './begin.ts';
import type { Outcome, Steps } from './steps.ts';

/** Defaults of Service.Update and Service.Rollback (swarmkit api/defaults). */
const defaultConfig = create(UpdateConfigSchema, { parallelism: 1n });
const defaultMonitorMs = 5_000;

export interface Pacing {
  readonly parallelism: number;
  readonly delayMs: number;
  readonly monitorMs: number;
  readonly maxFailureRatio: number;
}

export function pacingOf(service: Service): Pacing {
  const { parallelism, delay, monitor, maxFailureRatio } = service.spec?.[directionOf(service)] ?? defaultConfig;
  return {
    parallelism: Number(parallelism) || Number.POSITIVE_INFINITY,
    delayMs: delay ? durationMs(delay) : 0,
    monitorMs: monitor ? durationMs(monitor) : defaultMonitorMs,
    maxFailureRatio,
  };
}

/** A task that ends or is given up before it runs counts too. */
export const hasComeUp = (task: Task): boolean => stateOf(task) >= TaskState.RUNNING || !isWanted(task);

export const hasFailed = (task: Task): boolean =>
  [TaskState.FAILED, TaskState.REJECTED, TaskState.COMPLETE].includes(stateOf(task)) ||
  task.status?.container?.isLate === true;

/** A new task may lose its node before it runs. @returns it, or the task that has taken its place. */
export function heirOf(tx: ReadTransaction, service: Service, slot: Slot, id: string): Task | undefined {
  const task = tx.get('task', id);
  const stays = task && (stateOf(task) >= TaskState.RUNNING || wantedTasks(slot).some((each) => each.id === id));
  return stays ? task : (currentTask(tx, service, slot) ?? task);
}

/** An unreachable task that may not be replaced gets no turn until its node is back. */
export const canTakeTurn = (tx: ReadTransaction, service: Service, slot: Slot): boolean =>
  !wantedTasks(slot).some((task) => isCutOff(tx, service, task));

/** For one transaction. The store alone says whose turn it is. */
export class Turns {
  readonly #steps: Steps;
  readonly #service: Service;
  /** The keys of the slots whose turn it is. */
  readonly #taken = new Set<string>();

  constructor(steps: Steps, service: Service) {
    this.#steps = steps;
    this.#service = service;
  }

  get isIdle(): boolean {
    return this.#taken.size === 0;
  }

  get hasRoom(): boolean {
    return this.#taken.size < pacingOf(this.#service).parallelism && !this.#steps.tx.isFull;
  }

  has({ key }: Slot): boolean {
    return this.#taken.has(key);
  }

  /** Moves on the replacements that have a successor. Call it first. @param keptUntil no old task stops before that. */
  follow(slots: readonly Slot[], keptUntil = 0): void {
    const { tx, now } = this.#steps;
    const byKey = new Map(slots.map((slot) => [slot.key, slot]));
    for (const old of tx.tasksByService(this.#service.id)) {
      if (tx.isFull) return;
      if (!isLeaving(old) || !hasBegun(old) || paceOf(old) === Pace.AT_ONCE) continue;
      const slot = byKey.get(slotKey(this.#service, old));
      record(tx, old.id, now, slot ? this.#follow(old, slot, keptUntil) : { phase: Phase.DONE });
    }
  }

  /** Gives the slot a turn. Stop-first holds the new task back until the old ones have stopped. */
  take(slot: Slot, old: Task, cause: Cause): Outcome {
    const [steps, service] = [this.#steps, this.#service];
    const { tx } = steps;
    // The scheduler stops the old task if no node has room, but a task without an address never gets there.
    const overlaps = (): boolean =>
      wantedTasks(slot).length === 0 ||
      (startsFirst(tx, service) &&
        (!lacksOrder(service.spec?.[directionOf(service)]) || steps.hasFreeAddresses(slot.tasks.filter(isServing))));
    const outcome = steps.replace(old, cause, overlaps);
    if (outcome.is !== 'refused') this.#taken.add(slot.key);
    if (outcome.is === 'begun' && outcome.next.desiredState === TaskState.READY) stopOthers(tx, slot, outcome.next.id);
    return outcome;
  }

  /** Gives a turn to a slot that has its next task already. */
  adopt(slot: Slot, old: Task, next: Task, cause: Cause): void {
    record(this.#steps.tx, old.id, this.#steps.now, { cause, phase: Phase.STOP, next: next.id });
    this.#taken.add(slot.key);
  }

  /** @returns the record's next state. */
  #follow(old: Leaving, slot: Slot, keptUntil: number): { phase: Phase; next?: string } {
    const [{ tx, now, wake }, service] = [this.#steps, this.#service];
    const { phase, next: id, sinceMs } = old.replacement;
    const next = phase === Phase.WATCH ? tx.get('task', id) : heirOf(tx, service, slot, id);
    if (!next || next.desiredState === TaskState.REMOVE) return { phase: Phase.DONE };
    if (phase < Phase.WATCH && !hasComeUp(next)) {
      // Waiting would leave the former settings in force on all later nodes, such as a public port.
      const node = tx.get('node', next.nodeId);
      const isBarred = node !== undefined && unmetNeed(tx, next, node) !== undefined;
      if (isBarred) stopOthers(tx, slot, next.id);
      else this.#taken.add(slot.key);
      return { phase: isBarred ? Phase.DONE : phase, next: next.id };
    }
    const current = currentTask(tx, service, slot);
    // An update that goes on has accepted a late task.
    if (now >= keptUntil && current && stateOf(current) === TaskState.RUNNING) stopOthers(tx, slot, current.id);
    const { delayMs, monitorMs } = pacingOf(service);
    const upMs = phase === Phase.WATCH ? Math.min(sinceMs, now) : now;
    const turnEnds = Math.max(keptUntil, upMs + delayMs);
    const ends = Math.max(turnEnds, isQueued(old) ? upMs + monitorMs : 0);
    if (now < turnEnds) this.#taken.add(slot.key);
    wake.add([keptUntil, turnEnds, ends].find((time) => time > now));
    return { phase: now < ends ? Phase.WATCH : Phase.DONE, next: next.id };
  }
}
