/** Keeps a task back until the last writer of its data has stopped. A node knows that only of its own plain volumes. */
import type { Wait } from '../../../base/containers/task-waits.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { describeVolume, nodeName, slotName } from '../data/claims.ts';
import { type SlotSpec, serviceName, slotSpecOf } from '../data/data.ts';
import { explainLostWriter, hasStoppedWriting } from '../data/failover.ts';
import { type DataPlace, overlaps, placesOf } from '../data/writers/places.ts';
import { conflictOf, holds, isExclusive, writesAlone } from '../data/writers/rivals.ts';
import { isOnNode, isOutdated, isWanted } from '../model/tasks.ts';

/** A writer in the task's way. `stopFirst` has it if it is the task's predecessor. */
export interface LastWriter {
  readonly wait: Wait;
  readonly stopFirst: readonly Task[];
}

/** Call it when a node could take the task. @param stopping a predecessor that has to stop anyway. */
export function lastWriterOn(tx: ReadTransaction, task: Task, nodeId: string, stopping?: Task): LastWriter | undefined {
  const slot = slotSpecOf(tx, task);
  if (!slot) return undefined;
  // A node never starts a task beside a stopping one of its slot, and prepares it meanwhile.
  const isHeldBackByNode = (other: Task): boolean =>
    isSameSlot(slot, other) && (!isWanted(other) || other.id === stopping?.id) && other.nodeId === nodeId;
  // `PluginPlacement` waits for the unmounting of a global plugin's volume.
  for (const place of placesOf(tx, slot).filter(({ reach }) => reach !== 'plugin')) {
    const near = place.reach === 'node' ? tx.tasksByNode(nodeId) : tx.list('task');
    const others = near.filter(
      (other) => isOnNode(other) && !isHeldBackByNode(other) && isInTheWay(tx, slot, place, other),
    );
    const last = others.find((other) => isSameSlot(slot, other)) ?? others[0];
    if (!last) continue;
    const isOwn = isSameSlot(slot, last);
    // A rollback keeps the task that runs, and removes this one.
    const isUndone = isOutdated(tx, slot.service, task) && !isOutdated(tx, slot.service, last);
    const state = tx.get('node', last.nodeId)?.status?.state;
    if (state === NodeStatus_State.DOWN)
      return { wait: explainLostWriter(tx, last, describeVolume(place.volume)), stopFirst: [] };
    // The task of a silent node stays wanted, so that it runs on if the node returns in time.
    const stopFirst = isOwn && state === NodeStatus_State.READY && !isUndone ? [last] : [];
    const name = slotName({ service: last.serviceAnnotations?.name ?? '', slot: last.slot });
    const detail = `waiting for ${name} on ${nodeName(tx, last.nodeId)} to stop: it writes to ${describeVolume(place.volume)}`;
    return { wait: { kind: 'last-writer', detail }, stopFirst };
  }
  return undefined;
}

const isSameSlot = ({ service, slot }: SlotSpec, task: Task): boolean =>
  task.serviceId === service.id && task.slot === slot;

function isInTheWay(tx: ReadTransaction, slot: SlotSpec, place: DataPlace, other: Task): boolean {
  if (isWanted(other) && !isSameSlot(slot, other)) return false;
  const service = tx.get('service', other.serviceId);
  // The task of a removed service still has its spec. Its slot has no fellows any more.
  const theirs = { service: service ?? slot.service, slot: other.slot, spec: other.spec };
  if (!placesOf(tx, theirs).some((each) => overlaps(each, place))) return false;
  const isOwn = other.serviceAnnotations?.name === serviceName(slot.service);
  const isAlone = place.reach === 'server' && writesAlone(tx, slot.service, place);
  if (tx.get('node', other.nodeId)?.status?.state !== NodeStatus_State.READY) {
    // Its host may only be cut off. A task of another service has run beside this slot before, unless the slot is new there.
    if (!isAlone || hasStoppedWriting(tx, other) || (!isOwn && holds(tx, slot, place))) return false;
  }
  if (!(isOwn && isAlone) && ![slot, theirs].some((each) => isExclusive(tx, each.service, place))) return false;
  const isGone = !service || other.desiredState === TaskState.REMOVE;
  return isGone || isSameSlot(slot, other) || conflictOf(slot, theirs) !== undefined;
}
