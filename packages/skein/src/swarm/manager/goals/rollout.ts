import { create } from '@bufbuild/protobuf';
import { durationMs, timestampMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  UpdateStatus_UpdateState as State,
  TaskState,
  type UpdateConfig,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { lacksOrder } from '../../spec/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import { unmetNeed } from '../data/needs.ts';
import { isGlobal, type Slot, slotsOf, versionOf, wantedTasks } from '../data/slots.ts';
import { directionOf, startsFirst } from '../data/update-defaults.ts';
import {
  createdMs,
  hasFinished,
  isAlive,
  isOnNode,
  isOutdated,
  isReady,
  isServing,
  isUnfinished,
  isWanted,
  setDesiredState,
  stateOf,
} from '../model/tasks.ts';
import { createTask } from '../replacement/expected-ports.ts';
import type { HeldTasks } from '../replacement/held-tasks.ts';
import { type Readiness, successorOf } from '../replacement/index.ts';
import { isBackend } from './https/sites.ts';
import { isCutOff } from './restart.ts';
import { isOccupied } from './scale.ts';
import { actOnFailure, complete, refuse, setUpdateStatus } from './update-status.ts';

/** Defaults of Service.Update and Service.Rollback (swarmkit api/defaults). */
const defaultConfig = create(UpdateConfigSchema, { parallelism: 1n });
const defaultMonitorMs = 5_000;
/** Added to a delay that is longer than the monitoring, so that the last task is monitored too (swarmkit updater). */
const monitorAfterDelayMs = 1_000;
/** After this time, an old task that was told to stop gets no more requests. */
const leaveMs = 1_000;

/** The state of a running update that is not in the store. */
interface Progress {
  readonly specVersion: bigint;
  /** Slots that were outdated at the start: the base of the failure ratio. */
  readonly total: number;
  /** Slots being replaced, with the new task. BOUNDED by the parallelism. */
  readonly busy: Map<string, string>;
  /** Outdated slots that this update has not begun. BOUNDED by the slots. */
  readonly ahead: Set<string>;
  /** When each task of this update was first seen running or ended. BOUNDED by the slots. */
  readonly seenUp: Map<string, number>;
  readonly made: Set<string>;
  /** Those of `made` that replace no running task. Only these may finish: the others would end a service. */
  readonly reruns: Set<string>;
  readonly failed: Set<string>;
}

/**
 * Updates services' tasks to the current spec. The update config sets how many slots are replaced at a time, the delay,
 * how long new tasks are monitored, and whether failures pause the update or roll it back. Progress that is not in the
 * store may be lost: after a restart the manager continues with the outdated slots and monitors the new tasks again.
 */
export class Rollouts {
  readonly #progress = new Map<string, Progress>();
  /**
   * Services with a paused update that still have old tasks beside new ones that may come up. BOUNDED by the services.
   */
  readonly #halfDone = new Set<string>();

  /** @returns whether a service's update depends on the progress of its tasks. */
  awaits(serviceId: string): boolean {
    return this.#progress.has(serviceId) || this.#halfDone.has(serviceId);
  }

  forget(serviceId: string): void {
    this.#progress.delete(serviceId);
    this.#halfDone.delete(serviceId);
  }

  /** Advances a service's update, if there is one. @returns when to continue. */
  step(tx: WriteTransaction, service: Service, now: number, held: HeldTasks): number | undefined {
    const state = service.updateStatus?.state ?? State.UNKNOWN;
    this.#halfDone.delete(service.id);
    if (state === State.PAUSED || state === State.ROLLBACK_PAUSED) {
      this.#progress.delete(service.id);
      if (finishBegun(tx, service)) this.#halfDone.add(service.id);
      return undefined;
    }
    // An unreachable task that may not be replaced is updated when its node is back.
    const slots = [...slotsOf(tx, service).values()].filter(
      (slot) => isOccupied(service, slot, now) && !wantedTasks(slot).some((task) => isCutOff(tx, service, task)),
    );
    const outdated = slots
      .filter((slot) => needsWork(tx, service, slot))
      .sort((a, b) => Number(hasGap(b)) - Number(hasGap(a)));
    const inProgress = state === State.UPDATING || state === State.ROLLBACK_STARTED;
    let progress = this.#progress.get(service.id);
    if (progress && progress.specVersion !== versionOf(service)) progress = undefined;
    if (!progress) {
      this.#progress.delete(service.id);
      if (outdated.length === 0 && !inProgress) return undefined;
      progress = recover(tx, service, slots, outdated, now);
      this.#progress.set(service.id, progress);
      if (!service.updateStatus) {
        setUpdateStatus(tx, service.id, State.UPDATING, 'update in progress', now);
        service = tx.get('service', service.id) ?? service;
      }
    }
    return this.#advance(tx, service, progress, slots, outdated, now, held);
  }

  #advance(
    tx: WriteTransaction,
    service: Service,
    progress: Progress,
    slots: readonly Slot[],
    outdated: readonly Slot[],
    now: number,
    held: HeldTasks,
  ): number | undefined {
    const config = configOf(service);
    const delayMs = config.delay ? durationMs(config.delay) : 0;
    const monitorMs = config.monitor ? durationMs(config.monitor) : defaultMonitorMs;
    // Somebody may have set the clock back.
    for (const [id, at] of progress.seenUp) progress.seenUp.set(id, Math.min(at, now));
    for (const slot of slots) {
      followReplacement(tx, service, slot, progress);
      watchTasks(slot, progress, now);
    }
    const failure = newFailure(slots, progress, monitorMs, now);
    if (failure && progress.failed.size / Math.max(progress.total, 1) > config.maxFailureRatio)
      if (actOnFailure(tx, service, failure, now)) {
        this.#progress.delete(service.id);
        return undefined;
      }

    // A site's old task may be slow to start again, so it stays until the first new one has passed the monitoring.
    const keepsOld = isBackend(service) && isUnfinished(service) && startsFirst(tx, service);
    const keptUntil = keepsOld ? Math.min(...progress.seenUp.values()) + monitorMs : 0;
    let next: number | undefined;
    for (const [key, taskId] of progress.busy) {
      if (tx.isFull) return now;
      const slot = slots.find((candidate) => candidate.key === key);
      const up = progress.seenUp.get(taskId);
      const desired = tx.get('task', taskId)?.desiredState ?? TaskState.REMOVE;
      if (!slot || desired === TaskState.REMOVE) progress.busy.delete(key);
      else if (up === undefined && isBarred(tx, taskId)) {
        // Waiting would leave the former settings in force on all later nodes, such as a public port.
        shutDownOthers(tx, slot, taskId);
        progress.busy.delete(key);
      } else if (up !== undefined) {
        if (now >= keptUntil) finishSlot(tx, service, slot);
        const due = now < keptUntil ? keptUntil : up + delayMs;
        if (now >= due) progress.busy.delete(key);
        else next = Math.min(next ?? due, due);
      }
    }
    const parallelism = config.parallelism === 0n ? Number.POSITIVE_INFINITY : Number(config.parallelism);
    adoptRestarts(slots, outdated, progress);
    // Docker's client takes a global service for converged when all its new tasks run. It would not wait for a later pull.
    const ahead = isGlobal(service)
      ? outdated.flatMap((slot) => wantedTasks(slot).filter((task) => isOutdated(tx, service, task)))
      : [];
    const fetches = ahead.map((task) => held.onOwnNode(task));
    const lacking = fetches.find(({ is }) => is === 'refused') ?? fetches.find(({ is }) => is === 'waiting');
    let preparing = 0;
    for (const slot of outdated) {
      if (progress.busy.size + preparing >= parallelism || tx.isFull) break;
      if (progress.busy.has(slot.key)) continue;
      const current = slotsOf(tx, service).get(slot.key);
      if (!current || !needsWork(tx, service, current)) continue;
      const readiness = (progress.made.size === 0 && lacking) || readinessOf(tx, service, current, held);
      if (readiness.is === 'refused') {
        refuse(tx, service, readiness.text, progress.made.size > 0, now);
        this.#progress.delete(service.id);
        return undefined;
      }
      if (readiness.is === 'waiting') {
        preparing++;
        continue;
      }
      const task = replace(tx, service, current, held, readiness.nodeId, now);
      progress.busy.set(slot.key, task.id);
      progress.ahead.delete(slot.key);
      if (!slot.tasks.some(({ id }) => id === task.id)) progress.made.add(task.id);
      if (!wantedTasks(current).some((old) => stateOf(old) === TaskState.RUNNING)) progress.reruns.add(task.id);
      // A task that already runs needs no waiting: continue at once.
      if (stateOf(task) >= TaskState.RUNNING) next = now;
    }
    if (progress.busy.size > 0 || outdated.some((slot) => stillOutdated(tx, service, slot))) return next;
    // An update that adds replicas waits for those, too, unless they find no node.
    const isComing = (task: Task) => progress.made.has(task.id) && !progress.seenUp.has(task.id) && isOnNode(task);
    if (slots.some((slot) => wantedTasks(slot).some(isComing))) return next;
    if (Number.isFinite(keptUntil) && now < keptUntil + leaveMs) return keptUntil + leaveMs;
    return this.#finish(tx, service, progress, delayMs >= monitorMs ? delayMs + monitorAfterDelayMs : monitorMs, now);
  }

  /** Completes the update when the last new task has been monitored long enough. */
  #finish(
    tx: WriteTransaction,
    service: Service,
    progress: Progress,
    watchMs: number,
    now: number,
  ): number | undefined {
    const done = Math.max(0, ...progress.seenUp.values()) + watchMs;
    if (now < done) return done;
    this.#progress.delete(service.id);
    complete(tx, service, now);
    return undefined;
  }
}

