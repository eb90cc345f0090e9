import { clone, create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { type Service, ServiceSchema, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  UpdateStatus_UpdateState as State,
  type UpdateConfig,
  UpdateStatusSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../store/index.ts';

/** Pauses or rolls back an update after a failed task, as configured. @returns whether the update ended. */
export function actOnFailure(
  tx: WriteTransaction,
  service: Service,
  task: Task,
  config: UpdateConfig,
  now: number,
): boolean {
  // Clients end with this message, often before they have shown the task.
  const cause = `due to failure or early termination of task ${task.id}${task.status?.err ? `: ${task.status.err}` : ''}`;
  const isRollback = service.updateStatus?.state === State.ROLLBACK_STARTED;
  if (config.failureAction === FailureAction.CONTINUE) return false;
  if (isRollback) setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, `rollback paused ${cause}`, now);
  else if (rollsBack(service, config)) rollBack(tx, service.id, cause);
  else setUpdateStatus(tx, service.id, State.PAUSED, `update paused ${cause}`, now);
  return true;
}

/**
 * Ends an update because the next task's successor could not start. `continue` cannot apply, as it would stop that task.
 * @param hasBegun the update has replaced other tasks.
 */
export function refuse(
  tx: WriteTransaction,
  service: Service,
  reason: string,
  config: UpdateConfig,
  hasBegun: boolean,
  now: number,
): void {
  const cause = `before it stopped ${hasBegun ? 'another' : 'a'} task: ${reason}`;
  if (service.updateStatus?.state === State.ROLLBACK_STARTED)
    setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, `rollback paused ${cause}`, now, true);
  else if (!rollsBack(service, config))
    setUpdateStatus(tx, service.id, State.PAUSED, `update paused ${cause}`, now, true);
  else {
    rollBack(tx, service.id, cause);
    // With no task to replace, the rollback would complete at once, and clients would exit with 0 and without the cause.
    if (!hasBegun) setUpdateStatus(tx, service.id, State.ROLLBACK_PAUSED, `update rolled back ${cause}`, now, true);
  }
}

/** A rebalancing has changed no spec that could be restored. */
const rollsBack = (service: Service, { failureAction }: UpdateConfig): boolean =>
  failureAction === FailureAction.ROLLBACK && service.previousSpec !== undefined && service.displacedTasks.length === 0;

/** Restores the previous spec. */
function rollBack(tx: WriteTransaction, id: string, cause: string): void {
  const stored = tx.get('service', id);
  if (!stored?.previousSpec) return;
  const service = clone(ServiceSchema, stored);
  service.spec = service.previousSpec;
  service.specVersion = service.previousSpecVersion;
  service.previousSpec = undefined;
  service.previousSpecVersion = undefined;
  service.updateStatus ??= create(UpdateStatusSchema);
  service.updateStatus.state = State.ROLLBACK_STARTED;
  service.updateStatus.message = `update rolled back ${cause}`;
  tx.update('service', service);
}

export function setUpdateStatus(
  tx: WriteTransaction,
  id: string,
  state: State,
  message: string,
  now: number,
  isRefused = false,
): void {
  const stored = tx.get('service', id);
  if (!stored) return;
  const service = clone(ServiceSchema, stored);
  service.updateStatus ??= create(UpdateStatusSchema);
  service.updateStatus.state = state;
  service.updateStatus.message = message;
  service.updateStatus.isRefused = isRefused;
  if (state === State.COMPLETED) service.displacedTasks = [];
  if (state === State.UPDATING) service.updateStatus.startedAt = timestampFromMs(now);
  if (state === State.COMPLETED || state === State.ROLLBACK_COMPLETED)
    service.updateStatus.completedAt = timestampFromMs(now);
  tx.update('service', service);
}
