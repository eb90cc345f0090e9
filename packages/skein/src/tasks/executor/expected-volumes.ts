/** The node's check before each start: a task gets only the copies of its volumes that the manager has meant. */
import { ifCode, ignoring, newObjectId } from '../../base/index.ts';
import { type Task, VolumeClaim_Need } from '../../base/swarmkit/gen/objects_pb.js';
import { userFiles } from '../../runtime/container/index.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import { TemporaryError } from '../../swarm/agent/types.ts';
import { admit, type Step, volumeKind } from '../../swarm/spec/index.ts';
import { containerIdOf } from './names.ts';

/** @throws TemporaryError that says why the task waits. */
export async function checkVolumes(
  task: Task,
  runtime: Pick<ContainerRuntime, 'volumes' | 'running' | 'state'>,
  step: Step,
): Promise<void> {
  const { volumes } = runtime;
  for (const expected of task.expectedVolumes) {
    const { volume: name, need, generation, plugin } = expected;
    if (plugin !== '' && (await volumes.find(name).catch(ifCode('NotFound')))?.Driver !== plugin)
      throw new TemporaryError(
        `this node has no volume ${name} of the plugin ${plugin}: create it there, or name its driver in the service`,
      );
    // The files of such a mount are outside of the data root, and have no identity.
    if (need === VolumeClaim_Need.ANY && generation === 0) continue;
    if (name.startsWith('/')) {
      if (await userFiles.resolve(name)) continue;
      throw new TemporaryError(
        `path ${name} is missing on this node: mount its disk, or create it to start without data`,
      );
    }
    await volumes.identify(name, (volume, identity) => {
      if (volume && (volume.Driver !== 'local' || volumeKind(volume.Options ?? {}, volume.Labels ?? {}) !== 'local'))
        return undefined;
      const users = volumes.users(name).filter((id) => id !== containerIdOf(task.id));
      // A container that is still being created uses the volume before that exists.
      const isKnown = users.some((id) => ignoring(['NotFound'], () => runtime.state(id)) !== undefined);
      const isBusy = runtime.running().some(({ id }) => users.includes(id));
      const facts = { exists: volume !== undefined, identity, removals: volumes.removals(), isKnown, isBusy };
      const admission = admit(task, expected, facts, step, newObjectId());
      if ('refusal' in admission) throw new TemporaryError(admission.refusal);
      return admission.change;
    });
  }
}