/** @returns whether the task belongs to a node that lacks a feature for it. It starts when the node has been upgraded. */
function isBarred(tx: WriteTransaction, taskId: string): boolean {
  const task = tx.get('task', taskId);
  const node = task && tx.get('node', task.nodeId);
  return task !== undefined && node !== undefined && unmetNeed(tx, task, node) !== undefined;
}

const configOf = (service: Service): UpdateConfig => service.spec?.[directionOf(service)] ?? defaultConfig;

/** @returns whether a slot has several tasks, or one that is outdated. */
function needsWork(tx: WriteTransaction, service: Service, slot: Slot): boolean {
  const tasks = wantedTasks(slot);
  const [only = slot.tasks.at(-1)] = tasks;
  return tasks.length > 1 || (only !== undefined && isOutdated(tx, service, only));
}

/**
 * A new leader, or a further change of the service, finds slots that are between two tasks. They count against the parallelism,
 * and are updated first. @returns the task that is about to replace one that no longer serves.
 */
function arrivingIn(slot: Slot): Task | undefined {
  const [task, ...others] = wantedTasks(slot);
  if (task === undefined || others.length > 0 || slot.tasks.length === 1) return undefined;
  // A task without a node may never get one.
  const isOnItsWay = stateOf(task) >= TaskState.ASSIGNED || task.desiredState === TaskState.READY;
  return isOnItsWay && stateOf(task) < TaskState.RUNNING ? task : undefined;
}

