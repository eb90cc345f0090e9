/** Prepares a stack for the manager's checks, so that a deployment does not stop halfway. */
import { fileErrors, stackErrors } from '../../api/stack-check.ts';
import { CommandError } from '../../base/command-error.ts';
import type { DataSpec, StackObjects } from '../../base/engine-api/index.ts';
import type { Stack } from '../read/load.ts';
import { mapValues } from '../read/values.ts';
import { fileSpec, networkRequest, usedNetworks } from './objects.ts';
import { scoped } from './scope.ts';
import { serviceSpec } from './service.ts';

type FileKind = 'secret' | 'config';

/** @param existing the names of the swarm's networks. */
export function objectsOf(stack: Stack, existing: ReadonlySet<string> = new Set()): StackObjects {
  const networks = usedNetworks(stack)
    .filter((key) => !stack.networks[key]?.external?.external)
    .map((key) => [key, networkRequest(stack.name, key, stack.networks[key])] as const)
    // Only the nodes know other drivers.
    .filter(([, { Driver, Name }]) => Driver === 'overlay' && !existing.has(Name ?? ''));
  const Services = mapValues(stack.services, (_, key) => serviceSpec(stack.name, key, stack));
  return { Networks: Object.fromEntries(networks), Services, Replaced: [] };
}

/** @param isWritten whether a deployment would send this spec. Without it, no file is read. */
export function errorsOfFiles(stack: Stack, isWritten?: (kind: FileKind, spec: DataSpec) => boolean): string[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    Object.entries(stack[`${kind}s`]).flatMap(([key, item]) => {
      if (item.external?.external) return [];
      const spec = isWritten && fileSpec(kind, stack.name, key, item);
      return fileErrors(
        kind,
        key,
        item.name ?? scoped(stack.name, key),
        spec && isWritten(kind, spec) ? spec : undefined,
      );
    }),
  );
}

export function refuseErrors(errors: readonly string[]): void {
  if (errors.length > 0) throw new CommandError(errors.join('\n'));
}

/** Needs no daemon. @throws CommandError in the manager's words. */
export function checkAsManager(stack: Stack): void {
  refuseErrors([...stackErrors(objectsOf(stack), []), ...errorsOfFiles(stack)]);
}
