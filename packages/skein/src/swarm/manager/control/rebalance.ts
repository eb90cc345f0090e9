/** Replaces tasks on busy nodes, so that the scheduler spreads them. The replacement is an update like any other. */
import type { Rebalancing } from '../../../base/engine-api/index.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { displaceTasks, isBehind, isUpdating } from '../orchestrator/index.ts';
import { Simulation } from '../scheduler/simulation.ts';
import { isWanted, stateOf } from '../tasks.ts';
import type { Control } from '../types.ts';
import { nodeName } from '../volumes/claims.ts';
import { hasData, serviceName } from '../volumes/data.ts';
import { nameOfSlot } from '../volumes/move-plan.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';

export function rebalanceControl({ store, now = Date.now }: ControlOptions): Pick<Control, 'rebalance'> {
  return {
    rebalance: (references, isDryRun) =>
      store.update((tx) => {
        const named = [...new Set(references.map((reference) => find(tx, 'service', reference)))];
        const simulation = new Simulation(tx, now());
        const result: Rebalancing = { Tasks: [], Skipped: [] };
        for (const service of named.length > 0 ? named : tx.list('service').filter(isReplicated)) {
          const running = tx
            .tasksByService(service.id)
            .filter((task) => isWanted(task) && stateOf(task) === TaskState.RUNNING);
          const free = running.filter((task) => !hasData(tx, task));
          const obstacle = obstacleOf(tx, service, running, free);
          if (obstacle) result.Skipped.push({ Service: serviceName(service), Reason: obstacle });
          const displaced = obstacle ? [] : displace(simulation, service, free);
          result.Tasks.push(...displaced.map((task) => ({ ...nameOfSlot(task), Node: nodeName(tx, task.nodeId) })));
          if (displaced.length > 0 && !isDryRun)
            displaceTasks(tx, service, displaced, 'rebalancing in progress', now());
        }
        return result;
      }),
  };
}

const isReplicated = ({ spec }: Service): boolean => spec?.mode.case === 'replicated';

function obstacleOf(
  tx: ReadTransaction,
  service: Service,
  running: readonly Task[],
  free: readonly Task[],
): string | undefined {
  if (!isReplicated(service)) return 'it is not a replicated service';
  if (running.length > 0 && free.length === 0) return 'its tasks have data: use "skein volume move"';
  return isUpdating(service) || isBehind(tx, service) ? 'its update has not ended: see "skein service ps"' : undefined;
}

/** @returns the tasks for which the scheduler knows a strictly better node. */
function displace(simulation: Simulation, service: Service, tasks: readonly Task[]): Task[] {
  const { loads } = simulation;
  const left = Map.groupBy(tasks, ({ nodeId }) => nodeId);
  const displaced: Task[] = [];
  for (;;) {
    const [source] = loads
      .filter(({ node }) => left.get(node.id)?.length)
      .sort((a, b) => b.tasksOf(service.id) - a.tasksOf(service.id) || b.total - a.total);
    const task = source && left.get(source.node.id)?.pop();
    if (!source || !task) return displaced;
    source.remove(task.id);
    const next = simulation.taskOf({ service, slot: task.slot });
    const choice = simulation.choose(next, loads);
    const target = 'load' in choice ? choice.load : source;
    if ((target.tasksOf(service.id) - source.tasksOf(service.id) || target.total - source.total) < 0) {
      target.put(next);
      displaced.push(task);
    } else {
      source.put(task);
      left.delete(source.node.id);
    }
  }
}
