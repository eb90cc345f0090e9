import { clone, create, type DescMessage, equals, type MessageShape } from '@bufbuild/protobuf';
import { DurationSchema } from '@bufbuild/protobuf/wkt';
import { ContainerSpec_DNSConfigSchema, type TaskSpec, TaskSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  type HealthConfig,
  HealthConfigSchema,
  type Mount,
  Mount_BindOptionsSchema,
  Mount_Consistency,
  Mount_TmpfsOptionsSchema,
  PrivilegesSchema,
  ResourceRequirementsSchema,
  ResourcesSchema,
} from '../../../base/swarmkit/gen/types_pb.js';

/** dockerd stores each of these, even if it is zero. Earlier releases of Skein left out the zeros. */
export const healthDurations = ['interval', 'timeout', 'startPeriod', 'startInterval'] as const;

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
  container.healthcheck = comparableHealth(container.healthcheck);
  container.mounts = container.mounts.map(comparableMount);
  sortBy(container.mounts, ({ target }) => target);
  sortBy(container.env, (variable) => variable.split('=', 1)[0] ?? '');
  sortBy(container.ulimits, ({ name }) => name);
  sortBy(container.secrets, ({ file }) => file?.name ?? '');
  sortBy(container.configs, ({ target }) => (target.case === 'file' ? target.value.name : ''));
  for (const names of [container.capabilityAdd, container.capabilityDrop, container.groups]) names.sort();
  return spec;
}

/**
 * Gives an updated spec the stored form of the values that the API shows alike. A manager with dockerd or an earlier
 * release may take over later, and would replace the tasks for such a difference.
 */
export function keepStoredForm(spec: TaskSpec | undefined, stored: TaskSpec | undefined): void {
  if (spec?.runtime.case !== 'container' || stored?.runtime.case !== 'container') return;
  const [next, before] = [spec.runtime.value, stored.runtime.value];
  const health = (check: HealthConfig) => comparableHealth(check) ?? create(HealthConfigSchema);
  if (next.healthcheck && before.healthcheck)
    if (equals(HealthConfigSchema, health(next.healthcheck), health(before.healthcheck)))
      next.healthcheck = clone(HealthConfigSchema, before.healthcheck);
  for (const { target, tmpfsOptions } of next.mounts) {
    const options = before.mounts.find((mount) => mount.target === target)?.tmpfsOptions?.options;
    if (tmpfsOptions && options !== undefined && isNoOptions(options) && isNoOptions(tmpfsOptions.options))
      tmpfsOptions.options = options;
  }
}

/** @param text the options of a tmpfs as JSON. Since version 27, dockerd stores `null` if there are none. */
export const isNoOptions = (text: string): boolean => ['', 'null', '[]'].includes(text);

function comparableHealth(given: HealthConfig | undefined): HealthConfig | undefined {
  if (given === undefined) return undefined;
  const health = clone(HealthConfigSchema, given);
  for (const key of healthDurations) health[key] = unlessEmpty(DurationSchema, health[key]);
  return unlessEmpty(HealthConfigSchema, health);
}

/** dockerd stores neither the consistency, which has no effect on Linux, nor empty options of a bind mount. */
function comparableMount(mount: Mount): Mount {
  const { bindOptions, tmpfsOptions } = mount;
  const tmpfs = tmpfsOptions && isNoOptions(tmpfsOptions.options) ? { ...tmpfsOptions, options: '' } : tmpfsOptions;
  return {
    ...mount,
    consistency: Mount_Consistency.DEFAULT,
    bindOptions: unlessEmpty(Mount_BindOptionsSchema, bindOptions),
    tmpfsOptions: unlessEmpty(Mount_TmpfsOptionsSchema, tmpfs),
  };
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
