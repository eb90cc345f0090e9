import { volumesLabel } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isDown, isDrained, isRebooting } from '../model/tasks.ts';
import { copyIn, type Inventories } from './copies.ts';
import { anonymousOf, dataOf, policyOf, type SlotSpec } from './data.ts';

/** Many images declare a volume that nobody needs. @returns whether no name or label says that the slot's data matters. */
export function hasOnlyUnnamedData(tx: ReadTransaction, slot: SlotSpec): boolean {
  if (slot.service.spec?.annotations?.labels[volumesLabel] !== undefined) return false;
  const anonymous = anonymousOf(tx, slot);
  return dataOf(tx, slot).every(({ volume }) => anonymous.some((claim) => claim.volume === volume));
}

/** Without `follow`, only unnamed data is left, and only if it is empty or its host is lost. The old copy stays. */
export function mayLeaveData(tx: ReadTransaction, slot: SlotSpec, inventories: Inventories, now: number): boolean {
  if (policyOf(tx, slot.service) === 'follow') return true;
  const anonymous = anonymousOf(tx, slot);
  return (
    anonymous.length > 0 &&
    hasOnlyUnnamedData(tx, slot) &&
    anonymous.every(({ volume, nodeId, data }) => {
      const copy = copyIn(inventories.get(nodeId), volume);
      return (copy?.isEmpty && copy.identity?.data === data) || isLost(tx, nodeId, now);
    })
  );
}

function isLost(tx: ReadTransaction, nodeId: string, now: number): boolean {
  const node = tx.get('node', nodeId);
  if (!node) return true;
  if (!isDown(node) || node.status?.hostAnswers) return false;
  return isDrained(node) || !isRebooting(node, now);
}
