/** Whether a service has its tasks, from the manager's store. Pure. */

import { type Timestamp, timestampMs } from '@bufbuild/protobuf/wkt';
import { completedText, evidenceIn, lostText, memoryLimitIn, withHostText } from '../../base/containers/evidence.ts';
import { stepKinds, type Wait, waitAmong } from '../../base/containers/task-waits.ts';
import type { Service, Task } from '../../base/swarmkit/gen/objects_pb.js';
import {
  RestartPolicy_RestartCondition,
  TaskState,
  UpdateStatus_UpdateState,
} from '../../base/swarmkit/gen/types_pb.js';
import { waitsOf, withSuccessorWait } from '../../base/swarmkit/waits.ts';
import { hasFinished, isReady } from '../../swarm/manager/index.ts';
import type { ReplicaFacts } from '../model/facts.ts';
import { killedStopOf } from './stops.ts';

/** Time to pull an image and to pass the first health check, after the start period of that check. */
const startMs = 120_000;
/** A task that has run for less may not listen yet. */
const youngMs = 30_000;
/** A loop of crashes has ended when a task has run twice as long as its predecessor, and this much longer. */
const calmMs = 10_000;
/** Failures that are further apart do not count as a loop. */
const longestLoopMs = 600_000;
/** Failures that are closer together than this are reported for a while after each one. */
const longestRelapseMs = 3_600_000;
/** A service that is restarted this late after exit code 0 does periodic work. */
const periodicSeconds = 10n;

/** One replica. `done`: it has completed, and its service wants no restart now. */
interface Slot {
  readonly state: 'running' | 'starting' | 'done' | 'missing';
  readonly error: string;
  readonly wait: Wait | undefined;
  /** Failures in a row, if they go on. */
  readonly crashes: number;
  readonly isYoung: boolean;
  /** Of the task that has the error. */
  readonly nodeId: string;
  readonly isGivenUp: boolean;
  readonly hasRelapses: boolean;
  /** The node on which its task was lost, or else those of its last failures. */
  readonly troubledOn: readonly string[];
}

const msOf = (time: Timestamp | undefined): number => (time === undefined ? 0 : timestampMs(time));
const createdAt = ({ meta }: Task): number => msOf(meta?.createdAt);
const stateOf = ({ status }: Task): TaskState => status?.state ?? TaskState.NEW;
const isWanted = ({ desiredState }: Task): boolean => desiredState <= TaskState.RUNNING;
const hasFailed = (task: Task): boolean => [TaskState.FAILED, TaskState.REJECTED].includes(stateOf(task));

