/**
 * Makes the `docker` command fail when its update has failed. It exits with 0 after a rollback, and with 1 only for a paused
 * update (docker/cli service/progress). Its `inspect` asks for defaults, so users and scripts never see this view.
 */

import { create } from '@bufbuild/protobuf';
import type { Service } from '../../base/swarmkit/gen/objects_pb.js';
import { UpdateStatus_UpdateState as State, UpdateStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { setbackOf } from '../../base/swarmkit/waits.ts';
import { isOutdated, isReady, isServing } from '../../swarm/manager/model/tasks.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';

export function forDockersWait(tx: ReadTransaction, service: Service): Service {
  const message = failureOf(tx, service);
  if (message === undefined) return service;
  return { ...service, updateStatus: create(UpdateStatusSchema, { state: State.PAUSED, message }) };
}

function failureOf(tx: ReadTransaction, service: Service): string | undefined {
  const { state = State.UNKNOWN } = service.updateStatus ?? {};
  const { rollbackCause } = setbackOf(service.updateStatus);
  // This cannot wait for the rollback's end: the command's own timer may end it with 0 before.
  if (rollbackCause) return rollbackCause;
  if (state !== State.UNKNOWN && state !== State.COMPLETED) return undefined;
  return tx
    .tasksByService(service.id)
    .find((task) => isServing(task) && !isReady(task) && !isOutdated(tx, service, task))?.status?.err;
}