/** Such a slot is updated first. Otherwise a rollback would stop a task that works, while the failed one is still missing. */
const hasGap = (slot: Slot): boolean =>
  arrivingIn(slot) !== undefined || wantedTasks(slot).some((task) => stateOf(task) >= TaskState.FAILED);

/** A drain, or a restart during a rollback, may give a slot the new spec before its turn. The update must see that task run. */
function adoptRestarts(slots: readonly Slot[], outdated: readonly Slot[], progress: Progress): void {
  for (const slot of new Set(slots).difference(new Set(outdated))) {
    const [task] = wantedTasks(slot);
    if (!task || !progress.ahead.delete(slot.key) || stateOf(task) >= TaskState.RUNNING) continue;
    progress.busy.set(slot.key, task.id);
    progress.made.add(task.id);
  }
}

function stillOutdated(tx: WriteTransaction, service: Service, { key }: Slot): boolean {
  const slot = slotsOf(tx, service).get(key);
  return slot !== undefined && needsWork(tx, service, slot);
}

/** Starts tracking an update. If it began before a restart, tasks created since its start are monitored again. */
function recover(
  tx: WriteTransaction,
  service: Service,
  slots: readonly Slot[],
  outdated: readonly Slot[],
  now: number,
): Progress {
  const progress: Progress = {
    specVersion: versionOf(service),
    total: outdated.length,
    busy: new Map(),
    ahead: new Set(outdated.map(({ key }) => key)),
    seenUp: new Map(),
    made: new Set(),
    reruns: new Set(),
    failed: new Set(),
  };
  for (const slot of slots) {
    const arriving = outdated.includes(slot) ? undefined : arrivingIn(slot);
    if (arriving === undefined) continue;
    progress.busy.set(slot.key, arriving.id);
    progress.made.add(arriving.id);
    // Nobody knows any more whether it replaces a running task.
    progress.reruns.add(arriving.id);
  }
  const startedAt = service.updateStatus?.startedAt;
  const isOwn = (task: Task): boolean =>
    !isOutdated(tx, service, task) &&
    (stateOf(task) < TaskState.RUNNING || (startedAt !== undefined && createdMs(task) >= timestampMs(startedAt)));
  for (const slot of slots) {
    // A restart policy may have left the slot with a task that has failed.
    const present = wantedTasks(slot).length > 0 ? wantedTasks(slot) : slot.tasks.slice(-1);
    for (const task of present.filter(isOwn)) {
      progress.made.add(task.id);
      if (!outdated.includes(slot)) progress.reruns.add(task.id);
      if (stateOf(task) === TaskState.RUNNING) progress.seenUp.set(task.id, now);
    }
  }
  return { ...progress, total: outdated.length + progress.made.size };
}