/** @param down IDs of nodes that are down. @returns undefined for a job, whose tasks should end. */
export function replicasOf(
  service: Service,
  tasks: readonly Task[],
  down: ReadonlySet<string>,
  now: number,
): ReplicaFacts | undefined {
  const { mode } = service.spec ?? {};
  if (mode?.case !== 'replicated' && mode?.case !== 'global') return undefined;
  const present = tasks.filter(({ desiredState }) => desiredState !== TaskState.REMOVE);
  const histories = [...Map.groupBy(present, ({ slot, nodeId }) => (mode.case === 'global' ? nodeId : slot)).values()]
    .map((history) => withoutAbandoned(history.toSorted((left, right) => createdAt(right) - createdAt(left))))
    // A node that is drained or down has no slot of a global service.
    .filter(([latest]) => latest !== undefined && (isWanted(latest) || hasEndedItself(latest)))
    .filter(([latest]) => mode.case !== 'global' || !down.has(latest?.nodeId ?? ''));
  const slots = histories.map((history) => slotOf(service, history, down, now));
  const count = (state: Slot['state']): number => slots.filter((slot) => slot.state === state).length;
  const all = mode.case === 'global' ? slots.length : Number(mode.value.replicas);
  // The orchestrator creates tasks a moment after the service has changed.
  const isNew = now - msOf(service.meta?.updatedAt) < calmMs;
  const worst =
    slots.find(({ crashes }) => crashes > 0) ??
    slots.find(({ state }) => state === 'missing') ??
    slots.find(({ hasRelapses }) => hasRelapses);
  const { state, message = '', isRefused } = service.updateStatus ?? {};
  const isPaused = state === UpdateStatus_UpdateState.PAUSED || state === UpdateStatus_UpdateState.ROLLBACK_PAUSED;
  const lostOn = histories
    .filter((_, index) => slots[index]?.state === 'missing')
    .flatMap((history) => history.find((task) => isWanted(task) && stateOf(task) === TaskState.RUNNING)?.nodeId ?? []);
  const troubled = slots.filter(({ state, crashes, hasRelapses }) => state === 'missing' || crashes > 0 || hasRelapses);
  const troubledOn = [...new Set(troubled.flatMap((slot) => slot.troubledOn))];
  const isUpToDate = present.filter(isWanted).every((task) => task.specVersion?.index === service.specVersion?.index);
  const [awaited] = present
    .filter(isWanted)
    .flatMap(({ status }) => waitAmong(waitsOf(status), 'successor')?.detail ?? []);
  return {
    wanted: Math.max(0, all - count('done')),
    running: count('running'),
    starting: count('starting') + (isNew ? Math.max(0, all - slots.length) : 0),
    crashes: worst?.crashes ?? 0,
    error: worst?.error ?? '',
    ...(worst?.wait && { wait: worst.wait }),
    ...(worst?.nodeId && { nodeId: worst.nodeId }),
    ...(worst?.isGivenUp && { isGivenUp: true }),
    ...(worst?.hasRelapses && { hasRelapses: true }),
    ...(state === UpdateStatus_UpdateState.PAUSED && service.previousSpec && { canRollBack: true }),
    ...(mode.case === 'global' && all === 0 && !isNew && { hasNoNode: true }),
    ...(isPaused && { pausedUpdate: message, isUpToDate }),
    ...(isPaused && isRefused && { isRefused }),
    ...(awaited && { awaited }),
    ...(lostOn.length > 0 && { lostOn }),
    ...(troubledOn.length > 0 && { troubledOn }),
    killedStop: killedStopOf(service, tasks, now),
    hasNewTasks: slots.some(({ isYoung }) => isYoung),
  };
}

/** A reboot says nothing about the program, whether it was orderly or not. */
const hasEndedWithHost = ({ status }: Task): boolean =>
  status !== undefined &&
  (status.container?.stoppedWithHost || status.err === withHostText || status.err.includes(lostText));

const hasEndedItself = (task: Task): boolean => hasFailed(task) || stateOf(task) === TaskState.COMPLETE;

/** After a rollback, a task that a start-first update should have replaced stays, and the later ones are history. */
function withoutAbandoned(history: readonly Task[]): readonly Task[] {
  const wanted = history.findIndex(isWanted);
  if (wanted >= 0) return history.slice(wanted);
  // That task may have ended since.
  const endedAt = ({ status }: Task): number => msOf(status?.appliedAt);
  return history.slice(history.findIndex((task) => history.every((other) => endedAt(other) <= endedAt(task))));
}

/** @returns whether failures at this interval are likely to go on, so long after the last one. */
export const goesOn = (periodMs: number, sinceMs: number): boolean =>
  periodMs < longestLoopMs && sinceMs < 2 * periodMs + calmMs;

