/** Where a slot writes, whatever the form of its data. */
import { type Mount, Mount_Type } from '../../../../base/swarmkit/gen/types_pb.js';
import { cacheLabel, isSharedStorage } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { Kind } from '../claims.ts';
import { currentClaims, kindOf, mountsOf, pluginIn, type SlotSpec, scopeOf, sourceOf } from '../data.ts';
import { asDirectory, holdsData } from '../paths.ts';
import { isOnServer } from '../servers.ts';

export interface DataPlace {
  /** The volume's name, or the source of a bind mount. */
  readonly volume: string;
  /** `node`: each node has its own. All nodes reach the same volume of a global `plugin`, or the same `server`, as with NFS. */
  readonly reach: 'node' | 'plugin' | 'server';
  /** The directory, device or export that holds the data, with a slash at its end. Several volumes may lead there. */
  readonly path?: string;
}

export function placesOf(tx: ReadTransaction, slot: SlotSpec): DataPlace[] {
  if (slot.service.spec?.mode.case !== 'replicated') return [];
  return mountsOf(slot.spec).flatMap((mount) => {
    const volume = mount.readOnly ? undefined : nameOf(mount, slot);
    if (volume === undefined) return [];
    if (mount.type === Mount_Type.BIND) return ofBind(tx, volume, mount.target);
    return (mount.type === Mount_Type.VOLUME && ofVolume(tx, slot, mount, volume)) || [];
  });
}

/** The tasks on one node get the same `data-{{.Node.ID}}`. */
const nameOf = (mount: Mount, slot: SlotSpec): string | undefined =>
  sourceOf(mount, slot) ??
  (/\.Node/.test(mount.source) && !/\.(Task|Service)/.test(mount.source) ? mount.source : undefined);

/** Another node may have the same path on its own disk. */
function ofBind(tx: ReadTransaction, source: string, target: string): DataPlace[] {
  if (!holdsData(source, target)) return [];
  const reaches = isOnServer(tx, source) ? (['node', 'server'] as const) : (['node'] as const);
  return reaches.map((reach) => ({ volume: source, reach, path: asDirectory(source) }));
}

function ofVolume(tx: ReadTransaction, slot: SlotSpec, mount: Mount, volume: string): DataPlace | undefined {
  const { type = '', o = '', device = '' } = mount.volumeOptions?.driverConfig?.options ?? {};
  // Only the node knows the driver and the options of an external volume.
  const claim = currentClaims(tx, slot).find((each) => each.volume === volume);
  const plugin = pluginIn(mount) || claim?.plugin;
  if (mount.volumeOptions?.labels[cacheLabel] === 'true') return undefined;
  if (plugin) {
    const scope = scopeOf(tx, plugin);
    return scope && { volume, reach: scope === 'global' && !volume.includes('{{') ? 'plugin' : 'node' };
  }
  // A volume keeps the options that it was created with.
  if (claim?.kind === Kind.LOCAL && claim.data !== '') return { volume, reach: 'node' };
  if (isSharedStorage(type)) {
    const exported = sourceOf({ ...mount, source: device }, slot) ?? device;
    return { volume, reach: 'server', path: asDirectory(`${/addr=([^,]*)/.exec(o)?.[1] ?? ''}${exported}`) };
  }
  if ((claim?.kind ?? Kind.FREE) === Kind.FREE && isOnServer(tx, volume)) return { volume, reach: 'server' };
  if ((claim?.kind ?? kindOf(tx, mount)) === Kind.FREE) return undefined;
  return { volume, reach: 'node', ...(device.startsWith('/') && { path: asDirectory(device) }) };
}

/** @returns whether the two hold the same files, if they are on one node. */
export function overlaps(a: DataPlace, b: DataPlace): boolean {
  if (a.reach !== b.reach) return false;
  if (a.volume === b.volume) return true;
  return a.path !== undefined && b.path !== undefined && (a.path.startsWith(b.path) || b.path.startsWith(a.path));
}
