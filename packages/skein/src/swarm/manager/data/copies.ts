/** Finds the copies of a volume in the nodes' answers. */
import { lastGeneration, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolume } from '../../rpc/index.ts';
import { type Claims, isCurrent } from './claims.ts';

/** By node ID. */
export type Inventories = ReadonlyMap<string, Inventory>;
export type Copy = NodeVolume & { readonly nodeId: string };

export const copyIn = (inventory: Inventory | undefined, volume: string): NodeVolume | undefined =>
  inventory?.volumes.find(({ name }) => name === volume);

export const copiesOf = (inventories: Inventories, volume: string): Copy[] =>
  [...inventories].flatMap(([nodeId, inventory]) => {
    const copy = copyIn(inventory, volume);
    return copy ? { ...copy, nodeId } : [];
  });

const removalsOf = (inventories: Inventories, volume: string): VolumeIdentity[] =>
  [...inventories.values()].flatMap(({ removals = [] }) => removals.filter(({ name }) => name === volume));

/** A copy without an identity leaves no trace, so its removal cannot be told from a loss. */
export function wasRemoved(claim: VolumeClaim, inventory: Inventory | undefined): boolean {
  const isIt = ({ data, generation, successor }: VolumeIdentity): boolean =>
    data === claim.data && generation >= claim.generation && !(successor && isCurrent(claim));
  return claim.data === '' || (inventory?.removals ?? []).some(isIt);
}

/** @returns every generation of a volume that the store or a node knows of. */
export const generationsOf = (claims: Claims, inventories: Inventories, volume: string): number[] => [
  ...claims.ofVolume(volume).map(({ generation }) => generation),
  ...[...copiesOf(inventories, volume).map(({ identity }) => identity), ...removalsOf(inventories, volume)].map(
    lastGeneration,
  ),
];
