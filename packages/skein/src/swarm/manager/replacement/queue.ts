/**
 * Replaces tasks that work, at the pace of an update but without one. A cause only queues them, and asks later how they fared.
 * The first failure ends the service's queue, and a task that still serves then stays.
 */
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { UpdateConfig_FailureAction as FailureAction, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { currentTask, nameOfSlot, type Slot, slotKey, slotsOf } from '../data/slots.ts';
import { failureActionOf, startsFirst } from '../data/update-defaults.ts';
import {
  type Cause,
  dropRecord,
  hasBegun,
  isLeaving,
  isQueued,
  type Leaving,
  Pace,
  Phase,
  paceOf,
  record,
} from '../model/replacement.ts';
import { hasOldSpec, isAlive, isServing, isUpdating, isWanted, setDesiredState } from '../model/tasks.ts';
import { arrivalOf, startMs } from './arrival.ts';
import type { Steps } from './steps.ts';
import { canTakeTurn, hasFailed, pacingOf, Turns } from './turns.ts';

/** @returns whether tasks with an earlier spec run. Their successors would continue an update that has paused. */
export const isBehind = (tx: ReadTransaction, service: Service): boolean =>
  tx.tasksByService(service.id).some((task) => isServing(task) && hasOldSpec(tx, service, task));

/** A service without a status is about to begin its update. */
export const hasStalled = (tx: ReadTransaction, service: Service): boolean =>
  service.updateStatus !== undefined && !isUpdating(service) && isBehind(tx, service);

/** @returns whether the service has no running task while one of them is replaced. */
export const pausesService = (tx: ReadTransaction, service: Service): boolean =>
  tx.tasksByService(service.id).filter(isServing).length <= 1 && !startsFirst(tx, service, 'update');

/** It leaves out the tasks that an update or another cause looks after, so call it again until they have gone. */
export function enqueue(
  tx: WriteTransaction,
  service: Service,
  tasks: readonly Task[],
  cause: Cause,
  now: number,
): void {
  if (isUpdating(service) || isBehind(tx, service)) return;
  for (const task of tasks) {
    const isTaken = isLeaving(task) && (hasBegun(task) || (task.replacement.cause?.rank ?? 0) >= cause.rank);
    if (!isTaken && !tx.isFull) record(tx, task.id, now, { cause, phase: Phase.QUEUED });
  }
}

/** @returns why the task's queued replacement has failed. */
export const failureOf = (task: Task): string | undefined =>
  task.replacement?.phase === Phase.FAILED && paceOf(task) === Pace.QUEUE ? task.replacement.error : undefined;

/** Those of the tasks that still serve stay, and their successors go. It also forgets their failures. */
export function callOff(tx: WriteTransaction, tasks: readonly Task[], { name }: Cause): void {
  for (const task of tasks) {
    const isOwn = isQueued(task) && task.replacement?.cause?.name === name && isWanted(task);
    if (isOwn) dropSuccessors(tx, task);
    if (isOwn || failureOf(task) !== undefined) dropRecord(tx, task.id);
  }
}

function dropSuccessors(tx: WriteTransaction, old: Task): void {
  if (!hasBegun(old) || !isServing(old)) return;
  for (const task of tx.tasksByService(old.serviceId))
    if (task.slot === old.slot && task.id !== old.id && isWanted(task))
      setDesiredState(tx, task.id, task.nodeId === '' ? TaskState.REMOVE : TaskState.SHUTDOWN);
}

/** Call it while no update runs. */
export function serveQueue(steps: Steps): void {
  const { tx, service } = steps;
  const open = () => tx.tasksByService(service.id).filter(isLeaving);
  if (!open().some((task) => paceOf(task) !== Pace.AT_ONCE)) return;
  const movable = () => new Map([...slotsOf(tx, service)].filter(([, slot]) => canTakeTurn(tx, service, slot)));
  const turns = new Turns(steps, service);
  const [before, mayBegin] = [movable(), !isBehind(tx, service)];
  for (const old of open().filter(isQueued)) {
    const slot = before.get(slotKey(service, old));
    if (!hasBegun(old) && !(slot && mayBegin && isWanted(old) && isAlive(old))) dropRecord(tx, old.id);
    else if (slot) {
      const error = troubleOf(steps, slot, old) ?? delayOf(steps, old);
      if (error !== undefined) fail(steps, old, error);
    }
  }
  const slots = movable();
  turns.follow([...slots.values()]);
  const waiting = open().filter((task) => isQueued(task) && !hasBegun(task));
  const rankOf = ({ replacement }: Leaving): number => replacement.cause?.rank ?? 0;
  // A slot whose image is on its way keeps its turn.
  for (const old of waiting.sort((a, b) => b.replacement.phase - a.replacement.phase || rankOf(b) - rankOf(a))) {
    const [slot, { cause }] = [slots.get(slotKey(service, old)), old.replacement];
    if (!turns.hasRoom || !slot || !cause || turns.has(slot)) continue;
    const outcome = turns.take(slot, old, cause);
    if (outcome.is !== 'refused') continue;
    fail(steps, old, `${nameOfSlot(old).Name} cannot start on another node: ${outcome.text}`);
    return;
  }
}

/** @returns how the successor has failed. A service that tolerates failures gets further attempts. */
function troubleOf({ tx, service, now }: Steps, slot: Slot, old: Leaving): string | undefined {
  const { phase, sinceMs, next: id } = old.replacement;
  const next = tx.get('task', id);
  const { monitorMs, maxFailureRatio } = pacingOf(service);
  if (!next || !hasFailed(next)) return undefined;
  const isTolerant = failureActionOf(tx, service) === FailureAction.CONTINUE || maxFailureRatio > 0;
  if (phase === Phase.WATCH && (isTolerant || now - sinceMs > monitorMs)) return undefined;
  const restart = isTolerant && !isAlive(next) ? currentTask(tx, service, slot) : undefined;
  if (!restart) return `the successor of ${nameOfSlot(old).Name} has failed: ${next.status?.err || 'it has ended'}`;
  record(tx, old.id, now, { phase: Phase.START, next: restart.id });
  return undefined;
}

/** @returns the wait that has taken too long. The other phases end by themselves. */
function delayOf({ tx, now, wake }: Steps, old: Leaving): string | undefined {
  const [{ phase, sinceMs }, slot] = [old.replacement, nameOfSlot(old)];
  const fetching = { message: `no other node has got the image of ${slot.Name}`, patienceMs: startMs };
  const wait = phase === Phase.START ? arrivalOf(tx, slot, old.nodeId, sinceMs) : phase === Phase.PREPARE && fetching;
  if (!wait) return undefined;
  if (now >= sinceMs + wait.patienceMs)
    return wait.patienceMs < startMs ? wait.message : `${wait.message}, after ${startMs / 60_000} minutes`;
  wake.add(sinceMs + wait.patienceMs);
  return undefined;
}

function fail({ tx, service, now }: Steps, old: Task, error: string): void {
  dropSuccessors(tx, old);
  const waiting = tx.tasksByService(service.id).filter((task) => isQueued(task) && !hasBegun(task));
  for (const { id } of [old, ...waiting]) record(tx, id, now, { phase: Phase.FAILED, error });
}
