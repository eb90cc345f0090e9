import { ignoring } from '../base/index.ts';
import type { Task } from '../base/swarmkit/gen/objects_pb.js';
import type { Engine } from './types.ts';

/**
 * @param reference a container's full name, or at least 12 characters of its ID.
 * @returns its task, if the container is on another node, and this manager answers for it.
 */
export function remoteTask({ runtime, swarm }: Engine, reference: string): Task | undefined {
  if (ignoring(['NotFound'], () => runtime.find(reference)) !== undefined) return undefined;
  const { controlAvailable, nodeId } = swarm.status();
  if (!controlAvailable) return undefined;
  return swarm.control().store.view((tx) => {
    if (!tx.list('cluster')[0]?.answersForTasks) return undefined;
    const task = /^[0-9a-f]{12,64}$/.test(reference)
      ? tx.list('task').find(({ status }) => status?.container?.containerId.startsWith(reference))
      : tx.findByName('task', reference.replace(/^\//, ''));
    return task?.spec?.runtime.case === 'container' && task.status?.container?.containerId && task.nodeId !== nodeId
      ? task
      : undefined;
  });
}
