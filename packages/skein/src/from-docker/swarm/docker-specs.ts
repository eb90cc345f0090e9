/**
 * dockerd replaces a task whose spec differs from its service's in any way, and does so as soon as it starts. So it gets
 * the specs in the form that its own conversion gives them (moby daemon/cluster/convert).
 */
import { clone, create, equals } from '@bufbuild/protobuf';
import { DurationSchema } from '@bufbuild/protobuf/wkt';
import { type Service, ServiceSchema, type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import {
  type EndpointSpec,
  EndpointSpecSchema,
  type TaskSpec,
  TaskSpecSchema,
} from '../../base/swarmkit/gen/specs_pb.js';
import { Mount_Consistency } from '../../base/swarmkit/gen/types_pb.js';
import { healthDurations, isNoOptions, isSameTemplate } from '../../swarm/manager/index.ts';
import type { SwarmObjects } from './state.ts';

/** Earlier versions store no options of a tmpfs. */
const tmpfsOptionsSince = 27;

/** @param major dockerd's version, such as 28. */
export function withDockerSpecs(objects: SwarmObjects, major: number): SwarmObjects {
  const services = objects.services.map((stored) => {
    const service = clone(ServiceSchema, stored);
    for (const spec of [service.spec, service.previousSpec]) convert(spec?.task, major);
    followEndpoint(service.endpoint, service.spec?.endpoint);
    return service;
  });
  const byId = new Map(services.map((service) => [service.id, service]));
  const tasks = objects.tasks.map((stored) => {
    const task = clone(TaskSchema, stored);
    convert(task.spec, major);
    const service = byId.get(task.serviceId);
    if (service) followService(task, service);
    return task;
  });
  return { ...objects, services, tasks };
}

function convert(spec: TaskSpec | undefined, major: number): void {
  if (spec?.runtime.case !== 'container') return;
  const { healthcheck, mounts } = spec.runtime.value;
  if (healthcheck) for (const key of healthDurations) healthcheck[key] ??= create(DurationSchema);
  for (const mount of mounts) {
    mount.consistency = Mount_Consistency.DEFAULT;
    if (mount.tmpfsOptions && isNoOptions(mount.tmpfsOptions.options))
      mount.tmpfsOptions.options = major >= tmpfsOptionsSince ? 'null' : '';
  }
}

/** Skein keeps a task if only the order of its mounts has changed, for example. */
function followService(task: Task, { spec }: Service): void {
  followEndpoint(task.endpoint, spec?.endpoint);
  if (!spec?.task || !task.spec || !isSameTemplate(task.spec, spec.task)) return;
  // dockerd has its own rule for a changed placement.
  task.spec = { ...clone(TaskSpecSchema, spec.task), placement: task.spec.placement };
}

/** Skein gives a service without an endpoint spec an empty one. */
function followEndpoint(endpoint: Task['endpoint'], wanted: EndpointSpec | undefined): void {
  const none = create(EndpointSpecSchema);
  if (endpoint && equals(EndpointSpecSchema, endpoint.spec ?? none, wanted ?? none)) endpoint.spec = wanted;
}
