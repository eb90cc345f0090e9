/** Metrics of the swarm, under swarmkit's names (manager/metrics/collector.go, node/node.go). */
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { wordsOf } from '../convert/values.ts';
import type { Engine } from '../types.ts';
import { asCounted } from '../views/service-status.ts';
import { gauge, gaugeBy, type Metric } from './exposition.ts';

/** On a worker, all of the manager's metrics are 0, as in dockerd. */
export function swarmMetrics({ swarm }: Engine): Metric[] {
  const { nodeId, controlAvailable } = swarm.status();
  const control = controlAvailable ? swarm.control() : undefined;
  const objects = control?.store.view((transaction) => ({
    nodes: transaction.list('node'),
    tasks: transaction.list('task').map((task) => asCounted(task, transaction.get('node', task.nodeId))),
    services: transaction.list('service').length,
    networks: transaction.list('network').length,
    secrets: transaction.list('secret').filter(({ internal }) => !internal).length,
    configs: transaction.list('config').length,
  }));
  const leads = objects?.nodes.some(({ id, managerStatus }) => id === nodeId && managerStatus?.leader) ?? false;
  const total = (kind: 'services' | 'networks' | 'secrets' | 'configs'): Metric =>
    gauge(`swarm_manager_${kind}_total`, `The number of ${kind} in the cluster object store`, objects?.[kind] ?? 0);
  return [
    gauge('swarm_node_manager', 'Whether this node is a manager or not', Number(controlAvailable)),
    ...(control === undefined
      ? []
      : [
          gauge('swarm_node_info', 'Information related to the swarm', 1, {
            node_id: nodeId,
            swarm_id: control.cluster().id,
          }),
        ]),
    gauge('swarm_manager_leader', 'Indicates if this manager node is a leader', Number(leads)),
    gaugeBy(
      'swarm_manager_nodes',
      'The number of nodes',
      'state',
      countStates(NodeStatus_State, objects?.nodes.map(({ status }) => status?.state ?? 0) ?? []),
    ),
    gaugeBy(
      'swarm_manager_tasks_total',
      'The number of tasks in the cluster object store',
      'state',
      countStates(TaskState, objects?.tasks.map(({ status }) => status?.state ?? 0) ?? []),
    ),
    total('services'),
    total('networks'),
    total('secrets'),
    total('configs'),
  ];
}

/** @returns the number of objects in each state, by its name in lower case. */
function countStates(names: object, states: readonly number[]): Record<string, number> {
  const groups = Map.groupBy(states, (state) => state);
  return Object.fromEntries(
    Object.entries(wordsOf(names)).map(([name, state]) => [name, groups.get(state)?.length ?? 0]),
  );
}
