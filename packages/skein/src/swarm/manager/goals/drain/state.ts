/** A node's drain in the store: how it begins, changes and ends. */
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../../base/index.ts';
import {
  type Node,
  type NodeDrain,
  NodeDrainSchema,
  NodeDrain_Phase as Phase,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import type { WriteTransaction } from '../../../store/index.ts';
import { callOffHandover } from './handover.ts';

export { Availability, Phase };

export type DrainingNode = Node & { readonly drain: NodeDrain };

export const isDraining = (node: Node | undefined): node is DrainingNode =>
  node?.drain !== undefined && node.drain.phase < Phase.DONE;

export function beginDrain(tx: WriteTransaction, node: Node, leaveBehind: boolean, now: number): void {
  // An earlier attempt may have left failures.
  callOffHandover(tx, node.id);
  const drain = create(NodeDrainSchema, { id: newObjectId(), leaveBehind, begunMs: now });
  tx.update('node', { ...node, drain });
}

export function changeDrain(
  tx: WriteTransaction,
  node: DrainingNode,
  change: Partial<NodeDrain>,
  availability = node.spec?.availability ?? Availability.ACTIVE,
): void {
  const spec = node.spec && { ...node.spec, availability };
  tx.update('node', { ...node, spec, drain: { ...node.drain, ...change } });
}

/** Tasks that are still on the node stay there. A move that has begun goes on. @returns the change for the node. */
export function givenUp(tx: WriteTransaction, { id, drain }: DrainingNode, message: string) {
  callOffHandover(tx, id);
  return { drain: { ...drain, phase: Phase.FAILED, message } };
}

/** Also lets the node take new tasks again. */
export function giveUpDrain(tx: WriteTransaction, node: DrainingNode, message: string): void {
  const { drain } = givenUp(tx, node, message);
  changeDrain(tx, node, drain, drain.hasPaused ? Availability.ACTIVE : undefined);
}