/** @param history the tasks of a slot, latest first. */
function slotOf(service: Service, history: readonly Task[], down: ReadonlySet<string>, now: number): Slot {
  const [latest, previous] = history as readonly [Task, ...Task[]];
  const { restart, runtime } = service.spec?.task ?? {};
  const mayComplete =
    hasFinished(latest) ||
    (restart !== undefined && restart.condition !== RestartPolicy_RestartCondition.ANY) ||
    (restart?.delay?.seconds ?? 0n) >= periodicSeconds;
  const isCrash = (task: Task): boolean =>
    !hasEndedWithHost(task) && (hasFailed(task) || (stateOf(task) === TaskState.COMPLETE && !mayComplete));
  const runs = (task: Task): boolean => isReady(task) && !down.has(task.nodeId);
  const crashed = [latest, previous].find((task) => task !== undefined && isCrash(task));
  const isOnLostNode = down.has(latest.nodeId) && stateOf(latest) <= TaskState.RUNNING;
  const own = latest.status && withSuccessorWait(latest.status, undefined);
  const causes = waitsOf(own);
  const step = waitAmong(causes, ...stepKinds);
  const ownError = own && own.err !== step?.detail ? own.err : '';
  const error =
    (isOnLostNode ? 'its node is down' : ownError) || (crashed && (crashed.status?.err || completedText)) || '';
  const isYoung = isWanted(latest) && (!runs(latest) || now - msOf(latest.status?.appliedAt) < youngMs);
  const relapses = crashesOf(history, isCrash, now);
  const placed = history.find(({ nodeId }) => nodeId !== '')?.nodeId ?? '';
  const failures = history.slice(0, relapses.crashes > 0 ? 3 : 2).filter(isCrash);
  const slot = (state: Slot['state']): Slot => ({
    state,
    error: state === 'missing' ? error || (step?.detail ?? '') : error,
    wait: isOnLostNode ? undefined : causes.find((wait) => wait !== step),
    ...relapses,
    troubledOn: down.has(placed) ? [placed] : failures.map(({ nodeId }) => nodeId),
    isYoung,
    nodeId: (ownError ? latest : crashed)?.nodeId ?? '',
    isGivenUp: !isWanted(latest),
  });
  if (history.some((task) => isWanted(task) && runs(task))) return slot('running');
  const ended = latest.desiredState === TaskState.READY ? previous : latest;
  if (mayComplete && ended !== undefined && stateOf(ended) === TaskState.COMPLETE) return slot('done');
  // During an update, the new task may have to wait for the port or the place of the old one.
  const isReplacing = history.slice(1).some(runs);
  const { healthcheck, stopGracePeriod } = runtime?.case === 'container' ? runtime.value : {};
  const waits = [healthcheck?.startPeriod, healthcheck?.interval, previous && stopGracePeriod];
  const readyMs = Math.max(
    startMs,
    stateOf(latest) === TaskState.STARTING ? (latest.expectedPorts?.timeoutMs ?? 0) : 0,
  );
  const isInTime =
    now - createdAt(latest) < waits.reduce((sum, wait) => sum + Number(wait?.seconds ?? 0n) * 1000, readyMs);
  const isUpdate = crashed !== undefined && crashed !== latest && !hasSameSpec(crashed, latest);
  return slot(isInTime && (error === '' || isReplacing || (isUpdate && !ownError)) ? 'starting' : 'missing');
}

const hasSameSpec = (one: Task, other: Task): boolean => one.specVersion?.index === other.specVersion?.index;

/** @returns no crashes unless the last tasks have all crashed, and the latest one has not outlived them by far. */
function crashesOf(
  history: readonly Task[],
  isCrash: (task: Task) => boolean,
  now: number,
): Pick<Slot, 'crashes' | 'hasRelapses'> {
  const [latest, previous, ...older] = history;
  if (latest === undefined || previous === undefined || !isWanted(latest)) return { crashes: 0, hasRelapses: false };
  // A restart keeps the version. An update may have fixed the cause.
  const row = [previous, ...older];
  const end = row.findIndex((task) => !isCrash(task) || !hasSameSpec(task, latest));
  const crashes = end < 0 ? row.length : end;
  const periodMs = createdAt(latest) - createdAt(previous);
  const sinceMs = now - createdAt(latest);
  // One kill is enough if the limit that caused it is still the same.
  const hitLimit = crashes > 0 && !!memoryLimitIn(evidenceIn(previous.status?.err ?? '') ?? '');
  const isRecent = sinceMs < Math.min(2 * periodMs + calmMs, longestLoopMs);
  return {
    crashes: crashes >= 2 && goesOn(periodMs, sinceMs) ? crashes : 0,
    hasRelapses: isRecent && (hitLimit || (crashes >= 2 && periodMs < longestRelapseMs)),
  };
}
