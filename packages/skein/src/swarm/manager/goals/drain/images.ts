/** Before a drain changes anything, other nodes fetch the images of the node's tasks. A move fetches its own. */
import type { ReadTransaction } from '../../../store/index.ts';
import { dataOf, slotSpecOf } from '../../data/data.ts';
import { nameOfSlot } from '../../data/slots.ts';
import type { Wait } from '../../replacement/arrival.ts';
import type { Successors } from '../../replacement/index.ts';

/** @returns undefined when all have arrived. */
export function awaitedImages(tx: ReadTransaction, nodeId: string, successors: Successors): Wait | undefined {
  const waits = tx.tasksByNode(nodeId).flatMap((task): Wait | [] => {
    const slot = slotSpecOf(tx, task);
    if (!slot || dataOf(tx, slot).length > 0) return [];
    const readiness = successors.prepare(tx, slot.service, task, { leaves: true });
    // The drain's plan tells about tasks that fit nowhere else.
    if (readiness.is === 'ready' || (readiness.is === 'refused' && readiness.lacks === 'node')) return [];
    const { Name } = nameOfSlot(task);
    return readiness.is === 'refused'
      ? { subject: Name, message: `${Name} could not start on another node: ${readiness.text}`, patienceMs: 0 }
      : {
          subject: Name,
          message: readiness.text && `${readiness.text}, for ${Name}`,
          patienceMs: Number.POSITIVE_INFINITY,
        };
  });
  return waits.find(({ patienceMs }) => patienceMs === 0) ?? waits[0];
}
