/** Names the anonymous volumes of a slot, so that its next task gets them too, as under Compose. */
import { createHash } from 'node:crypto';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { anonymousLabel } from '../../runtime/container/index.ts';
import type { ContainerCreate, ContainerRuntime, Volume } from '../../runtime/container/types.ts';
import { slotLabel, slotTargetLabel, volumePolicyOf } from '../../swarm/spec/index.ts';

interface Slot {
  readonly serviceId: string;
  readonly serviceName: string;
  readonly slot: string;
}

/** @returns undefined for a task whose anonymous volumes end with it. */
export async function lastingVolumes(
  { serviceId, serviceAnnotations, slot: number, jobIteration }: Task,
  { volumes }: Pick<ContainerRuntime, 'volumes'>,
): Promise<ContainerCreate['nameVolume']> {
  if (volumePolicyOf(serviceAnnotations?.labels) !== 'share' || number === 0n || jobIteration) return undefined;
  const slot = { serviceId, serviceName: serviceAnnotations?.name ?? '', slot: String(number) };
  const all = await volumes.list();
  return (target) => ({
    name: volumeOf(slot, target, all)?.Name ?? nameOf(slot, target),
    labels: { [anonymousLabel]: '', [slotLabel]: labelOf(slot) },
  });
}

/**
 * Gives a slot the anonymous volumes of a container that began before its service kept them. They keep their names, because
 * the container may be running. A path for which the slot already has a volume stays with that one. Safe to repeat.
 */
export async function adoptVolumes(
  runtime: Pick<ContainerRuntime, 'volumes' | 'inspect'>,
  containerId: string,
  slot: Slot,
  all: readonly Volume[],
): Promise<void> {
  const { Mounts, given } = await runtime.inspect(containerId);
  for (const { Name: name, Destination: target } of Mounts) {
    const volume = all.find(({ Name }) => Name === name);
    const isNamed = given.hostConfig.Mounts.some(({ Source }) => Source === name);
    if (!volume || isNamed || volume.Labels?.[slotLabel] !== undefined || volumeOf(slot, target, all)) continue;
    await runtime.volumes.keep(volume.Name, { [slotLabel]: labelOf(slot), [slotTargetLabel]: target });
  }
}

/** If both exist, a release that knows no adopted volumes has run since, and the named one has the newer data. */
function volumeOf(slot: Slot, target: string, all: readonly Volume[]): Volume | undefined {
  const name = nameOf(slot, target);
  return (
    all.find(({ Name }) => Name === name) ??
    all.find(({ Labels }) => Labels?.[slotLabel] === labelOf(slot) && Labels[slotTargetLabel] === target)
  );
}

const labelOf = ({ serviceId, slot }: Slot): string => `${serviceId}.${slot}`;

/** With the ID, a service that is created again starts afresh. */
function nameOf({ serviceId, serviceName, slot }: Slot, target: string): string {
  return `${serviceName}.${slot}.${createHash('sha256').update(`${serviceId} ${target}`).digest('hex').slice(0, 12)}`;
}
