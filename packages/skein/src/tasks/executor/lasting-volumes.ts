/** Names the anonymous volumes of a slot, also those of its image, so that its next task gets them too. */
import { createHash } from 'node:crypto';
import { ifCode } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { anonymousLabel } from '../../runtime/container/index.ts';
import type { ContainerCreate, ContainerRuntime, MountSpec, Volume } from '../../runtime/container/types.ts';
import { cacheLabel, slotLabel, slotTargetLabel } from '../../swarm/spec/index.ts';

/** Programs expect to find these empty after a restart (Filesystem Hierarchy Standard, 3.15 and 3.18). */
const transient = /^\/?(tmp|run|var\/run)\/?$/;

interface Slot {
  readonly serviceId: string;
  readonly serviceName: string;
  readonly slot: string;
}

const slotOf = ({ serviceId, serviceAnnotations, slot }: Task): Slot => ({
  serviceId,
  serviceName: serviceAnnotations?.name ?? '',
  slot: String(slot),
});

const isDisposable = (target: string, labels: Volume['Labels'] | undefined): boolean =>
  transient.test(target) || labels?.[cacheLabel] === 'true';

/** @returns undefined for a job, whose anonymous volumes end with its task. */
export function lastingVolumes(
  task: Task,
  { volumes }: Pick<ContainerRuntime, 'volumes'>,
): ContainerCreate['nameVolume'] {
  if (task.jobIteration) return undefined;
  const slot = slotOf(task);
  return async ({ Target: target, VolumeOptions }) => {
    if (VolumeOptions?.Labels?.[cacheLabel] === 'true') return undefined;
    const kept = volumeOf(slot, target, await volumes.list())?.Name;
    if (kept === undefined && transient.test(target)) return undefined;
    return { name: kept ?? nameOf(slot, target), labels: labelsOf(slot, target) };
  };
}

/**
 * Creates the slot's anonymous volumes on a node that it is new to. Its container would not create one that has kept its name,
 * or that the image no longer declares. Call it after the check of the expected volumes.
 */
export async function createExpected(
  task: Task,
  mounts: readonly MountSpec[],
  { volumes }: Pick<ContainerRuntime, 'volumes'>,
): Promise<void> {
  for (const { volume: name, target, generation } of task.expectedVolumes) {
    // Only plain volumes have a generation.
    if (generation === 0 || mounts.some(({ Source }) => Source === name)) continue;
    const labels = labelsOf(slotOf(task), target);
    await volumes.create({ name, driver: '', labels, options: {} });
  }
}

/** @returns the anonymous volumes of a container that its slot keeps, or would adopt. */
export async function slotVolumesOf(
  runtime: Pick<ContainerRuntime, 'volumes' | 'inspect'>,
  containerId: string,
): Promise<{ volume: Volume; target: string }[]> {
  const { Mounts, given } = await runtime.inspect(containerId);
  const found: { volume: Volume; target: string }[] = [];
  for (const { Name: name, Destination: target } of Mounts) {
    if (!name || given.hostConfig.Mounts.some(({ Source }) => Source === name)) continue;
    const volume = await runtime.volumes.inspect(name).catch(ifCode('NotFound'));
    if (volume && (volume.Labels?.[slotLabel] !== undefined || !isDisposable(target, volume.Labels)))
      found.push({ volume, target });
  }
  return found;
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
  for (const { volume, target } of await slotVolumesOf(runtime, containerId)) {
    if (volume.Labels?.[slotLabel] !== undefined || volumeOf(slot, target, all)) continue;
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

const labelsOf = (slot: Slot, target: string): Record<string, string> => ({
  [anonymousLabel]: '',
  [slotLabel]: labelOf(slot),
  ...(target && { [slotTargetLabel]: target }),
});

const labelOf = ({ serviceId, slot }: Slot): string => `${serviceId}.${slot}`;

/** With the ID, a service that is created again starts afresh. */
function nameOf({ serviceId, serviceName, slot }: Slot, target: string): string {
  return `${serviceName}.${slot}.${createHash('sha256').update(`${serviceId} ${target}`).digest('hex').slice(0, 12)}`;
}
