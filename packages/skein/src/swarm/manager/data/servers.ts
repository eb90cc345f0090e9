/** Shared storage ties a slot to no node, but a node may have something else under its name. */
import { hasFeature } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import { isSharedStorage } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isDown, satisfiesPlacement } from '../model/tasks.ts';
import { claimsIn, isCurrent, isPath, Kind } from './claims.ts';
import { copyIn, type Inventories } from './copies.ts';
import { dataOf, mountsOf, namesServer, pluginIn, type SlotSpec, sourceOf } from './data.ts';

export const isOfServer = (claim: VolumeClaim): boolean =>
  isCurrent(claim) && claim.kind === Kind.FREE && !claim.plugin && !claim.isScratch;

/** Only a node knows that a path or an external volume is on a server. A new slot has no claim yet, so any slot's counts. */
export const isOnServer = (tx: ReadTransaction, volume: string): boolean =>
  claimsIn(tx).ofVolume(volume).some(isOfServer);

/** @returns the volumes and paths that the spec or a node says are on a server. */
export const onServers = (tx: ReadTransaction, slot: SlotSpec): string[] =>
  mountsOf(slot.spec).flatMap((mount) => {
    const volume = pluginIn(mount) ? undefined : sourceOf(mount, slot);
    return volume && (namesServer(mount) || isOnServer(tx, volume)) ? volume : [];
  });

const isMounted = (inventory: Inventory, volume: string): boolean =>
  inventory.paths?.[volume] === 'shared' || isSharedStorage(copyIn(inventory, volume)?.options.type ?? '');

/** On other nodes, the slot would get an empty stand-in. @returns undefined unless the volume is on a server. */
export function nodesWithServer(
  tx: ReadTransaction,
  slot: SlotSpec,
  volume: string,
  inventories: Inventories,
): string[] | undefined {
  const mount = mountsOf(slot.spec).find((each) => sourceOf(each, slot) === volume && !pluginIn(each));
  if (!mount || (namesServer(mount) && dataOf(tx, slot).some((datum) => datum.volume === volume))) return undefined;
  const isKnown = isOnServer(tx, volume);
  if (!isKnown && !namesServer(mount) && !inventories.values().some((each) => isMounted(each, volume)))
    return undefined;
  const nodes = tx.list('node').filter((node) => {
    const inventory = inventories.get(node.id);
    // A forecast asks no node, and dockerd does not tell. A node that is down gives a waiting task its reason.
    if (!inventory) return inventories.size === 0 || !hasFeature(node, 'volumes') || isDown(node);
    if (namesServer(mount) && !copyIn(inventory, volume)) return true;
    // The server itself may be a node, with the files on its own disk.
    return isMounted(inventory, volume) || (isPath(volume) && inventory.paths?.[volume] === 'filled');
  });
  const isMeant = nodes.some((node) => isKnown || satisfiesPlacement(node, slot.spec));
  return isMeant ? nodes.map(({ id }) => id) : undefined;
}
