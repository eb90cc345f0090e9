/** Lists and inspects tasks. */

import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import type { Filters } from '../../runtime/container/types.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import { isOutdated } from '../../swarm/manager/model/tasks.ts';
import type { ReadTransaction } from '../../swarm/store/types.ts';
import { taskNameOf } from '../../swarm/template/index.ts';
import { task, taskStates } from '../convert/task.ts';
import { unclassified } from '../errors.ts';
import { booleanFilter, matches, matchesLabels, parseFilters } from '../filters.ts';
import { pathParameter } from '../parameters.ts';
import { get, json } from '../reply.ts';
import type { Engine, Route } from '../types.ts';

const taskFilters = ['name', 'id', 'label', 'service', 'node', 'desired-state', 'runtime', '_up-to-date'];

export function taskRoutes({ swarm }: Engine): Route[] {
  return [
    get('/tasks', (call) => {
      const control = swarm.control();
      const filters = resolveReferences(control, parseFilters(call.query.get('filters'), taskFilters));
      const tasks = control.store.view((transaction) =>
        transaction.list('task').filter((each) => taskMatches(transaction, each, filters)),
      );
      return json(tasks.map(task.encode));
    }),
    get('/tasks/:id', (call) => json(task.encode(swarm.control().findTask(pathParameter(call, 'id'))))),
  ];
}

/** Replaces the names of services and nodes by IDs (moby daemon/cluster/filters.go: newListTasksFilters). */
function resolveReferences(control: Control, filters: Filters): Filters {
  const resolved: Record<string, readonly string[]> = { ...filters };
  if (filters.service !== undefined) resolved.service = filters.service.map((name) => control.findService(name).id);
  if (filters.node !== undefined) resolved.node = filters.node.map((name) => control.findNode(name).id);
  for (const state of filters['desired-state'] ?? []) {
    if (!Object.hasOwn(taskStates, state.toLowerCase())) throw unclassified(`Invalid desired-state filter: '${state}'`);
  }
  return resolved;
}

function taskMatches(transaction: ReadTransaction, each: Task, filters: Filters): boolean {
  const kind = each.spec?.runtime.case ?? 'container';
  const upToDate = booleanFilter(filters, '_up-to-date');
  return (
    // Attachments and plugins are listed only on request.
    (filters.runtime === undefined ? kind === 'container' : matches(filters, 'runtime', (value) => kind === value)) &&
    matches(filters, 'id', (value) => each.id.startsWith(value)) &&
    matches(filters, 'name', (value) => taskNameOf(each).startsWith(value)) &&
    matches(filters, 'service', (value) => each.serviceId === value) &&
    matches(filters, 'node', (value) => each.nodeId === value) &&
    matches(filters, 'desired-state', (value) => taskStates[value.toLowerCase()] === each.desiredState) &&
    // A task has no labels of its own, so its service's labels count.
    matchesLabels(filters, each.serviceAnnotations?.labels ?? {}) &&
    (upToDate !== true || (isUpToDate(transaction, each) && !isOnDownNode(transaction, each)))
  );
}

/** Clients wait until all up-to-date tasks run. They would wait for a task on a node that is down. */
function isOnDownNode(transaction: ReadTransaction, { nodeId }: Task): boolean {
  return transaction.get('node', nodeId)?.status?.state === NodeStatus_State.DOWN;
}

function isUpToDate(transaction: ReadTransaction, each: Task): boolean {
  const service = transaction.get('service', each.serviceId);
  return service !== undefined && !isOutdated(transaction, service, each);
}
