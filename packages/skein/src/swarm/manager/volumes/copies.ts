/** Finds the copies of a volume in the nodes' answers. */
import { lastGeneration, type Successor, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolume } from '../../rpc/index.ts';
import { type Claims, isCurrent, isSettled, Role } from './claims.ts';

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

/** @returns the copy that has replaced the ones in sight, if neither the store nor a node accounts for it. Its node may be down. */
export function unseenSuccessor(
  claims: Claims,
  inventories: Inventories,
  volume: string,
): (Successor & { data: string }) | undefined {
  const copies = copiesOf(inventories, volume);
  const [last] = copies
    .flatMap(({ identity }) => (identity?.successor ? { ...identity.successor, data: identity.data } : []))
    .sort((a, b) => b.generation - a.generation);
  if (!last) return undefined;
  const accounts = (each: Pick<VolumeIdentity, 'generation' | 'successor'> | undefined): boolean =>
    each !== undefined && !each.successor && each.generation >= last.generation;
  // The claim of a reader or a job leads no other slot to that copy.
  const leading = claims
    .ofVolume(volume)
    .filter((claim) => claim.role === Role.WRITER || !isSettled(claim) || claim.generation !== last.generation);
  const isSeen =
    leading.some((claim) => isCurrent(claim) && (claim.nodeId === last.nodeId || accounts(claim))) ||
    copies.some(({ nodeId, identity, isEmpty }) =>
      nodeId === last.nodeId ? identity && !identity.successor : !isEmpty && accounts(identity),
    ) ||
    removalsOf(inventories, volume).some(accounts);
  return isSeen ? undefined : last;
}
