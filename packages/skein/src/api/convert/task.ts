/** swarmkit's Task → Docker's (moby daemon/cluster/convert/task.go). */

import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import {
  ContainerStatusSchema,
  PortStatusSchema,
  TaskState,
  type TaskStatus,
  TaskStatusSchema,
  TaskWait_RefusalSchema,
  TaskWaitSchema,
  VolumeAttachmentSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { storedWaits, waitsOf } from '../../base/swarmkit/waits.ts';
import { always, field, optional, readOnly, struct, table } from './codec.ts';
import { annotations, genericResource, meta, version } from './common.ts';
import { portConfig } from './endpoint.ts';
import { networkAttachment } from './network.ts';
import { taskSpec } from './task-spec.ts';
import { formatTime, int32, list, text, uint64, words, wordsOf } from './values.ts';

/** Docker's words for the task states. */
export const taskStates = wordsOf(TaskState);
const state = words(taskStates, (word) => `Invalid filter: 'desired-state=${word}'`);

const containerStatus = table(ContainerStatusSchema, [
  always('ContainerID', 'containerId', text),
  always('PID', 'pid', int32),
  always('ExitCode', 'exitCode', int32),
]);

const refusal = table(TaskWait_RefusalSchema, [
  field('Filter', 'filter', text),
  field('Count', 'count', int32),
  field('Subject', 'subject', text),
  field('Detail', 'detail', text),
]);

const wait = table(TaskWaitSchema, [
  field('Kind', 'kind', text),
  field('Detail', 'detail', text),
  field('Service', 'service', text),
  field('Refusals', 'refusals', list(refusal)),
]);

const status = table(TaskStatusSchema, [
  readOnly('Timestamp', ({ timestamp }: TaskStatus) => formatTime(timestamp)),
  field('State', 'state', state),
  field('Message', 'message', text),
  field('Err', 'err', text),
  readOnly('Waits', (stored: TaskStatus) => {
    const waits = storedWaits(...waitsOf(stored));
    return waits.length > 0 ? waits.map(wait.encode) : undefined;
  }),
  optional('ContainerStatus', 'container', containerStatus),
  struct('PortStatus', 'portStatus', table(PortStatusSchema, [field('Ports', 'ports', list(portConfig))])),
]);

export const task = table(TaskSchema, [
  always('ID', 'id', text),
  meta,
  annotations,
  struct('Spec', 'spec', taskSpec),
  field('ServiceID', 'serviceId', text),
  field('Slot', 'slot', uint64),
  field('NodeID', 'nodeId', text),
  struct('Status', 'status', status),
  field('DesiredState', 'desiredState', state),
  field('NetworksAttachments', 'networks', list(networkAttachment)),
  field('GenericResources', 'assignedGenericResources', list(genericResource)),
  optional('JobIteration', 'jobIteration', version),
  field(
    'Volumes',
    'volumes',
    list(
      table(VolumeAttachmentSchema, [
        field('ID', 'id', text),
        field('Source', 'source', text),
        field('Target', 'target', text),
      ]),
    ),
  ),
]);
