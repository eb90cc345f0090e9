import { clone, create, type DescMessage, equals, type MessageShape } from '@bufbuild/protobuf';
import { ContainerSpec_DNSConfigSchema, type TaskSpec, TaskSpecSchema } from '../gen/specs_pb.js';
import { PrivilegesSchema, ResourceRequirementsSchema, ResourcesSchema } from '../gen/types_pb.js';

/**
 * @returns a copy of a task's spec without differences that mean nothing to its container. Clients disagree on them:
 * `docker service update` sorts the mounts, for example, and `docker stack deploy` sends them in the file's order.
 */
export function comparableSpec(given: TaskSpec | undefined): TaskSpec {
  const spec = clone(TaskSpecSchema, given ?? create(TaskSpecSchema));
  if (spec.resources) {
    spec.resources.limits = unlessEmpty(ResourcesSchema, spec.resources.limits);
    spec.resources.reservations = unlessEmpty(ResourcesSchema, spec.resources.reservations);
  }
  spec.resources = unlessEmpty(ResourceRequirementsSchema, spec.resources);
  if (spec.runtime.case !== 'container') return spec;
  const container = spec.runtime.value;
  container.dnsConfig = unlessEmpty(ContainerSpec_DNSConfigSchema, container.dnsConfig);
  container.privileges = unlessEmpty(PrivilegesSchema, container.privileges);
  sortBy(container.mounts, ({ target }) => target);
  sortBy(container.env, (variable) => variable.split('=', 1)[0] ?? '');
  sortBy(container.ulimits, ({ name }) => name);
  sortBy(container.secrets, ({ file }) => file?.name ?? '');
  sortBy(container.configs, ({ target }) => (target.case === 'file' ? target.value.name : ''));
  for (const names of [container.capabilityAdd, container.capabilityDrop, container.groups]) names.sort();
  return spec;
}

function unlessEmpty<Schema extends DescMessage>(
  schema: Schema,
  message: MessageShape<Schema> | undefined,
): MessageShape<Schema> | undefined {
  return message && equals(schema, message, create(schema)) ? undefined : message;
}

/** Items with the same key keep their order, because the last one wins. */
function sortBy<Item>(items: Item[], keyOf: (item: Item) => string): void {
  items.sort((left, right) => Number(keyOf(left) > keyOf(right)) - Number(keyOf(left) < keyOf(right)));
}
