/** Until an update has worked, a service's previous spec is the one that works. New replicas get it, and a rollback leads to it. */

import { create, equals } from '@bufbuild/protobuf';
import { timestampFromMs, timestampMs } from '@bufbuild/protobuf/wkt';
import { RpcError } from '../../../base/index.ts';
import type { Labels } from '../../../base/labels/index.ts';
import { type Service, SpecHistorySchema, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateStatus_UpdateState as State,
  TaskState,
  UpdateStatusSchema,
  VersionSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { slotKey } from '../data/slots.ts';
import { mayHaveRun, writesData } from '../data/update-defaults.ts';
import { comparableSpec } from '../model/comparable-spec.ts';
import {
  createdMs,
  hasFinished,
  hasOldSpec,
  isAlive,
  isJob,
  isReady,
  isSameTemplate,
  isUnfinished,
  isWanted,
  stateOf,
  withTasksOf,
} from '../model/tasks.ts';

/** The tasks of a paused update have recovered if they have been ready for this long. */
const recoveredMs = 60_000;
const youngMs = 24 * 3_600_000;

/** @returns whether an update has yet to show that the service's spec works. */
function isOnTrial(tx: ReadTransaction, service: Service, now: number): boolean {
  if (!service.previousSpec || service.previousNeverRan || isJob(service)) return false;
  const wanted = tx.tasksByService(service.id).filter(isWanted);
  // The leader may not have begun the update yet.
  if (!service.updateStatus) return wanted.some((task) => hasOldSpec(tx, service, task));
  if (!isUnfinished(service)) return hasLoopedSinceUpdate(tx, service, now);
  const steadyMs = service.updateStatus?.state === State.PAUSED ? recoveredMs : 0;
  const works = (task: Task): boolean =>
    isReady(task) &&
    !hasOldSpec(tx, service, task) &&
    now - (task.status?.timestamp ? timestampMs(task.status.timestamp) : 0) >= steadyMs;
  return wanted.length === 0 || !wanted.every(works);
}

/** A program that crashes after the monitoring has completed its update. A much later loop has other causes. */
function hasLoopedSinceUpdate(tx: ReadTransaction, service: Service, now: number): boolean {
  const { state, completedAt } = service.updateStatus ?? {};
  if (state !== State.COMPLETED || !completedAt || now - timestampMs(completedAt) > youngMs) return false;
  const own = tx.tasksByService(service.id).filter((task) => !hasOldSpec(tx, service, task));
  const livedMs = (task: Task): number =>
    (isAlive(task) || !task.status?.timestamp ? now : timestampMs(task.status.timestamp)) - createdMs(task);
  // A host that loses its power ends the tasks of several slots, but each only once.
  const crashed = own.filter((task) => stateOf(task) === TaskState.FAILED).map((task) => slotKey(service, task));
  return (
    new Set(crashed).size < crashed.length &&
    own.every((task) => livedMs(task) < recoveredMs) &&
    !writesData(tx, service)
  );
}

/** @returns the service as a new replica gets it. */
export function workingTemplate(tx: ReadTransaction, service: Service, now: number): Service {
  const { spec, previousSpec, previousSpecVersion } = service;
  // The replicas that an update adds itself come before its status, and get its spec.
  if (!spec || !previousSpec || !isUnfinished(service) || !isOnTrial(tx, service, now)) return service;
  // The former version must not meet files that only the new one has in use.
  const stillRuns = tx.tasksByService(service.id).some((task) => isWanted(task) && hasOldSpec(tx, service, task));
  if (!stillRuns && writesData(tx, service)) return service;
  return { ...service, spec: withTasksOf(spec, previousSpec), specVersion: previousSpecVersion };
}

/** Gives the service a new spec. A running update starts over. */
export function replaceSpec(
  tx: ReadTransaction,
  service: Service,
  spec: ServiceSpec,
  version: bigint,
  now: number,
): void {
  const before = { ...service };
  if (before.spec?.mode.case !== spec.mode.case)
    throw new RpcError('Unimplemented', 'service mode change is not allowed');
  if (before.spec?.annotations?.name !== spec.annotations?.name)
    throw new RpcError('Unimplemented', 'renaming services is not supported');
  const specVersion = create(VersionSchema, { index: version });
  Object.assign(service, { spec, specVersion, updateStatus: undefined });
  const isSame = isSameSpec(before.spec, spec);
  const isScaled = !isSame && isSameSpec(before.spec && { ...before.spec, mode: spec.mode }, spec);
  const history = before.specHistory ?? create(SpecHistorySchema);
  service.specHistory = isSame
    ? { ...history, repeats: history.repeats + 1 }
    : create(SpecHistorySchema, { changedAt: timestampFromMs(now) });
  if (isOnTrial(tx, before, now)) {
    service.hasFailedBetween ||= mayHaveRun(tx, before);
    if (isScaled && service.previousSpec) service.previousSpec = { ...service.previousSpec, mode: spec.mode };
    if (isSameTemplate(before.spec?.task, spec.task)) continueUpdate(service, before, isScaled);
  } else if (!isSame || tx.tasksByService(service.id).some((task) => isWanted(task) && hasOldSpec(tx, service, task))) {
    service.previousSpec = before.spec;
    service.previousSpecVersion = before.specVersion;
    service.previousNeverRan = !hasRun(tx, before);
    service.hasFailedBetween = false;
  }
}

/** The comparison ignores the registry login, which changes no task. */
function isSameSpec(a: ServiceSpec | undefined, b: ServiceSpec): boolean {
  const comparable = (spec: ServiceSpec): ServiceSpec => {
    const task = comparableSpec(spec.task);
    if (task.runtime.case === 'container') task.runtime.value.pullOptions = undefined;
    return { ...spec, task };
  };
  return a !== undefined && equals(ServiceSpecSchema, comparable(a), comparable(b));
}

/** The same tasks are on trial again. Scaling does not continue an update that could stop a further task for a bad one. */
function continueUpdate(service: Service, before: Service, isScaled: boolean): void {
  const { updateStatus } = before;
  const stays = !isUnfinished(before) || (isScaled && updateStatus?.state === State.PAUSED && !updateStatus.isRefused);
  const again = { state: State.UPDATING, message: 'update in progress', startedAt: updateStatus?.startedAt };
  service.updateStatus = stays ? updateStatus : create(UpdateStatusSchema, again);
}

/** @returns false if all tasks of the service's spec have failed, or are not ready yet. */
function hasRun(tx: ReadTransaction, service: Service): boolean {
  if (service.updateStatus && !isUnfinished(service)) return true;
  const own = tx.tasksByService(service.id).filter((task) => !hasOldSpec(tx, service, task));
  const hasServed = (task: Task): boolean =>
    isReady(task) || hasFinished(task) || !!task.status?.container?.listening?.ports.length;
  return own.length === 0 || own.some(hasServed);
}

/** Swaps the current and the previous spec. After an automatic rollback, only that one is completed. */
export function rollBack(service: Service, now: number, labels: Labels | undefined): void {
  const { spec, specVersion, previousSpec, previousSpecVersion, updateStatus } = service;
  if (previousSpec) {
    if (labels && previousSpec.annotations) previousSpec.annotations.labels = { ...labels };
    service.spec = previousSpec;
    service.specVersion = previousSpecVersion;
    service.previousSpec = spec;
    service.previousSpecVersion = specVersion;
  } else if ((updateStatus?.state ?? State.UNKNOWN) < State.ROLLBACK_STARTED)
    throw new RpcError('FailedPrecondition', `service ${service.id} does not have a previous spec`);
  if (service.specHistory) service.specHistory.isRolledBack = true;
  // Jobs have no rollout. Their iteration shows the progress.
  if (isJob(service)) return;
  service.updateStatus = create(UpdateStatusSchema, {
    state: State.ROLLBACK_STARTED,
    message: 'manually requested rollback',
    startedAt: timestampFromMs(now),
  });
}
