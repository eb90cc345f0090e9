/** The leader's side of a host's announced shutdown. */
import type { Shutdown } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, type TaskStatus } from '../../../base/swarmkit/gen/types_pb.js';
import type { Store } from '../../store/index.ts';
import { hasDefault } from '../defaults.ts';
import { callOffVacating, hasLapsed, vacate } from '../drain/index.ts';

/** Call it for each heartbeat. @returns the names of the tasks for which the host should wait. */
export function followShutdown(store: Store, nodeId: string, shutdown: Shutdown | undefined, now: number): string[] {
  if (shutdown && store.view((tx) => hasDefault(tx, 'planned-work'))) {
    const { Moving } = store.update((tx) => vacate(tx, nodeId, shutdown.isUrgent ? 'now' : 'soon', now));
    return Moving.map(({ Name }) => Name);
  }
  const node = store.view((tx) => tx.get('node', nodeId));
  if (node && hasLapsed(node, now)) store.update((tx) => callOffVacating(tx, nodeId, now));
  return [];
}

/** A database that stops with its host exits with 0. With the restart condition `on-failure`, it would not start again. */
export function afterShutdown(node: Node | undefined, taskId: string, status: TaskStatus): TaskStatus {
  if (status.state !== TaskState.COMPLETE || status.container?.finished || !node?.interruptedTasks.includes(taskId))
    return status;
  return { ...status, state: TaskState.FAILED, err: 'the task has stopped with its host' };
}
