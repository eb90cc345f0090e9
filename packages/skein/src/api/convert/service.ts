/** Docker's Service and ServiceSpec ↔ swarmkit's (moby daemon/cluster/convert/service.go). */

import { create } from '@bufbuild/protobuf';
import type * as api from '../../base/engine-api/index.ts';
import {
  ScheduleStatus_Run,
  ScheduleStatusSchema,
  type Service,
  ServiceSchema,
  SpecHistorySchema,
} from '../../base/swarmkit/gen/objects_pb.js';
import {
  GlobalJobSchema,
  GlobalServiceSchema,
  ReplicatedJobSchema,
  ReplicatedServiceSchema,
  type ServiceSpec,
  ServiceSpecSchema,
} from '../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  type JobStatus,
  JobStatusSchema,
  type UpdateConfig,
  UpdateConfigSchema,
  UpdateConfig_UpdateOrder as UpdateOrder,
  UpdateStatus_UpdateState as UpdateState,
  type UpdateStatus,
  UpdateStatusSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { setbackOf } from '../../base/swarmkit/waits.ts';
import { lacksFailureAction, lacksOrder } from '../../swarm/spec/index.ts';
import { invalid } from '../errors.ts';
import { isObject, type JsonObject, member, typeError } from '../json.ts';
import { always, type Field, field, type Member, optional, readOnly, struct, table, unlessZero } from './codec.ts';
import { annotations, meta, version } from './common.ts';
import { endpoint, endpointSpec } from './endpoint.ts';
import { networkAttachmentConfig, taskTemplate } from './task-spec.ts';
import {
  duration,
  enumeration,
  flag,
  float,
  formatTime,
  list,
  text,
  time,
  uint32,
  uint64,
  words,
  wordsOf,
} from './values.ts';

const failureAction = field(
  'FailureAction',
  'failureAction',
  words(wordsOf(FailureAction), (word) => `unrecognized update failure action ${word}`),
);
const order = always(
  'Order',
  'order',
  words(
    { 'stop-first': UpdateOrder.STOP_FIRST, 'start-first': UpdateOrder.START_FIRST },
    (word) => `unrecognized update order ${word}`,
  ),
);

/** A setting that the user has not chosen is left out. Clients send the spec back, and would choose it. */
const choice = <Name extends string>(
  name: Name,
  mark: 'lacksFailureAction' | 'lacksOrder',
  isLacking: (config: UpdateConfig) => boolean,
  { encode, decode }: Field<UpdateConfig, Member<Name, string>>,
): Field<UpdateConfig, Member<Name, string>> => ({
  encode: (config, json) => {
    if (!isLacking(config)) encode(config, json);
  },
  decode: (config, json, path) => {
    decode(config, json, path);
    config[mark] = !member(json, name);
  },
});

const updateConfig = table(UpdateConfigSchema, [
  always('Parallelism', 'parallelism', uint64),
  unlessZero('Delay', 'delay', duration),
  choice('FailureAction', 'lacksFailureAction', lacksFailureAction, failureAction),
  unlessZero('Monitor', 'monitor', duration),
  always('MaxFailureRatio', 'maxFailureRatio', float),
  choice('Order', 'lacksOrder', lacksOrder, order),
]);

const replicated = table(ReplicatedServiceSchema, [always('Replicas', 'replicas', uint64)]);
const replicatedJob = table(ReplicatedJobSchema, [
  always('MaxConcurrent', 'maxConcurrent', uint64),
  always('TotalCompletions', 'totalCompletions', uint64),
]);

/** One of four modes; the default is one replica. */
const mode: Field<ServiceSpec, Member<'Mode', api.ServiceMode>> = {
  encode: ({ mode }, json) => {
    json.Mode = encodeMode(mode);
  },
  decode: (spec, json, path) => {
    const given = member(json, 'Mode') ?? {};
    if (!isObject(given)) throw typeError(given, `${path}.Mode`, 'swarm.ServiceMode');
    spec.mode = decodeMode(given, `${path}.Mode`);
  },
};

function encodeMode(mode: ServiceSpec['mode']): api.ServiceMode {
  if (mode.case === 'replicated') return { Replicated: replicated.encode(mode.value) };
  if (mode.case === 'replicatedJob') return { ReplicatedJob: replicatedJob.encode(mode.value) };
  return mode.case === 'global' ? { Global: {} } : mode.case === 'globalJob' ? { GlobalJob: {} } : {};
}

