import type { Wait } from '../../../base/containers/task-waits.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { spreadValue } from '../../spec/index.ts';
import { isOnNode, isWanted } from '../model/tasks.ts';
import { addressFilter, type Filter, type FilterContext, filters, fullNetwork, refusalBy } from './filters.ts';
import type { NodeLoad } from './node-load.ts';

/** A node with this many recent failures of a service gets its tasks last (swarmkit manager/scheduler: maxFailures). */
const maxRecentFailures = 5;

/** The chosen node, with a remark if a network had no address left for a less busy one. Or why there is none. */
export type Choice = { readonly load: NodeLoad; readonly remark?: Wait | undefined } | { readonly wait: Wait };

/**
 * Chooses a node for a task. Among nodes that pass all filters and are spread by the placement preferences, it takes
 * the one with the fewest tasks of the service, then the fewest tasks, then the most free resources. A node that has
 * fetched the task's image comes first.
 */
export function chooseNode(task: Task, candidates: readonly NodeLoad[], context: FilterContext): Choice {
  const refusal = (load: NodeLoad): Filter | undefined => filters.find((each) => !each.passes(task, load, context));
  const isSuitable = (load: NodeLoad): boolean => refusal(load) === undefined;
  const prepared = task.preparedNode ? candidates.find(({ node }) => node.id === task.preparedNode) : undefined;
  if (prepared && failuresOn(prepared, task) === 0) {
    if (isSuitable(prepared)) return { load: prepared };
    // A held task cannot start before its predecessor has stopped, so it loses no time by waiting for that one's port.
    const leaving = context.tx.tasksByNode(task.preparedNode).filter((other) => isOnNode(other) && !isWanted(other));
    if (task.desiredState === TaskState.READY && prepared.without(leaving, () => isSuitable(prepared)))
      return { wait: explain(new Map([[refusal(prepared), [prepared]]])) };
  }
  // Filters cost much more than comparisons, so they only run for a node that would be the best so far.
  let best: NodeLoad | undefined;
  for (const load of task.spec?.placement?.preferences.length
    ? spread(task, candidates.filter(isSuitable))
    : candidates)
    if ((!best || compare(task, best, load) > 0) && isSuitable(load)) best = load;
  if (!best) return { wait: explain(Map.groupBy(candidates, refusal)) };
  const fewest = best.tasksOf(task.serviceId);
  const better = candidates.find((load) => load.tasksOf(task.serviceId) < fewest && refusal(load) === addressFilter);
  const full = better && fullNetwork(task, better, context);
  const detail = full && context.book?.describeFull(full);
  return { load: best, remark: detail ? { kind: 'fewer-nodes', detail } : undefined };
}

function explain(refused: ReadonlyMap<Filter | undefined, readonly NodeLoad[]>): Wait {
  const refusals = filters.flatMap((filter) => {
    const loads = refused.get(filter);
    return loads?.[0] ? refusalBy(filter, loads.length, loads[0].node) : [];
  });
  return { kind: 'no-node', refusals: refusals.sort((a, b) => b.count - a.count) };
}

/** Applies the placement preferences in order. Each keeps the nodes whose value has the fewest tasks of the service. */
function spread(task: Task, suitable: readonly NodeLoad[]): readonly NodeLoad[] {
  let chosen = suitable;
  for (const { spread: over } of task.spec?.placement?.preferences ?? []) {
    if (!over || chosen.length === 0) continue;
    const groups = Map.groupBy(chosen, ({ node }) => spreadValue(node, over.spreadDescriptor));
    const tasks = (group: readonly NodeLoad[]) => group.reduce((sum, load) => sum + load.tasksOf(task.serviceId), 0);
    chosen = [...groups.values()].reduce((best, group) => (tasks(group) < tasks(best) ? group : best));
  }
  return chosen;
}

/** @returns a negative number if node `a` is the better choice. */
function compare(task: Task, a: NodeLoad, b: NodeLoad): number {
  return (
    failuresOn(a, task) - failuresOn(b, task) ||
    a.tasksOf(task.serviceId) - b.tasksOf(task.serviceId) ||
    a.total - b.total ||
    moreFirst(a.nanoCpus, b.nanoCpus) ||
    moreFirst(a.memoryBytes, b.memoryBytes)
  );
}

function failuresOn(load: NodeLoad, { serviceId }: Task): number {
  const count = load.recentFailures(serviceId);
  return count >= maxRecentFailures ? count : 0;
}

const moreFirst = (a: bigint, b: bigint): number => Number(a < b) - Number(a > b);

/** @param barred why the task cannot go to a node, by node. That is the reason if only such a node could take it. */
export function chooseExcept(
  task: Task,
  candidates: readonly NodeLoad[],
  barred: ReadonlyMap<string, Wait>,
  context: FilterContext,
): Choice {
  const open = barred.size === 0 ? candidates : candidates.filter(({ node }) => !barred.has(node.id));
  const choice = chooseNode(task, open, context);
  if ('load' in choice || open === candidates) return choice;
  const refused = chooseNode(task, candidates, context);
  return 'load' in refused ? { wait: barred.get(refused.load.node.id) ?? choice.wait } : refused;
}
