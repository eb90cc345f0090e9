/** The changes of a job's status. They work on a copy of the service, which the caller stores. */
import { create } from '@bufbuild/protobuf';
import { timestampFromMs, timestampMs } from '@bufbuild/protobuf/wkt';
import {
  ScheduleStatus_Run as Run,
  type ScheduleStatus,
  ScheduleStatusSchema,
  type Service,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  JobStatusSchema,
  UpdateStatus_UpdateState as UpdateState,
  UpdateStatusSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { dueAfter, type Schedule, scheduleOf, scheduleProblems, scheduleToleranceMs } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { isDone, isWanted } from '../../model/tasks.ts';

export const nextMs = ({ next }: ScheduleStatus): number => (next ? timestampMs(next) : 0);
const servedMs = ({ served }: ScheduleStatus): number => (served ? timestampMs(served) : 0);

/**
 * Decides whether a job runs after its creation or an update. Without a schedule it always does. With one, only
 * `service update --force` runs it.
 * @param before the stored service, if this is an update.
 */
export function planJob(
  tx: ReadTransaction,
  service: Service,
  now: number,
  { before, isRollback = false }: { before?: Service | undefined; isRollback?: boolean } = {},
): void {
  followLabels(tx, service, now);
  const status = service.scheduleStatus;
  if (status === undefined) {
    service.updateStatus = undefined;
    beginIteration(service, now);
  } else if (before && !isRollback && forceOf(service) > forceOf(before)) {
    // The way out after a clock was far ahead. Smaller differences are those between managers.
    serve(status, servedMs(status) > now + scheduleToleranceMs ? now : Math.max(now, servedMs(status)));
    service.updateStatus = undefined;
    beginIteration(service, now);
  } else {
    service.jobStatus ??= create(JobStatusSchema, { jobIteration: { index: 0n } });
    const isAwaited = before?.scheduleStatus?.run === Run.RUNNING && before.updateStatus === undefined;
    if (!isAwaited) answerClients(service, UpdateState.COMPLETED, 'job scheduled', now);
  }
}

const forceOf = ({ spec }: Service): bigint => spec?.task?.forceUpdate ?? 0n;

/**
 * The `docker` command waits until a job has completed, unless its update has ended. So a scheduled job has an update
 * status, except while a client waits for the run that it forced.
 */
export function answerClients(service: Service, state: UpdateState, message: string, now: number): void {
  const time = timestampFromMs(now);
  const completedAt = state === UpdateState.COMPLETED ? time : undefined;
  service.updateStatus = create(UpdateStatusSchema, { state, message, startedAt: time, completedAt });
}

/** @returns false if the labels have changed, or were stored by a dockerd or an earlier release. */
export function followsLabels(service: Service): boolean {
  const [labels, status] = [scheduleOf(service.spec), service.scheduleStatus];
  if (status === undefined) return validSchedule(service) === undefined;
  return labels?.expression === status.expression && labels.timeZone === status.timeZone;
}

const validSchedule = ({ spec }: Service): Schedule | undefined =>
  spec && scheduleProblems(spec).length === 0 ? scheduleOf(spec) : undefined;

/** Takes over the schedule of the labels. Its due times in the past do not count. */
export function followLabels(tx: ReadTransaction, service: Service, now: number): void {
  if (followsLabels(service)) return;
  const schedule = validSchedule(service);
  if (schedule === undefined) {
    service.scheduleStatus = undefined;
    return;
  }
  const isRunning = tx.tasksByService(service.id).some((task) => isWanted(task) && !isDone(task));
  service.scheduleStatus ??= create(ScheduleStatusSchema, { run: isRunning ? Run.RUNNING : Run.NONE });
  Object.assign(service.scheduleStatus, schedule);
  serve(service.scheduleStatus, Math.max(now, servedMs(service.scheduleStatus)));
}

/** Begins one run for all due times up to now. */
export function beginDueRun(service: Service, status: ScheduleStatus, now: number): void {
  const due = nextMs(status);
  const isOnlyOne = dueAfter(status, due) > now;
  if (!isOnlyOne || now - due > scheduleToleranceMs) status.missed = status.next;
  serve(status, isOnlyOne ? due : now);
  beginIteration(service, now);
}

function serve(status: ScheduleStatus, time: number): void {
  status.served = timestampFromMs(time);
  status.next = timestampFromMs(dueAfter(status, time));
}

function beginIteration(service: Service, now: number): void {
  const index = service.jobStatus ? (service.jobStatus.jobIteration?.index ?? 0n) + 1n : 0n;
  service.jobStatus = create(JobStatusSchema, { jobIteration: { index }, lastExecution: timestampFromMs(now) });
  if (service.scheduleStatus) service.scheduleStatus.run = Run.RUNNING;
}
