import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { UpdateStatus_UpdateState as State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { hasData } from '../data/data.ts';
import { currentTask, isGlobal, type Slot, slotsOf, wantedTasks } from '../data/slots.ts';
import { startsFirst } from '../data/update-defaults.ts';
import {
  defineCause,
  dropRecord,
  hasBegun,
  isDisplaced,
  isLeaving,
  Pace,
  Phase,
  paceOf,
  record,
} from '../model/replacement.ts';
import {
  createdMs,
  hasOldSpec,
  isAlive,
  isDown,
  isOnNode,
  isReady,
  isServing,
  isUnfinished,
  isUpdating,
  stateOf,
  versionOf,
} from '../model/tasks.ts';
import { stopOthers } from '../replacement/begin.ts';
import type { Steps } from '../replacement/steps.ts';
import { canTakeTurn, pacingOf, Turns } from '../replacement/turns.ts';
import { isBackend } from './https/sites.ts';
import { Monitor } from './monitor.ts';
import { isOccupied } from './scale.ts';
import { actOnFailure, complete, refuse, setUpdateStatus } from './update-status.ts';

const update = defineCause({ name: 'update', rank: 40, pace: Pace.UPDATE, prepares: true });

/** Added to a delay that is longer than the monitoring, so that the last task is monitored too (swarmkit updater). */
const monitorAfterDelayMs = 1_000;
/** After this time, an old task that was told to stop gets no more requests. */
const leaveMs = 1_000;
/** An update waits this long for a failover's task to start. It may be the cure for one that cannot. */
const failoverMs = 30_000;

/** Updates services' tasks to the current spec, and pauses or rolls back if the new ones fail. */
export class Rollouts {
  /** By service. BOUNDED by the services. */
  readonly #monitors = new Map<string, Monitor>();

  forget(serviceId: string): void {
    this.#monitors.delete(serviceId);
  }

  /** Advances a service's update. @returns false if none runs. */
  step(steps: Steps): boolean {
    const { tx, service, now } = steps;
    const state = service.updateStatus?.state;
    const known = this.#monitors.get(service.id);
    this.forget(service.id);
    if (state === State.PAUSED || state === State.ROLLBACK_PAUSED) {
      finishBegun(tx, service, now);
      return false;
    }
    const slots = [...slotsOf(tx, service).values()].filter(
      (slot) => isOccupied(service, slot, now) && canTakeTurn(tx, service, slot),
    );
    const outdated = slots
      .filter((slot) => needsWork(tx, service, slot))
      .sort((a, b) => Number(hasGap(b)) - Number(hasGap(a)));
    if (outdated.length === 0 && !isUpdating(service) && known?.specVersion !== versionOf(service)) return false;
    const monitor = known?.specVersion === versionOf(service) ? known : new Monitor(tx, service, slots, outdated);
    if (!service.updateStatus) setUpdateStatus(tx, service.id, State.UPDATING, 'update in progress', now);
    dropOvertaken(tx, service);
    if (advance(steps, tx.get('service', service.id) ?? service, monitor, slots, outdated))
      this.#monitors.set(service.id, monitor);
    return true;
  }
}

/** @returns whether the update goes on. */
function advance(
  steps: Steps,
  service: Service,
  monitor: Monitor,
  slots: readonly Slot[],
  outdated: readonly Slot[],
): boolean {
  const { tx, now, wake } = steps;
  const failure = monitor.look(tx, service, slots, now);
  if (failure && actOnFailure(tx, service, failure, now)) return false;
  const { delayMs, monitorMs } = pacingOf(service);
  // A site's old task may be slow to start again, so it stays until the first new one has passed the monitoring.
  const keepsOld = isBackend(service) && isUnfinished(service) && startsFirst(tx, service);
  const keptUntil = keepsOld && monitor.upTimes.length > 0 ? Math.min(...monitor.upTimes) + monitorMs : 0;
  const turns = new Turns(steps, service);
  turns.follow(slots, keptUntil);
  adoptArrivals(turns, monitor, new Set(slots).difference(new Set(outdated)));
  const refusal = giveTurns(steps, service, turns, monitor, outdated);
  if (refusal !== undefined) {
    refuse(tx, service, refusal, monitor.hasTasks, now);
    return false;
  }
  if (tx.isFull || !turns.isIdle || monitor.awaitsTask(slots)) return true;
  const present = slotsOf(tx, service);
  if (outdated.some(({ key }) => needsWork(tx, service, present.get(key)))) return true;
  const watchMs = delayMs >= monitorMs ? delayMs + monitorAfterDelayMs : monitorMs;
  const doneAt = Math.max(Math.max(0, ...monitor.upTimes) + watchMs, keptUntil + leaveMs);
  if (now < doneAt) wake.add(doneAt);
  else complete(tx, service, now);
  return now < doneAt;
}

/** @returns why the next slot's successor could not start, if it could not. */
function giveTurns(
  steps: Steps,
  service: Service,
  turns: Turns,
  monitor: Monitor,
  outdated: readonly Slot[],
): string | undefined {
  const { tx, now, wake } = steps;
  // Docker's client takes a global service for converged when all its new tasks run. It would not wait for a later pull.
  const ahead = isGlobal(service) ? outdated.flatMap(wantedTasks).filter((task) => hasOldSpec(tx, service, task)) : [];
  const fetches = ahead.map((task) => steps.fetchOnOwnNode(task));
  const lacking = fetches.find(({ is }) => is === 'refused') ?? fetches.find(({ is }) => is === 'waiting');
  if (lacking && !monitor.hasTasks) return lacking.is === 'refused' ? lacking.text : undefined;
  for (const each of outdated) {
    if (!turns.hasRoom) break;
    const slot = turns.has(each) ? undefined : slotsOf(tx, service).get(each.key);
    if (!slot || !needsWork(tx, service, slot)) continue;
    const existing = currentTask(tx, service, slot);
    const others = wantedTasks(slot).filter((task) => task !== existing);
    const old = others.find(isServing) ?? others.find(isAlive) ?? others[0] ?? slot.tasks.at(-1);
    if (!old) continue;
    monitor.ahead.delete(slot.key);
    if (existing) {
      if (!startsFirst(tx, service) || isReady(existing)) stopOthers(tx, slot, existing.id);
      turns.adopt(slot, old, existing, update);
      monitor.add(slot, existing.id, 'restart');
      // A task that already runs needs no waiting.
      if (stateOf(existing) >= TaskState.RUNNING) wake.add(now);
      continue;
    }
    if (awaitsFailover(steps, slot, old)) continue;
    const outcome = turns.take(slot, old, update);
    if (outcome.is === 'refused') return outcome.text;
    if (outcome.is === 'waiting') monitor.ahead.add(slot.key);
    else monitor.add(slot, outcome.next.id, stateOf(old) === TaskState.RUNNING ? 'successor' : 'rerun');
  }
  return undefined;
}

/**
 * A failover's task may start on a new volume at any moment, and the slot follows it there only if it is still wanted then.
 * Otherwise the slot has two written copies, and runs nowhere until a user chooses one.
 */
function awaitsFailover({ tx, now, wake }: Steps, slot: Slot, task: Task): boolean {
  const until = createdMs(task) + failoverMs;
  const isStarting = stateOf(task) >= TaskState.ASSIGNED && stateOf(task) < TaskState.STARTING;
  const hasLeft = (other: Task): boolean => other !== task && isOnNode(other) && isDown(tx.get('node', other.nodeId));
  if (now >= until || !isStarting || !slot.tasks.some(hasLeft) || !hasData(tx, task)) return false;
  wake.add(until);
  return true;
}

/** @returns whether a slot has several tasks, or one with an old spec. A queued replacement looks after its own two. */
function needsWork(tx: ReadTransaction, service: Service, slot: Slot | undefined): boolean {
  if (!slot) return false;
  const tasks = wantedTasks(slot).filter((task) => !isDisplaced(task) || hasOldSpec(tx, service, task));
  const [only = slot.tasks.at(-1)] = tasks;
  return tasks.length > 1 || (only !== undefined && hasOldSpec(tx, service, only));
}

/** The update takes over the slots in which a task with an earlier spec was about to start. */
function dropOvertaken(tx: WriteTransaction, service: Service): void {
  for (const task of tx.tasksByService(service.id)) {
    const next = isLeaving(task) && paceOf(task) !== Pace.AT_ONCE && tx.get('task', task.replacement.next);
    if (next && hasOldSpec(tx, service, next) && !tx.isFull) dropRecord(tx, task.id);
  }
}

/** @returns the task that is about to replace one that no longer serves. */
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

/** Another cause may give a slot the new spec before its turn. That takes a turn, and the update must see the task run. */
function adoptArrivals(turns: Turns, monitor: Monitor, slots: Iterable<Slot>): void {
  for (const slot of slots) {
    const next = monitor.ahead.delete(slot.key) ? arrivingIn(slot) : undefined;
    const old = slot.tasks.findLast((task) => task !== next);
    if (!next || !old) continue;
    if (!turns.has(slot)) turns.adopt(slot, old, next, update);
    monitor.add(slot, next.id, 'successor');
  }
}

/**
 * Ends the replacements of a paused update, so that no slot keeps two tasks. Where a task of the current spec is ready, the
 * others are shut down. swarmkit's updater does the same, but does not wait for restarted tasks.
 */
function finishBegun(tx: WriteTransaction, service: Service, now: number): void {
  for (const slot of slotsOf(tx, service).values()) {
    if (tx.isFull) return;
    for (const task of slot.tasks)
      if (hasBegun(task) && paceOf(task) === Pace.UPDATE) record(tx, task.id, now, { phase: Phase.FAILED });
    const current = wantedTasks(slot).length > 1 && !slot.tasks.some(isDisplaced) && currentTask(tx, service, slot);
    if (current && isReady(current)) stopOthers(tx, slot, current.id);
  }
}
