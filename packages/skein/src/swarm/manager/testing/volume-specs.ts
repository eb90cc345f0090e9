/** For tests: specs of services with volumes. */
import assert from 'node:assert/strict';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { ServiceSpec, TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type, MountSchema, PlacementSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec } from './cluster.ts';

export type Change = (spec: ServiceSpec) => void;
export interface Options {
  policy?: string | undefined;
  replicas?: number;
  mount?: Omit<MessageInitShape<typeof MountSchema>, '$typeName'>;
  change?: Change | undefined;
}

export const taskOf = (spec: ServiceSpec | undefined) => spec?.task ?? assert.fail();
export const containerOf = (spec: TaskSpec | undefined) =>
  spec?.runtime.case === 'container' ? spec.runtime.value : assert.fail();
export const label =
  (key: string, value: string): Change =>
  (spec) =>
    Object.assign(spec.annotations?.labels ?? {}, { [key]: value });
export const constrain =
  (...constraints: string[]): Change =>
  (spec) => {
    taskOf(spec).placement = create(PlacementSchema, { constraints });
  };

export function withVolumes(name: string, sources: string[], { policy, replicas = 1, mount, change }: Options = {}) {
  const spec = serviceSpec(name, { replicas });
  if (policy) label('skein.volumes', policy)(spec);
  containerOf(spec.task).mounts = sources.map((source, index) => {
    const type = source.startsWith('/') ? Mount_Type.BIND : Mount_Type.VOLUME;
    return create(MountSchema, { type, source, target: `/${index}`, ...mount });
  });
  change?.(spec);
  return spec;
}
