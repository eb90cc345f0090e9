/** An update with `start-first` needs room for a new task beside the old one of its slot, its predecessor. */

import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { lacksOrder } from '../../spec/index.ts';
import { directionOf } from '../data/update-defaults.ts';
import { isOnNode, isOutdated, isUpdating, isWanted } from '../model/tasks.ts';
import { type FilterContext, filters, hostPortFilter } from './filters.ts';
import { hostPortsOf, type NodeLoad } from './node-load.ts';

/**
 * Call it for a task that no node can take.
 * @returns its predecessor, if only that one is in the way. Unless it stops first, the update never ends. A user who has
 * chosen `start-first` gives it up only for host ports.
 */
export function blockingPredecessor(
  task: Task,
  candidates: readonly NodeLoad[],
  context: FilterContext,
): Task | undefined {
  const { tx } = context;
  const service = tx.get('service', task.serviceId);
  if (!service || !isUpdating(service)) return undefined;
  const isChosen = !lacksOrder(service.spec?.[directionOf(service)]);
  if ((isChosen && hostPortsOf(task).length === 0) || isOutdated(tx, service, task)) return undefined;
  const placed = tx
    .tasksByService(service.id)
    .filter((other) => isOnNode(other) && candidates.some(({ node }) => node.id === other.nodeId));
  // A task that stops, or is about to be replaced, frees a node soon.
  if (!placed.every(isWanted) || new Set(placed.map(({ slot }) => slot)).size < placed.length) return undefined;
  const old = placed.find((other) => other.slot === task.slot && isOutdated(tx, service, other));
  const load = candidates.find(({ node }) => node.id === old?.nodeId);
  if (!old || !load) return undefined;
  const fits =
    load.hasPortsFor(task, old.id) &&
    load.without(isChosen ? [] : [old], () =>
      filters.every((filter) => filter === hostPortFilter || filter.passes(task, load, context)),
    );
  return fits ? old : undefined;
}
