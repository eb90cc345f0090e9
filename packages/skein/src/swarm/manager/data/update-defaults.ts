/** Chooses the order of an update and its action on failure, if the user has not. */

import { isSystemPath } from '../../../base/host/system-path.ts';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskSpec_HttpsPart } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  Mount_Type,
  UpdateConfig_UpdateOrder as Order,
  UpdateStatus_UpdateState as State,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { cacheLabel, lacksFailureAction, lacksOrder } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { hasOldSpec, stateOf } from '../model/tasks.ts';
import { Kind } from './claims.ts';
import { anonymousOf, mountsOf } from './data.ts';

export type Direction = 'update' | 'rollback';

export const directionOf = ({ updateStatus }: Service): Direction =>
  updateStatus?.state === State.ROLLBACK_STARTED ? 'rollback' : 'update';

/** @returns whether the service's tasks can change files that outlast them, also in a `VOLUME` of their image. */
export function writesData(tx: ReadTransaction, service: Service): boolean {
  const isMounted = mountsOf(service.spec?.task).some(({ type, readOnly, source, volumeOptions }) =>
    readOnly
      ? false
      : type === Mount_Type.BIND
        ? !isSystemPath(source)
        : type !== Mount_Type.TMPFS && volumeOptions?.labels[cacheLabel] !== 'true',
  );
  return (
    isMounted ||
    tx.tasksByService(service.id).some(
      ({ slot, status }) =>
        status?.container?.slotVolumes?.names.length ||
        // A node of 0.5.0 does not name them.
        anonymousOf(tx, { service, slot }).some(({ kind }) => kind !== Kind.FREE),
    )
  );
}

/** A site starts first, because a bad release then fails no request. A program that has to run alone does so in a rollback, too. */
export function startsFirst(tx: ReadTransaction, service: Service, direction = directionOf(service)): boolean {
  const { spec } = service;
  if (!lacksOrder(spec?.[direction])) return spec?.[direction]?.order === Order.START_FIRST;
  const runsAlone = !lacksOrder(spec?.update) && spec?.update?.order === Order.STOP_FIRST;
  return spec?.task?.https === TaskSpec_HttpsPart.BACKEND && !runsAlone && !writesData(tx, service);
}

/** @returns false if no program with the service's spec has run, and none is about to. */
export const mayHaveRun = (tx: ReadTransaction, service: Service): boolean =>
  tx.tasksByService(service.id).some((task) => {
    const state = stateOf(task);
    if (hasOldSpec(tx, service, task) || state === TaskState.REJECTED || task.status?.container?.neverStarted)
      return false;
    return state >= TaskState.STARTING || (task.desiredState === TaskState.RUNNING && state >= TaskState.ASSIGNED);
  });

/** The former version may not be able to read the files that the new one has changed. */
export function failureActionOf(
  tx: ReadTransaction,
  service: Service,
  direction = directionOf(service),
): FailureAction {
  const config = service.spec?.[direction];
  if (config && !lacksFailureAction(config)) return config.failureAction;
  const returns = direction === 'update' && !service.previousNeverRan;
  const mayHaveWritten = (): boolean =>
    writesData(tx, service) && (service.hasFailedBetween || mayHaveRun(tx, service));
  return returns && !mayHaveWritten() ? FailureAction.ROLLBACK : FailureAction.PAUSE;
}
