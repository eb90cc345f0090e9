import { clone, create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { continuesLabel, deploymentLabel } from '../../../base/containers/compose-labels.ts';
import { completedText } from '../../../base/containers/evidence.ts';
import { addressOf } from '../../../base/labels/index.ts';
import { stackLabel } from '../../../base/policy/index.ts';
import { type Service, ServiceSchema, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  UpdateStatus_UpdateState as State,
  TaskState,
  type UpdateStatus,
  UpdateStatusSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { setbackOf } from '../../../base/swarmkit/waits.ts';
import { allPorts, lacksFailureAction } from '../../spec/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import { serviceName } from '../data/data.ts';
import { directionOf, failureActionOf } from '../data/update-defaults.ts';
import { stateOf } from '../model/tasks.ts';
import { routesOf } from './https/sites.ts';

/** Pauses or rolls back an update after a failed task, as configured. @returns whether the update ended. */
export function actOnFailure(tx: WriteTransaction, service: Service, task: Task, now: number): boolean {
  const error = task.status?.err || (stateOf(task) === TaskState.COMPLETE && completedText);
  // Clients end with this message, often before they have shown the task.
  const cause = (advice = ''): string =>
    `due to failure or early termination of task ${task.id}${advice}${error ? `: ${error}` : ''}`;
  if (failureActionOf(tx, service) === FailureAction.CONTINUE) return false;
  if (directionOf(service) === 'rollback')
    setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, `rollback paused ${cause()}`, now);
  else if (rollsBack(tx, service)) rollBack(tx, service.id, cause(), false);
  else setUpdateStatus(tx, service.id, State.PAUSED, `update paused ${cause(wayBack(service))}`, now);
  return true;
}

/** It precedes the task's error, whose quotation of the output some readers cut off. */
const wayBack = (service: Service): string =>
  service.previousSpec && !service.previousNeverRan && lacksFailureAction(service.spec?.update)
    ? ` (the new version may have changed the service's data: if the former one can still use it, run "skein service rollback ${serviceName(service)}")`
    : '';

/**
 * Ends an update because the next task's successor could not start. `continue` cannot apply, as it would stop that task.
 * @param hasBegun the update has replaced other tasks.
 */
export function refuse(tx: WriteTransaction, service: Service, reason: string, hasBegun: boolean, now: number): void {
  const cause = `before it stopped ${hasBegun ? 'another' : 'a'} task: ${reason}`;
  // The version that works still runs everywhere. With the spec that was asked for, a new login suffices to go on.
  const keepsSpec = !hasBegun && lacksFailureAction(service.spec?.update) && !changesEntrances(service);
  const refused = { isRefused: true, lackedSuccessor: true };
  if (directionOf(service) === 'rollback')
    setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, `rollback paused ${cause}`, now, refused);
  else if (keepsSpec || !rollsBack(tx, service))
    setUpdateStatus(tx, service.id, State.PAUSED, `update paused ${cause}`, now, refused);
  else {
    const rollbackCause = rollBack(tx, service.id, cause, true);
    // With no task to replace, the rollback would complete at once, and clients would exit with 0 and without the cause.
    if (!hasBegun)
      setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, rollbackCause, now, { ...refused, rollbackCause });
  }
}

/** Names and published ports apply at once, so clients have lost the former ones. */
function changesEntrances({ spec, previousSpec }: Service): boolean {
  const [now, before] = [spec, previousSpec].map((each) => [
    ...routesOf(each).map(addressOf),
    ...allPorts(each?.endpoint).map(({ publishedPort, protocol }) => `${publishedPort}/${protocol}`),
  ]);
  return before?.some((entrance) => !now?.includes(entrance)) ?? false;
}

/** A client that asks only now still learns why an update was rolled back. */
export function complete(tx: WriteTransaction, service: Service, now: number): void {
  const setback = setbackOf(service.updateStatus);
  const cause = setback.rollbackCause && `: ${setback.rollbackCause}`;
  if (directionOf(service) === 'update') setUpdateStatus(tx, service.id, State.COMPLETED, 'update completed', now);
  else
    setUpdateStatus(tx, service.id, State.ROLLBACK_COMPLETED, `rollback completed${cause}`, now, cause ? setback : {});
}

const rollsBack = (tx: WriteTransaction, service: Service): boolean =>
  service.previousSpec !== undefined && failureActionOf(tx, service) === FailureAction.ROLLBACK;

/** Restores the previous spec. @returns the message. */
function rollBack(tx: WriteTransaction, id: string, cause: string, lackedSuccessor: boolean): string {
  const message = `update rolled back ${cause}`;
  const stored = tx.get('service', id);
  if (!stored?.previousSpec) return message;
  const service = clone(ServiceSchema, stored);
  service.spec = service.previousSpec;
  service.specVersion = service.previousSpecVersion;
  keepDeployment(tx, stored, service);
  service.previousSpec = undefined;
  service.previousSpecVersion = undefined;
  service.updateStatus ??= create(UpdateStatusSchema);
  Object.assign(service.updateStatus, {
    state: State.ROLLBACK_STARTED,
    message,
    rollbackCause: message,
    lackedSuccessor,
  });
  tx.update('service', service);
  return message;
}

/** The failed update stays its stack's latest deployment. Otherwise `stack rollback` would undo the one before it. */
function keepDeployment(tx: WriteTransaction, failed: Service, restored: Service): void {
  const labelOf = ({ spec }: Service, key: string) => spec?.annotations?.labels[key];
  const numberOf = (service: Service): number => Number(labelOf(service, deploymentLabel)) || 0;
  const labels = restored.spec?.annotations?.labels;
  if (!labels || numberOf(restored) === 0) return;
  const stack = tx.list('service').filter((other) => labelOf(other, stackLabel) === labels[stackLabel]);
  // `service update` brings no number of its own.
  const isNumbered = numberOf(failed) > numberOf(restored);
  labels[deploymentLabel] = String(isNumbered ? numberOf(failed) : Math.max(0, ...stack.map(numberOf)) + 1);
  const continued = isNumbered ? labelOf(failed, continuesLabel) : undefined;
  if (continued === undefined) delete labels[continuesLabel];
  else labels[continuesLabel] = continued;
}

export function setUpdateStatus(
  tx: WriteTransaction,
  id: string,
  state: State,
  message: string,
  now: number,
  { isRefused = false, rollbackCause = '', lackedSuccessor = false }: Partial<UpdateStatus> = {},
): void {
  const stored = tx.get('service', id);
  if (!stored) return;
  const service = clone(ServiceSchema, stored);
  service.updateStatus ??= create(UpdateStatusSchema);
  Object.assign(service.updateStatus, { state, message, isRefused, rollbackCause, lackedSuccessor });
  if (state === State.UPDATING) service.updateStatus.startedAt = timestampFromMs(now);
  if (state === State.COMPLETED || state === State.ROLLBACK_COMPLETED)
    service.updateStatus.completedAt = timestampFromMs(now);
  tx.update('service', service);
}
