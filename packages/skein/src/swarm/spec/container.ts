/** Reads the container's part of a service's spec. */
import type { ContainerSpec, ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type } from '../../base/swarmkit/gen/types_pb.js';

export const containerOf = (spec: Pick<ServiceSpec, 'task'> | undefined): ContainerSpec | undefined =>
  spec?.task?.runtime.case === 'container' ? spec.task.runtime.value : undefined;

/** @returns the names of its named volumes, whose templates are not expanded. */
export const volumeSources = (spec: ServiceSpec | undefined): string[] =>
  (containerOf(spec)?.mounts ?? []).flatMap(({ type, source }) => (type === Mount_Type.VOLUME && source) || []);
