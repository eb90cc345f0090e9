import type * as api from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/index.ts';
import { type ContainerSpec, type TaskSpec, TaskSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import {
  NetworkAttachmentConfigSchema,
  PlacementPreferenceSchema,
  PlacementSchema,
  ResourceRequirementsSchema,
  ResourcesSchema,
  RestartPolicy_RestartCondition as RestartCondition,
  RestartPolicySchema,
  SpreadOverSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { invalid } from '../errors.ts';
import { isObject, member } from '../json.ts';
import { always, type Field, field, type JsonOf, type Member, optional, readOnly, table } from './codec.ts';
import { driver, platform, resources } from './common.ts';
import { containerSpec } from './container.ts';
import { duration, int64, list, map, strings, text, uint64, wide, words } from './values.ts';

/** dockerd's error when the runtime and the given specs do not match (convert.ErrMismatchedRuntime). */
const mismatchedRuntime = 'mismatched Runtime and *Spec fields';

const limits = table(ResourcesSchema, [
  field('NanoCPUs', 'nanoCpus', int64),
  field('MemoryBytes', 'memoryBytes', int64),
]);

const requirements = table(ResourceRequirementsSchema, [
  optional('Limits', 'limits', limits),
  optional('Reservations', 'reservations', resources),
  optional('SwapBytes', 'swapBytes', int64),
  optional('MemorySwappiness', 'memorySwappiness', int64),
]);

/** Resources, including Limits.Pids, which swarmkit keeps in the container spec. */
const resourcesWithPids: Field<
  TaskSpec,
  Member<'Resources', JsonOf<typeof requirements> & { Limits?: { Pids?: api.Int64 } }>
> = {
  encode: (spec, json) => {
    if (spec.resources !== undefined) json.Resources = requirements.encode(spec.resources);
    const pids = containerOf(spec)?.pidsLimit ?? 0n;
    if (pids !== 0n) json.Resources = { ...json.Resources, Limits: { ...json.Resources?.Limits, Pids: wide(pids) } };
  },
  decode: (spec, json, path) => {
    const found = member(json, 'Resources');
    if (found === undefined) return;
    spec.resources = requirements.decode(found, `${path}.Resources`);
    if (spec.resources.swapBytes !== undefined && (spec.resources.limits?.memoryBytes ?? 0n) === 0n) {
      throw invalid('memory swap provided, but no memory-limit was set');
    }
    const given = isObject(found) ? member(found, 'Limits') : undefined;
    const pids = isObject(given) ? member(given, 'Pids') : undefined;
    const container = containerOf(spec);
    if (pids !== undefined && container !== undefined) {
      container.pidsLimit = int64.decode(pids, `${path}.Resources.Limits.Pids`);
    }
  },
};

function containerOf(spec: TaskSpec): ContainerSpec | undefined {
  return spec.runtime.case === 'container' ? spec.runtime.value : undefined;
}

const restartPolicy = table(RestartPolicySchema, [
  {
    encode: ({ condition }, json: Member<'Condition', string>) => {
      json.Condition = restartWords.encode(condition);
    },
    decode: (message, json, path) => {
      const word = member(json, 'Condition');
      // The default condition is "any" (convert.restartPolicyToGRPC).
      message.condition =
        word === undefined || word === '' ? RestartCondition.ANY : restartWords.decode(word, `${path}.Condition`);
    },
  },
  optional('Delay', 'delay', duration),
  always('MaxAttempts', 'maxAttempts', uint64),
  optional('Window', 'window', duration),
]);
const restartWords = words(
  { none: RestartCondition.NONE, 'on-failure': RestartCondition.ON_FAILURE, any: RestartCondition.ANY },
  (word) => `invalid RestartCondition: "${word}"`,
);

const spread = table(SpreadOverSchema, [always('SpreadDescriptor', 'spreadDescriptor', text)]);
const placement = table(PlacementSchema, [
  field('Constraints', 'constraints', strings),
  field('Preferences', 'preferences', list(table(PlacementPreferenceSchema, [optional('Spread', 'spread', spread)]))),
  field('MaxReplicas', 'maxReplicas', uint64),
  field('Platforms', 'platforms', list(platform)),
]);

/** Docker's JSON has no member for the addresses. */
export const networkAttachmentConfig = table(NetworkAttachmentConfigSchema, [
  field('Target', 'target', text),
  field('Aliases', 'aliases', strings),
  field('DriverOpts', 'driverAttachmentOpts', map),
]);

/** The container spec. Plugin and attachment runtimes are rejected: Skein runs containers only. */
const runtime: Field<
  TaskSpec,
  Member<'ContainerSpec', JsonOf<typeof containerSpec>> & Pick<api.TaskSpec, 'NetworkAttachmentSpec'>
> = {
  encode: (spec, json) => {
    if (spec.runtime.case === 'container') json.ContainerSpec = containerSpec.encode(spec.runtime.value);
    if (spec.runtime.case === 'attachment') {
      json.NetworkAttachmentSpec = { ContainerID: spec.runtime.value.containerId };
    }
  },
  decode: (spec, json, path) => {
    const kind = text.decode(member(json, 'Runtime') ?? '', `${path}.Runtime`);
    if (kind === 'plugin') throw new SkeinError('Unimplemented', 'Skein does not run plugins as services.');
    if (kind !== '' && kind !== 'container') throw invalid('unsupported runtime');
    const container = member(json, 'ContainerSpec');
    if (container === undefined) throw invalid(mismatchedRuntime);
    spec.runtime = { case: 'container', value: containerSpec.decode(container, `${path}.ContainerSpec`) };
  },
};

const taskFields = [
  runtime,
  resourcesWithPids,
  optional('RestartPolicy', 'restart', restartPolicy),
  optional('Placement', 'placement', placement),
  field('Networks', 'networks', list(networkAttachmentConfig)),
  optional('LogDriver', 'logDriver', driver),
  always('ForceUpdate', 'forceUpdate', uint64),
] as const;

/** A task's own spec, as inspecting a task shows it. */
export const taskSpec = table(TaskSpecSchema, [
  ...taskFields,
  readOnly('Runtime', ({ runtime }: TaskSpec) => (runtime.case === 'attachment' ? runtime.case : undefined)),
]);

/** A service's task template, which also names its runtime (convert.serviceSpecFromGRPC). */
export const taskTemplate = table(TaskSpecSchema, [
  ...taskFields,
  readOnly('Runtime', ({ runtime }: TaskSpec) => {
    if (runtime.case === 'generic') return runtime.value.kind;
    return runtime.case === 'container' ? runtime.case : undefined;
  }),
]);