function decodeMode(given: JsonObject, path: string): ServiceSpec['mode'] {
  const kinds = ['Replicated', 'Global', 'ReplicatedJob', 'GlobalJob'] as const;
  const [kind, second] = kinds.filter((each) => member(given, each) !== undefined);
  if (second !== undefined) throw invalid('must specify only one service mode');
  const value = kind === undefined ? {} : member(given, kind);
  if (!isObject(value)) throw typeError(value, `${path}.${kind}`, `swarm.${kind}`);
  switch (kind) {
    case 'Global':
      return { case: 'global', value: create(GlobalServiceSchema) };
    case 'GlobalJob':
      return { case: 'globalJob', value: create(GlobalJobSchema) };
    case 'ReplicatedJob': {
      const maxConcurrent = uint64.decode(member(value, 'MaxConcurrent') ?? 1, `${path}.ReplicatedJob.MaxConcurrent`);
      const total = member(value, 'TotalCompletions');
      const totalCompletions =
        total === undefined ? maxConcurrent : uint64.decode(total, `${path}.ReplicatedJob.TotalCompletions`);
      return { case: 'replicatedJob', value: create(ReplicatedJobSchema, { maxConcurrent, totalCompletions }) };
    }
    default: {
      const replicas = uint64.decode(member(value, 'Replicas') ?? 1, `${path}.Replicated.Replicas`);
      return { case: 'replicated', value: create(ReplicatedServiceSchema, { replicas }) };
    }
  }
}

/** `Networks` of the service itself, used by API versions before 1.25. */
const oldNetworks: Field<ServiceSpec, Member<'TaskTemplate', Pick<api.TaskSpec, 'Networks'>>> = {
  encode: ({ task, networks }, json) => {
    if (networks.length > 0 && (task?.networks.length ?? 0) === 0) {
      json.TaskTemplate = { ...json.TaskTemplate, Networks: list(networkAttachmentConfig).encode(networks) };
    }
  },
  decode: (spec, json, path) => {
    const networks = member(json, 'Networks');
    if (networks === undefined || spec.task === undefined || spec.task.networks.length > 0) return;
    spec.task.networks = list(networkAttachmentConfig).decode(networks, `${path}.Networks`);
  },
};

export const serviceSpec = table(ServiceSpecSchema, [
  annotations,
  {
    ...struct('TaskTemplate', 'task', taskTemplate),
    decode: (spec: ServiceSpec, json: JsonObject, path: string) => {
      spec.task = taskTemplate.decode(member(json, 'TaskTemplate') ?? {}, `${path}.TaskTemplate`);
    },
  },
  oldNetworks,
  mode,
  optional('UpdateConfig', 'update', updateConfig),
  optional('RollbackConfig', 'rollback', updateConfig),
  optional('EndpointSpec', 'endpoint', endpointSpec),
]);

const { unknown: _noWord, ...updateStates } = wordsOf(UpdateState);

const updateStatus = table(UpdateStatusSchema, [
  field(
    'State',
    'state',
    words(updateStates, (word) => `invalid UpdateState: "${word}"`),
  ),
  optional('StartedAt', 'startedAt', time),
  optional('CompletedAt', 'completedAt', time),
  field('Message', 'message', text),
  readOnly('RollbackCause', (status: UpdateStatus) => setbackOf(status).rollbackCause || undefined),
  readOnly('LackedSuccessor', (status: UpdateStatus) => setbackOf(status).lackedSuccessor || undefined),
]);

const jobStatus = table(JobStatusSchema, [
  struct('JobIteration', 'jobIteration', version),
  {
    ...readOnly('LastExecution', ({ lastExecution }: JobStatus) => formatTime(lastExecution)),
    decode: optional('LastExecution', 'lastExecution', time).decode,
  },
]);

const scheduleStatus = table(ScheduleStatusSchema, [
  always('Expression', 'expression', text),
  always('TimeZone', 'timeZone', text),
  optional('NextRun', 'next', time),
  always('LastRunState', 'run', enumeration(ScheduleStatus_Run, 'LastRunState')),
  field('Error', 'failure', text),
]);

const specHistory = table(SpecHistorySchema, [
  optional('ChangedAt', 'changedAt', time),
  field('Repeats', 'repeats', uint32),
  field('IsRolledBack', 'isRolledBack', flag),
]);

export const specHistoryOf = ({ specHistory: history }: Service) => history && specHistory.encode(history);

/** The service as GET /services/{id} returns it. */
export const service = table(ServiceSchema, [
  always('ID', 'id', text),
  meta,
  struct('Spec', 'spec', serviceSpec),
  optional('PreviousSpec', 'previousSpec', serviceSpec),
  endpoint,
  optional('UpdateStatus', 'updateStatus', updateStatus),
  optional('JobStatus', 'jobStatus', jobStatus),
  optional('ScheduleStatus', 'scheduleStatus', scheduleStatus),
]);
