import type { Task } from '../../gen/objects_pb.js';
import { spreadValue } from '../../spec/index.ts';
import { fewerNodes } from '../tasks.ts';
import { addressFilter, type Filter, type FilterContext, filters, fullNetwork } from './filters.ts';
import type { NodeLoad } from './node-load.ts';

/** A node with this many recent failures of a service gets its tasks last (swarmkit manager/scheduler: maxFailures). */
const maxRecentFailures = 5;

/**
 * The chosen node, and a remark if a network had no address left for a less busy one. Or why there is none:
 * `no suitable node (…)`.
 */
export type Choice = { readonly load: NodeLoad; readonly remark: string } | { readonly reason: string };

/**
 * Chooses a node for a task. Among nodes that pass all filters and are spread by the placement preferences, it takes
 * the one with the fewest tasks of the service, then the fewest tasks, then the most free resources.
 */
export function chooseNode(task: Task, candidates: readonly NodeLoad[], context: FilterContext): Choice {
  const refusals = new Map<NodeLoad, Filter>();
  for (const load of candidates) {
    const filter = filters.find((each) => !each.passes(task, load, context));
    if (filter) refusals.set(load, filter);
  }
  const suitable = candidates.filter((load) => !refusals.has(load));
  const best = spread(task, suitable).reduce<NodeLoad | undefined>(
    (chosen, load) => (chosen && compare(task, chosen, load) <= 0 ? chosen : load),
    undefined,
  );
  if (!best) return { reason: explain([...refusals.values()]) };
  const isBetter = ([load, filter]: [NodeLoad, Filter]): boolean =>
    filter === addressFilter && load.tasksOf(task.serviceId) < best.tasksOf(task.serviceId);
  const [better] = [...refusals].find(isBetter) ?? [];
  const full = better && fullNetwork(task, better, context);
  return { load: best, remark: full ? `${fewerNodes}${context.book().describeFull(full)}` : '' };
}

/** @returns the filters' explanations. The filter that rejected the most nodes comes first. */
function explain(refusals: readonly Filter[]): string {
  const explanations = filters
    .map((filter) => ({ count: refusals.filter((refusal) => refusal === filter).length, filter }))
    .filter(({ count }) => count > 0)
    .sort((a, b) => b.count - a.count)
    .map(({ count, filter }) => filter.explain(count));
  return explanations.length > 0 ? `no suitable node (${explanations.join('; ')})` : 'no suitable node';
}

/** Applies the placement preferences in order. Each keeps the nodes whose value has the fewest tasks of the service. */
function spread(task: Task, suitable: readonly NodeLoad[]): readonly NodeLoad[] {
  let chosen = suitable;
  for (const { spread: over } of task.spec?.placement?.preferences ?? []) {
    if (!over) continue;
    const groups = Map.groupBy(chosen, ({ node }) => spreadValue(node, over.spreadDescriptor));
    const tasks = (group: readonly NodeLoad[]) => group.reduce((sum, load) => sum + load.tasksOf(task.serviceId), 0);
    chosen = [...groups.values()].reduce(
      (best, group) => (tasks(group) < tasks(best) ? group : best),
      chosen.length ? ([...groups.values()][0] ?? []) : [],
    );
  }
  return chosen;
}

/** @returns a negative number if node `a` is the better choice. */
function compare(task: Task, a: NodeLoad, b: NodeLoad): number {
  const failures = (load: NodeLoad) => {
    const count = load.recentFailures(task.serviceId);
    return count >= maxRecentFailures ? count : 0;
  };
  return (
    failures(a) - failures(b) ||
    a.tasksOf(task.serviceId) - b.tasksOf(task.serviceId) ||
    a.total - b.total ||
    Number(b.nanoCpus - a.nanoCpus) ||
    Number(b.memoryBytes - a.memoryBytes)
  );
}