/** A new task may lose its node before it runs. The slot then stays busy until the replacement runs, which is monitored instead. */
function followReplacement(tx: WriteTransaction, service: Service, slot: Slot, progress: Progress): void {
  const id = progress.busy.get(slot.key);
  if (id === undefined || progress.seenUp.has(id)) return;
  const task = tx.get('task', id);
  if (task && (stateOf(task) >= TaskState.RUNNING || wantedTasks(slot).some((each) => each.id === id))) return;
  const replacement = currentTask(tx, service, slot);
  if (!replacement) return;
  progress.busy.set(slot.key, replacement.id);
  for (const ids of [progress.made, progress.reruns]) if (ids.delete(id)) ids.add(replacement.id);
}

/** Records when the new tasks come up. A task that ends or is given up before that counts too. */
function watchTasks(slot: Slot, progress: Progress, now: number): void {
  const isWatched = ({ id }: Task) => progress.made.has(id) || progress.busy.get(slot.key) === id;
  for (const task of slot.tasks)
    if (isWatched(task) && !progress.seenUp.has(task.id) && (stateOf(task) >= TaskState.RUNNING || !isWanted(task)))
      progress.seenUp.set(task.id, now);
}

/** @returns a task of this update that is late, or ended while it was monitored, and was not reported yet. */
function newFailure(slots: readonly Slot[], progress: Progress, monitorMs: number, now: number): Task | undefined {
  let found: Task | undefined;
  for (const task of slots.flatMap((slot) => slot.tasks)) {
    const state = stateOf(task);
    const ended = state === TaskState.FAILED || state === TaskState.REJECTED || state === TaskState.COMPLETE;
    if (!(ended || task.status?.container?.isLate) || !progress.made.has(task.id) || progress.failed.has(task.id))
      continue;
    if (hasFinished(task) && progress.reruns.has(task.id)) continue;
    if (now - (progress.seenUp.get(task.id) ?? now) > monitorMs) continue;
    progress.failed.add(task.id);
    found = task;
  }
  return found;
}

