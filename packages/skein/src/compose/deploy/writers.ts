/** Records on a stack's services which writers its file declares. The manager lets no others write beside them. */
import type { ServiceSpec } from '../../base/engine-api/index.ts';
import { isSystemPath } from '../../base/host/system-path.ts';
import { declarationIn, declare, skeinLabels } from '../../base/labels/index.ts';
import { serviceName } from '../convert/scope.ts';
import { serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import { mapValues } from '../read/values.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { modeOf } from './changes.ts';
import type { Target } from './target.ts';

export interface WriterOptions {
  readonly compose: boolean;
  /** Removes the services that the files do not define. */
  readonly prune: boolean;
  /** Also a stack of an earlier release gets the record. */
  readonly limitWriters: boolean;
}

/** Jobs and global services are not counted as writers. */
function writtenBy(spec: ServiceSpec | null | undefined): string[] {
  const mounts = modeOf(spec) === 'Replicated' ? (spec?.TaskTemplate?.ContainerSpec?.Mounts ?? []) : [];
  return mounts.flatMap(({ Source, ReadOnly }) => (Source && !ReadOnly && !isSystemPath(Source) ? Source : []));
}

const writes = (spec: ServiceSpec | null | undefined): boolean => writtenBy(spec).length > 0;

/** @returns the stack with the label `skein.stack.writers`, unless it has had data since an earlier release. */
export async function withDeclaredWriters(target: Target, stack: Stack, options: WriterOptions): Promise<Stack> {
  const specs = new Map(Object.keys(stack.services).map((key) => [key, serviceSpec(stack.name, key, stack)]));
  const writers = [...specs.values()].filter(writes);
  if (writers.length === 0) return stack;
  const deployed = (await labelled(target.client, '/services', stack.name)).flatMap(({ Spec }) => Spec ?? []);
  const present = deployed.filter(writes);
  // A profile that is off leaves its services as they are.
  const inactive = present
    .map(nameOf)
    .filter((name) => stack.inactive.some((key) => serviceName(stack.name, key) === name));
  const services = [...writers.map(nameOf), ...inactive].sort();
  const isRecorded = deployed.some(({ Labels }) => declarationIn(Labels));
  if (present.length > 0 && !isRecorded && !options.limitWriters) {
    const kept = [...[...specs.values()].map(nameOf), ...inactive];
    const leftovers = options.prune ? [] : present.filter((spec) => !kept.includes(nameOf(spec)));
    const added = writers.filter((spec) => !deployed.map(nameOf).includes(nameOf(spec)));
    for (const line of leftoverWarnings(added, leftovers)) target.reporter.warn(line);
    return stack;
  }
  const labelOf = (spec: ServiceSpec): string => {
    const wanted = {
      replicas: Number(spec.Mode?.Replicated?.Replicas ?? 1),
      services,
      isShareImplied: options.compose && spec.Labels?.[skeinLabels.volumes.key] === undefined,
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

/** Without the record, the manager cannot tell a renamed service from a fellow. */
function leftoverWarnings(added: readonly ServiceSpec[], leftovers: readonly ServiceSpec[]): string[] {
  const contains = (outer: string, inner: string): boolean => `${inner}/`.startsWith(outer.replace(/\/?$/, '/'));
  const running = leftovers.filter(({ Mode }) => Number(Mode?.Replicated?.Replicas ?? 1) > 0);
  return added.flatMap((spec) =>
    running.flatMap((old) => {
      const common = writtenBy(spec).find((own) =>
        writtenBy(old).some((its) => contains(own, its) || contains(its, own)),
      );
      if (common === undefined) return [];
      return `WARNING: ${nameOf(spec)} writes to ${common}, and so does ${nameOf(old)}, which the file no longer has. Two writers on one node destroy a database: deploy with --prune, and with --limit-writers to let such a service wait from now on`;
    }),
  );
}
