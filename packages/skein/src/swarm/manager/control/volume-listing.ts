/** The rows of `volume ls --cluster`. */

import { isRetired, lastGeneration } from '../../../base/containers/volume-identity.ts';
import type { ClusterVolume } from '../../../base/engine-api/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import {
  claimsIn,
  claimsOn,
  hasSuccessor,
  isCurrent,
  isOrdered,
  isStale,
  isUndecided,
  Kind,
  moveOf,
  Need,
  nodeName,
  State,
  slotName,
  unseenUser,
} from '../data/claims.ts';
import { copyIn, type Inventories } from '../data/copies.ts';
import { hasReachableSuccessor } from '../data/stale.ts';

export function listCopies(tx: ReadTransaction, inventories: Inventories): ClusterVolume[] {
  const isUnseen = (claim: VolumeClaim): boolean => {
    const { nodeId, volume, kind } = claim;
    const inventory = inventories.get(nodeId);
    const isDue = isCurrent(claim) ? !isOrdered(claim) : isUndecided(claim);
    return kind === Kind.LOCAL && (!inventory || (isDue && !copyIn(inventory, volume) && !moveOf(tx, volume, nodeId)));
  };
  const unseen = claimsIn(tx)
    .all.filter(isUnseen)
    .map(({ nodeId, volume }) => {
      const each = row(tx, inventories, nodeId, volume);
      return [`${nodeId} ${volume}`, inventories.has(nodeId) ? { ...each, State: 'missing' as const } : each] as const;
    });
  return [
    ...[...inventories].flatMap(([nodeId, { volumes }]) =>
      volumes.map((copy) => row(tx, inventories, nodeId, copy.name, copy)),
    ),
    ...new Map(unseen).values(),
  ];
}

function row(
  tx: ReadTransaction,
  inventories: Inventories,
  nodeId: string,
  name: string,
  copy?: NodeVolume,
): ClusterVolume {
  const claims = claimsOn(tx, name, nodeId);
  const slots = claims.filter((claim) => isCurrent(claim) && tx.findByName('service', claim.service)).map(slotName);
  const running = (copy?.users ?? []).map(({ name: container, task }) => container.replace(task && `.${task}`, ''));
  const stored = stateOf(tx, nodeId, name, claims, copy);
  const state = stored === 'stale' && !hasReachableSuccessor(tx, inventories, name, nodeId) ? 'left' : stored;
  return {
    Name: name,
    NodeID: nodeId,
    Node: nodeName(tx, nodeId),
    Size: copy?.bytes ?? -1,
    Users: [...new Set([...slots, ...running])].sort(),
    State: state,
    ...(state === 'stale' &&
      claims.length > 0 &&
      claims.every((claim) => claim.state === State.MOVED) && { Moved: true }),
  };
}

/** Users are told to remove what is `stale`, so the store and the disk both have to allow that word. */
function stateOf(
  tx: ReadTransaction,
  nodeId: string,
  name: string,
  claims: readonly VolumeClaim[],
  copy: NodeVolume | undefined,
): ClusterVolume['State'] {
  const identity = copy?.identity;
  if (moveOf(tx, name, nodeId)) return 'moving';
  if (isStale(claimsIn(tx), name, nodeId)) {
    const hasUnseen = claimsIn(tx)
      .ofVolume(name)
      .some(({ userId }) => userId === unseenUser);
    const isLater =
      identity &&
      claims.every(
        ({ data, generation }) => data !== '' && (data !== identity.data || generation < identity.generation),
      );
    return claims.some(isUndecided) || hasUnseen || isLater ? 'left' : 'stale';
  }
  if (claims.length > 0)
    return identity?.successor && claims.every(({ need }) => need === Need.EXISTING) ? 'left' : 'current';
  if (isRetired(identity) && hasSuccessor(claimsIn(tx), name, lastGeneration(identity))) return 'stale';
  return identity?.successor ? 'left' : 'untracked';
}