/** @returns the slot's task of the current spec: a running one, or else the newest. */
function currentTask(tx: WriteTransaction, service: Service, slot: Slot): Task | undefined {
  const current = wantedTasks(slot).filter((task) => isAlive(task) && !isOutdated(tx, service, task));
  return current.find((task) => stateOf(task) === TaskState.RUNNING) ?? current.at(-1);
}

/** @returns whether the slot's update may begin. */
function readinessOf(tx: WriteTransaction, service: Service, slot: Slot, held: HeldTasks): Readiness {
  const tasks = currentTask(tx, service, slot) ? [] : wantedTasks(slot);
  const old = tasks.find(isServing) ?? tasks.find(isAlive);
  if (!old) return { is: 'ready' };
  // A node that lacks a feature must not keep the former settings of a global service, such as a public port.
  const node = tx.get('node', slot.nodeId);
  const lacksFeature = node && unmetNeed(tx, successorOf({ tx, service, old, now: 0 }), node);
  return lacksFeature ? { is: 'ready' } : held.beforeUpdate(old);
}

/**
 * Starts to update a slot. Stop-first shuts down the old task and holds the new one back until the old one has stopped.
 * Start-first keeps the old one until the new one is ready. @returns the task that stays.
 */
function replace(
  tx: WriteTransaction,
  service: Service,
  slot: Slot,
  held: HeldTasks,
  preparedNode: string | undefined,
  now: number,
): Task {
  const existing = currentTask(tx, service, slot);
  if (existing) {
    if (!startsFirst(tx, service) || isReady(existing)) shutDownOthers(tx, slot, existing.id);
    return existing;
  }
  // The scheduler stops the old task if no node has room, but a task without an address never gets there.
  const startFirst =
    startsFirst(tx, service) && (!lacksOrder(service.spec?.[directionOf(service)]) || held.hasFreeAddresses(slot));
  const hadTask = wantedTasks(slot).length > 0;
  const task = createTask(tx, {
    service,
    slot: slot.number,
    nodeId: slot.nodeId,
    start: startFirst || !hadTask ? 'now' : 'held',
    preparedNode,
    now,
  });
  if (!startFirst) shutDownOthers(tx, slot, task.id);
  return task;
}

/** Shuts down the other tasks of a slot if one of the current spec is ready. An update that goes on has accepted a late one. */
function finishSlot(tx: WriteTransaction, service: Service, slot: Slot, isPaused = false): void {
  const current = currentTask(tx, service, slot);
  if (current && (isPaused ? isReady(current) : stateOf(current) === TaskState.RUNNING))
    shutDownOthers(tx, slot, current.id);
}

/**
 * Finishes the slots that a paused update has started, so that no slot keeps two tasks. Where a task of the current
 * spec runs, the others are shut down. swarmkit's updater does the same, but does not wait for restarted tasks.
 * @returns whether some slot still has several tasks.
 */
function finishBegun(tx: WriteTransaction, service: Service): boolean {
  const doubled = (slot: Slot) => wantedTasks(slot).length > 1;
  for (const slot of slotsOf(tx, service).values())
    if (doubled(slot) && !tx.isFull) finishSlot(tx, service, slot, true);
  return [...slotsOf(tx, service).values()].some(doubled);
}

function shutDownOthers(tx: WriteTransaction, slot: Slot, id: string): void {
  for (const task of slot.tasks) if (task.id !== id && isWanted(task)) setDesiredState(tx, task.id, TaskState.SHUTDOWN);
}
