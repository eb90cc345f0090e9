import { warningLines } from '../../base/labels/index.ts';
import { networkName, usedNetworks } from '../convert/objects.ts';
import { scoped } from '../convert/scope.ts';
import type { Stack } from '../read/load.ts';

/** @returns the warnings for the labels of a stack's networks, secrets and configs, also of those that exist already. */
export function objectWarningLines(stack: Stack): string[] {
  const ofNetworks = usedNetworks(stack).flatMap((key) =>
    warningLines('network', networkName(stack.name, key, stack.networks[key]), stack.networks[key]?.labels),
  );
  const ofFiles = (['secret', 'config'] as const).flatMap((kind) =>
    Object.entries(stack[`${kind}s`]).flatMap(([key, { name, labels }]) =>
      warningLines(kind, name ?? scoped(stack.name, key), labels),
    ),
  );
  return [...ofNetworks, ...ofFiles];
}
