import type { Task } from '../../base/swarmkit/gen/objects_pb.js';

/**
 * @returns the name of a task and its container: `<service>.<slot>.<task id>`, or `<service>.<node id>.<task id>` for a
 * global service.
 */
export function taskNameOf(task: Task): string {
  const own = task.annotations?.name;
  if (own) return own;
  const place = task.slot > 0n ? String(task.slot) : task.nodeId;
  return `${task.serviceAnnotations?.name ?? ''}.${place}.${task.id}`;
}
