/** Sends the first tasks of services that share data to the node that their deployment has chosen for all of them. */
import { plannedNodeLabel } from '../../../base/containers/compose-labels.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { type SlotSpec, shares, slotSpecOf } from '../data/data.ts';
import { ownHome, volumesOf } from '../data/homes.ts';
import { placedOn } from '../data/users.ts';
import type { DataChoice, DataPlacement, Questions } from './with-data.ts';

/** As `DataPlacement.choose`. The plan may be old, so it yields to the task's data, and to a node that cannot take the task. */
export function chooseAsPlanned(
  tx: ReadTransaction,
  placement: DataPlacement,
  task: Task,
  questions: Questions | undefined,
  { slot = slotSpecOf(tx, task), barred = new Map() }: { slot?: SlotSpec; barred?: ReadonlyMap<string, string> },
): DataChoice | undefined {
  const others = slot ? unplannedNodes(tx, slot) : [];
  if (others.length > 0) {
    const onlyPlanned = new Map([...others.map((id) => [id, 'another node is planned'] as const), ...barred]);
    const choice = placement.choose(task, questions, slot, onlyPlanned);
    if (choice && !('reason' in choice)) return choice;
  }
  return placement.choose(task, questions, slot, barred);
}

/** @returns the nodes that the plan excludes. It excludes none if the slot has its data, or if services that share it run elsewhere. */
function unplannedNodes(tx: ReadTransaction, slot: SlotSpec): string[] {
  const planned = slot.service.spec?.annotations?.labels[plannedNodeLabel];
  if (planned === undefined || !shares(slot.service)) return [];
  const open = volumesOf(tx, slot).filter((volume) => !ownHome(tx, slot, volume));
  const others = open.length > 0 ? tx.list('node').flatMap(({ id }) => (id === planned ? [] : id)) : [];
  return others.some((id) => open.some((volume) => placedOn(tx, id, volume).length > 0)) ? [] : others;
}
