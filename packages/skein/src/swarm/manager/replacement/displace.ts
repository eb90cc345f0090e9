/** Replaces tasks although their spec is current. That is an update like any other. */
import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  UpdateStatus_UpdateState as State,
  TaskState,
  UpdateStatusSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { startsFirst } from '../data/update-defaults.ts';
import { isOutdated, isWanted, stateOf } from '../model/tasks.ts';

export const isUpdating = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === State.UPDATING || updateStatus?.state === State.ROLLBACK_STARTED;

/** @returns whether tasks with an earlier spec run. `displaceTasks` would replace those, too. */
export function isBehind(tx: ReadTransaction, service: Service): boolean {
  const running = tx.tasksByService(service.id).filter((task) => isWanted(task) && stateOf(task) === TaskState.RUNNING);
  return running.some((task) => isOutdated(tx, { ...service, displacedTasks: [] }, task));
}

/** @returns whether the service has no running task while one of them is replaced. */
export function pausesService(tx: ReadTransaction, service: Service): boolean {
  const running = tx.tasksByService(service.id).filter((task) => isWanted(task) && stateOf(task) === TaskState.RUNNING);
  return running.length <= 1 && !startsFirst(tx, service, 'update');
}

export function displaceTasks(
  tx: WriteTransaction,
  service: Service,
  tasks: readonly Task[],
  message: string,
  now: number,
): void {
  const updateStatus = create(UpdateStatusSchema, { state: State.UPDATING, message, startedAt: timestampFromMs(now) });
  tx.update('service', { ...service, displacedTasks: tasks.map(({ id }) => id), updateStatus });
}
