/** The node's check that a limited task gets only the volumes of its stack. A name does not prove that. */
import { ifCode, SkeinError } from '../../base/index.ts';
import { givenVolumesOf, ownVolumesOf, stackLabel } from '../../base/policy/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { ContainerRuntime, MountSpec } from '../../runtime/container/types.ts';
import { expandTemplate, type TemplateContext } from '../../swarm/template/index.ts';

const stackOf = ({ serviceAnnotations }: Task): string => serviceAnnotations?.labels[stackLabel] ?? '';

const checkedNames = (task: Task, context: TemplateContext): string[] =>
  ownVolumesOf(task.serviceAnnotations?.labels).map((source) => expandTemplate('mounts', source, context));

/** @throws SkeinError PermissionDenied */
export async function checkOwners(
  task: Task,
  mounts: readonly MountSpec[],
  context: TemplateContext,
  { volumes }: Pick<ContainerRuntime, 'volumes'>,
): Promise<void> {
  for (const name of checkedNames(task, context)) {
    const isChecked =
      mounts.some(({ Source }) => Source === name) && !givenVolumesOf(task.serviceAnnotations?.labels).includes(name);
    const volume = isChecked ? await volumes.find(name).catch(ifCode('NotFound')) : undefined;
    if (volume && volume.Labels?.[stackLabel] !== stackOf(task))
      throw new SkeinError(
        'PermissionDenied',
        `the volume ${name} on this node lacks the label of the stack ${stackOf(task)}: if it has the stack's data, let an administrator grant it with --volume`,
      );
  }
}

/** @returns the mounts with the stack's label, so that the next task can have a volume that this one creates. */
export function withOwner(task: Task, mounts: readonly MountSpec[], context: TemplateContext): MountSpec[] {
  const names = checkedNames(task, context);
  return mounts.map((mount) => {
    if (!names.includes(mount.Source ?? '')) return mount;
    const Labels = { ...mount.VolumeOptions?.Labels, [stackLabel]: stackOf(task) };
    return { ...mount, VolumeOptions: { ...mount.VolumeOptions, Labels } };
  });
}
