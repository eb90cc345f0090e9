/** Resources that an administrator gives a node, such as GPUs: `skein daemon --node-generic-resource gpu=UUID1`. */
import { create } from '@bufbuild/protobuf';
import { invalid } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { type GenericResource, GenericResourceSchema } from '../../base/swarmkit/gen/types_pb.js';

/** Parses `SSD=3` (a number) and `gpu=UUID1` (a name). @throws SkeinError InvalidArgument. */
export function parseGenericResource(text: string): GenericResource {
  const [, kind = '', value = ''] = /^([\w.-]+)=([\w.:/-]+)$/.exec(text) ?? [];
  if (kind === '')
    throw invalid(`invalid generic resource "${text}": use KIND=NUMBER or KIND=NAME, as in SSD=3 or gpu=UUID1`);
  return create(GenericResourceSchema, {
    resource: /^\d+$/.test(value)
      ? { case: 'discreteResourceSpec', value: { kind, value: BigInt(value) } }
      : { case: 'namedResourceSpec', value: { kind, value } },
  });
}

/** @returns environment variables with the resources of a task, such as `DOCKER_RESOURCE_GPU=UUID1,UUID2`. */
export function resourceVariables({ assignedGenericResources }: Task): string[] {
  const values = new Map<string, string[]>();
  for (const { resource } of assignedGenericResources) {
    if (resource.case === undefined) continue;
    const { kind, value } = resource.value;
    values.set(kind, [...(values.get(kind) ?? []), String(value)]);
  }
  return [...values].map(([kind, all]) => `DOCKER_RESOURCE_${kind.toUpperCase()}=${all.join(',')}`);
}
