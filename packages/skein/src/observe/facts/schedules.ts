/** Whether a scheduled job runs as it should, from the manager's store. Pure. */
import { type Timestamp, timestampMs } from '@bufbuild/protobuf/wkt';
import { ScheduleStatus_Run, type Service } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { scheduleProblems, scheduleToleranceMs } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import type { ScheduleFacts } from '../model/facts.ts';

const msOf = (time: Timestamp | undefined): number => (time === undefined ? 0 : timestampMs(time));
const textOf = (time: Timestamp | undefined): string => new Date(msOf(time)).toISOString().replace(/\.\d+/, '');

/** @returns undefined for a service without a schedule. */
export function scheduleFacts(tx: ReadTransaction, service: Service, now: number): ScheduleFacts | undefined {
  const { scheduleStatus: status, spec, jobStatus } = service;
  if (status === undefined) {
    const [invalid] = spec ? scheduleProblems(spec) : [];
    return invalid === undefined ? undefined : { invalid };
  }
  const isLongAgo = (time: Timestamp | undefined): boolean => now - msOf(time) > scheduleToleranceMs;
  const isOverdue = isLongAgo(status.next);
  const isSlow = status.run === ScheduleStatus_Run.RUNNING && isLongAgo(jobStatus?.lastExecution);
  return {
    ...(status.failure !== '' && { failure: status.failure }),
    ...((isOverdue || status.missed) && { missed: { due: textOf(status.missed ?? status.next), isOverdue } }),
    ...(msOf(status.served) > now + scheduleToleranceMs && { servedAhead: textOf(status.served) }),
    ...((isOverdue || isSlow) && obstacleOf(tx, service)),
  };
}

function obstacleOf(tx: ReadTransaction, { id }: Service): Pick<ScheduleFacts, 'lostNode' | 'unplaced'> {
  for (const { nodeId, status, desiredState } of tx.tasksByService(id)) {
    const state = status?.state ?? TaskState.NEW;
    const node = tx.get('node', nodeId);
    if (state < TaskState.ASSIGNED) {
      if (desiredState <= TaskState.COMPLETE && status?.err) return { unplaced: status.err };
    } else if (state <= TaskState.RUNNING && node?.status?.state === NodeStatus_State.DOWN) {
      return { lostNode: node.description?.hostname || nodeId };
    }
  }
  return {};
}
