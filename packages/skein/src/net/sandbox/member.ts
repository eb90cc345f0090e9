/** A container's identity in rules of network policy. */
import { type Labels, type Member, stackLabel } from '../../base/policy/index.ts';
import type { ContainerNetworkSpec } from './types.ts';

export const projectLabel = 'com.docker.compose.project';

export function memberOf({ service, containerName, stack = '' }: ContainerNetworkSpec): Member {
  return { name: service?.name ?? containerName, stack, standalone: service === undefined };
}

/**
 * For containers whose stack was not recorded. Their labels include those of the image, which must not make them members of a
 * stack. So a label counts only if the container's name agrees.
 */
export function presumedStack(containerName: string, labels: Labels): string {
  const isPrefix = (stack: string | undefined): boolean =>
    stack !== undefined && ['_', '-'].some((separator) => containerName.startsWith(stack + separator));
  return [labels[stackLabel], labels[projectLabel]].find(isPrefix) ?? '';
}
