/** The orchestrator's rules for the run of a scheduled job. They change nothing for other services. */
import { clone, equals } from '@bufbuild/protobuf';
import {
  ScheduleStatus_Run as Run,
  type Service,
  ServiceSchema,
  type Task,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, UpdateStatus_UpdateState as UpdateState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import {
  createdMs,
  isAlive,
  isDone,
  isOutdated,
  isStopping,
  isWanted,
  setDesiredState,
  stateOf,
} from '../../model/tasks.ts';
import { answerClients, nextMs } from './status.ts';

const isOpen = (task: Task): boolean => isWanted(task) && !isDone(task);

function tasksOfRun(tx: ReadTransaction, { id, jobStatus }: Service): Task[] {
  const index = jobStatus?.jobIteration?.index ?? 0n;
  return tx.tasksByService(id).filter((task) => task.jobIteration?.index === index);
}

/** No task starts between runs, or beside one that has not stopped yet. That includes a task on an unreachable node. */
export function mayCreateTasks(tx: ReadTransaction, { id, scheduleStatus: status }: Service): boolean {
  return status === undefined || (status.run === Run.RUNNING && !tx.tasksByService(id).some(isStopping));
}

/** Retries end when the next run is due, or a job that always fails would never leave its first run. */
export function mayRetry(tx: ReadTransaction, service: Service, now: number): boolean {
  const status = service.scheduleStatus;
  return status === undefined || (now < nextMs(status) && mayCreateTasks(tx, service));
}

/** @returns whether no container of the job runs, and none will start unless a new run begins. */
export function isAtRest(tx: ReadTransaction, service: Service): boolean {
  const tasks = tx.tasksByService(service.id);
  if (tasks.some(isStopping)) return false;
  const open = tasks.filter(isOpen);
  if (open.length === 0) return service.scheduleStatus?.run !== Run.RUNNING;
  return open.every(({ desiredState }) => desiredState === TaskState.READY);
}

/** An update leaves a run alone, except for tasks without a node: it may have corrected their constraints. */
export function dropOutdatedTasks(tx: WriteTransaction, service: Service): void {
  if (service.scheduleStatus?.run !== Run.RUNNING) return;
  for (const task of tasksOfRun(tx, service))
    if (!tx.isFull && isWanted(task) && stateOf(task) < TaskState.ASSIGNED && isOutdated(tx, service, task))
      setDesiredState(tx, task.id, TaskState.REMOVE);
}

/** Stores the failures and the end of a run, because its tasks will be deleted. Call it when all due tasks exist. */
export function recordRun(tx: WriteTransaction, stored: Service, now: number): void {
  if (stored.scheduleStatus?.run !== Run.RUNNING) return;
  const service = clone(ServiceSchema, stored);
  const isOver = mayCreateTasks(tx, stored) && !tasksOfRun(tx, stored).some(isOpen);
  noteResult(tx, service, isOver, now);
  if (!equals(ServiceSchema, service, stored)) tx.update('service', service);
}

/** Writes the state of the run into a copy of the service. */
export function noteResult(tx: ReadTransaction, service: Service, isOver: boolean, now: number): void {
  const { scheduleStatus: status, spec } = service;
  if (status === undefined) return;
  const tasks = tasksOfRun(tx, service).filter(({ desiredState }) => desiredState !== TaskState.REMOVE);
  const total = spec?.mode.case === 'replicatedJob' ? Number(spec.mode.value.totalCompletions) : undefined;
  const slots = [...Map.groupBy(tasks, (task) => (total === undefined ? task.nodeId : task.slot)).values()];
  const unfinished = slots.filter((slot) => !slot.some(isDone));
  if (isOver && slots.length - unfinished.length >= (total ?? Math.max(1, slots.length))) {
    Object.assign(status, { run: Run.COMPLETE, failure: '', missed: undefined });
    answerClients(service, UpdateState.COMPLETED, 'job complete', now);
    return;
  }
  const failed = unfinished
    .flat()
    .filter((task) => (isOver ? !isAlive(task) || !isWanted(task) : hasFailed(task)))
    .sort((a, b) => createdMs(a) - createdMs(b))
    .at(-1);
  if (failed) status.failure = failed.status?.err || 'a task had to leave its node before it completed';
  else if (!isOver) return;
  else if (tasks.length === 0) status.failure = 'it had no task: check its constraints, replicas and nodes';
  else status.failure ||= 'a task did not complete';
  if (isOver) status.run = Run.FAILED;
  // A client does not wait for retries without a limit.
  if (service.updateStatus === undefined && (isOver || !failed?.spec?.restart?.maxAttempts))
    answerClients(service, UpdateState.PAUSED, `the run failed: ${status.failure}`, now);
}

const hasFailed = (task: Task): boolean => [TaskState.FAILED, TaskState.REJECTED].includes(stateOf(task));
