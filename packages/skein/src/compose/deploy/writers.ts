/** Records on a stack's services which writers its file declares. The manager lets no others write beside them. */
import type { ServiceSpec } from '../../base/engine-api/index.ts';
import { isSystemPath } from '../../base/host/system-path.ts';
import { declare, skeinLabels } from '../../base/labels/index.ts';
import { serviceName } from '../convert/scope.ts';
import { serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import { mapValues } from '../read/values.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { modeOf } from './changes.ts';
import type { Target } from './target.ts';

/** Jobs and global services are not counted as writers. */
const writes = (spec: ServiceSpec | null | undefined): boolean =>
  modeOf(spec) === 'Replicated' &&
  (spec?.TaskTemplate?.ContainerSpec?.Mounts ?? []).some(
    ({ Source, ReadOnly }) => Source && !ReadOnly && !isSystemPath(Source),
  );

/** @returns the stack with the label `skein.stack.writers`. */
export async function withDeclaredWriters(target: Target, stack: Stack, isCompose: boolean): Promise<Stack> {
  const specs = new Map(Object.keys(stack.services).map((key) => [key, serviceSpec(stack.name, key, stack)]));
  const writers = [...specs.values()].filter(writes);
  if (writers.length === 0) return stack;
  const deployed = (await labelled(target.client, '/services', stack.name)).flatMap(({ Spec }) => Spec ?? []);
  // A profile that is off leaves its services as they are.
  const inactive = deployed
    .filter(writes)
    .map(nameOf)
    .filter((name) => stack.inactive.some((key) => serviceName(stack.name, key) === name));
  const services = [...writers.map(nameOf), ...inactive].sort();
  const labelOf = (spec: ServiceSpec): string => {
    const wanted = {
      replicas: Number(spec.Mode?.Replicated?.Replicas ?? 1),
      services,
      isShareImplied: isCompose && spec.Labels?.[skeinLabels.volumes.key] === undefined,
    };
    const former = deployed.find((each) => nameOf(each) === nameOf(spec));
    return declare(
      wanted,
      former?.Labels,
      deployed.map(({ Labels }) => Labels),
    );
  };
  return {
    ...stack,
    services: mapValues(stack.services, (service, key) => {
      const spec = specs.get(key);
      if (!spec || !writes(spec)) return service;
      const labels = { ...service.deploy?.labels, [skeinLabels.writers.key]: labelOf(spec) };
      return { ...service, deploy: { ...service.deploy, labels } };
    }),
  };
}
