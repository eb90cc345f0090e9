import { createHash } from 'node:crypto';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { taskNameOf } from '../../swarm/template/index.ts';

/** Labels that dockerd puts on a task's container (moby daemon/cluster/executor/container/container.go). */
export const taskLabel = {
  task: 'com.docker.swarm.task',
  taskId: 'com.docker.swarm.task.id',
  taskName: 'com.docker.swarm.task.name',
  nodeId: 'com.docker.swarm.node.id',
  serviceId: 'com.docker.swarm.service.id',
  serviceName: 'com.docker.swarm.service.name',
} as const;

/**
 * @returns the ID of a task's container, 64 hex digits. It is derived from the task's ID, so that a task that is
 * prepared again after a crash finds its container.
 */
export function containerIdOf(taskId: string): string {
  return createHash('sha256').update(`skein container of task ${taskId}`).digest('hex');
}

/** @returns the labels that every task's container carries. */
export function swarmLabels(task: Task): Record<string, string> {
  return {
    [taskLabel.task]: '',
    [taskLabel.taskId]: task.id,
    [taskLabel.taskName]: taskNameOf(task),
    [taskLabel.nodeId]: task.nodeId,
    [taskLabel.serviceId]: task.serviceId,
    [taskLabel.serviceName]: task.serviceAnnotations?.name ?? '',
  };
}

/**
 * @returns the slot of a container, read from its labels. All tasks of a global service on this host share one slot.
 * The service is identified by its name, so a service that is removed and created again has the same slots.
 */
export function slotOf(labels: Readonly<Record<string, string>>): string {
  const service = labels[taskLabel.serviceName] ?? '';
  const slot = /\.(\d+)\.[^.]+$/.exec(labels[taskLabel.taskName] ?? '')?.[1];
  return `${service} ${slot ?? 'on this node'}`;
}
