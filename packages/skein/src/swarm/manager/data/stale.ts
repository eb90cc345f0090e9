/** Tells whether a replaced copy may go. Until its successor shows up, it is the last copy that anybody can reach. */
import { continues, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { claimsIn, claimsOn, hows, isCurrent, Kind } from './claims.ts';
import { copyIn, type Inventories } from './copies.ts';
import { successorOf } from './corrections.ts';

/** @returns whether another node has answered with the files that have replaced this node's copy. */
export function hasReachableSuccessor(
  tx: ReadTransaction,
  inventories: Inventories,
  volume: string,
  nodeId: string,
): boolean {
  const own = copyIn(inventories.get(nodeId), volume);
  const replaced = own?.identity?.successor ? own.identity : asMarked(tx, volume, nodeId, own?.identity);
  return claimsIn(tx)
    .ofVolume(volume)
    .some((claim) => {
      const copy = claim.nodeId === nodeId ? undefined : copyIn(inventories.get(claim.nodeId), volume);
      if (!copy || (copy.isEmpty && own?.isEmpty === false)) return false;
      // Only plain volumes have an identity.
      if (claim.kind !== Kind.LOCAL) return isCurrent(claim);
      return copy.identity !== undefined && replaced !== undefined && continues(copy.identity, replaced);
    });
}

/** @returns the identity that a copy will get, if its node is down or has yet to note the successor. */
function asMarked(
  tx: ReadTransaction,
  volume: string,
  nodeId: string,
  identity: VolumeIdentity | undefined,
): VolumeIdentity | undefined {
  const claim = claimsOn(tx, volume, nodeId).find((each) => !isCurrent(each));
  const [how, next] = claim ? [hows[claim.state], successorOf(tx, claim)] : [];
  if (!claim || !how || !next) return undefined;
  const { data, generation } = identity ?? claim;
  return {
    data,
    generation,
    successor: { how, nodeId: next.nodeId, node: next.hostname, generation: next.generation },
  };
}
