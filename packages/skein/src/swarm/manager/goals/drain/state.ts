/** A node's drain in the store: how it begins, changes and ends. */
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../../base/index.ts';
import { type NodeDrain, NodeDrainSchema, NodeDrain_Phase as Phase } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { callOffHandover } from './handover.ts';

export { Availability, Phase };

/** @returns the drain under way, or the last one. */
export const lastDrain = (tx: ReadTransaction, nodeId: string): NodeDrain | undefined =>
  tx.rows('drain').find((drain) => drain.nodeId === nodeId);

export const runningDrain = (tx: ReadTransaction, nodeId: string): NodeDrain | undefined =>
  tx.rows('drain').find((drain) => drain.nodeId === nodeId && drain.phase < Phase.DONE);

/** Without `drain`, the node has none any more. */
export function storeDrain(tx: WriteTransaction, nodeId: string, ...drain: NodeDrain[]): void {
  tx.setRows('drain', [...tx.rows('drain').filter((each) => each.nodeId !== nodeId), ...drain]);
}

export function beginDrain(tx: WriteTransaction, nodeId: string, leaveBehind: boolean, now: number): void {
  // An earlier attempt may have left failures.
  callOffHandover(tx, nodeId);
  storeDrain(tx, nodeId, create(NodeDrainSchema, { id: newObjectId(), nodeId, leaveBehind, begunMs: now }));
}

export function changeDrain(
  tx: WriteTransaction,
  drain: NodeDrain,
  change: Partial<NodeDrain>,
  availability?: Availability,
): void {
  storeDrain(tx, drain.nodeId, { ...drain, ...change });
  const node = tx.get('node', drain.nodeId);
  if (node?.spec && availability !== undefined) tx.update('node', { ...node, spec: { ...node.spec, availability } });
}

/**
 * Tasks that are still on the node stay there. A move that has begun goes on.
 * @param resumes whether the node takes new tasks again.
 */
export function giveUpDrain(tx: WriteTransaction, drain: NodeDrain, message: string, resumes = drain.hasPaused): void {
  callOffHandover(tx, drain.nodeId);
  changeDrain(tx, drain, { phase: Phase.FAILED, message }, resumes ? Availability.ACTIVE : undefined);
}
