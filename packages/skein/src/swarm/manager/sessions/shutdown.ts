import { withHostText } from '../../../base/containers/evidence.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, type TaskStatus } from '../../../base/swarmkit/gen/types_pb.js';

/** A database that stops with its host exits with 0. With the restart condition `on-failure`, it would not start again. */
export function afterShutdown(node: Node | undefined, taskId: string, status: TaskStatus): TaskStatus {
  if (status.state !== TaskState.COMPLETE || status.container?.finished || !node?.interruptedTasks.includes(taskId))
    return status;
  return { ...status, state: TaskState.FAILED, err: withHostText };
}
