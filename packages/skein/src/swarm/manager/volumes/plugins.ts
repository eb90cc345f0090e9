/** The volumes of plugins that a task mounts. They may be the same on all nodes, so two tasks may write to one. */
import type { VolumeScope } from '../../../base/swarmkit/features.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { Mount_Type } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { claimsIn, isCurrent, Role } from './claims.ts';
import { mountsOf, pluginIn, roleOf, scopeOf, serviceName, slotSpecOf, sourceOf } from './data.ts';

export interface PluginVolume {
  readonly volume: string;
  readonly plugin: string;
  readonly scope: VolumeScope;
  readonly role: Role;
  /** The spec names the plugin, so a node can create the volume. */
  readonly isNamed: boolean;
}

/** @param found tells the plugin of a volume that the slot has not used yet. */
export function pluginVolumesOf(
  tx: ReadTransaction,
  task: Task,
  found: (volume: string) => string | undefined = () => undefined,
): PluginVolume[] {
  const mounts = mountsOf(task.spec).filter(({ type }) => type === Mount_Type.VOLUME);
  const slot = mounts.length > 0 ? slotSpecOf(tx, task) : undefined;
  if (!slot) return [];
  const claims = claimsIn(tx).ofSlot(serviceName(slot.service), slot.slot).filter(isCurrent);
  return mounts.flatMap((mount) => {
    const volume = sourceOf(mount, slot);
    if (volume === undefined) return [];
    const claim = claims.find((each) => each.volume === volume && each.userId === slot.service.id);
    const known = claim?.plugin || task.expectedVolumes.find((each) => each.volume === volume)?.plugin;
    // A slot that has a local volume of this name keeps that.
    const plugin = mount.volumeOptions?.driverConfig?.name ? pluginIn(mount) : known || (!claim?.data && found(volume));
    const scope = plugin && scopeOf(tx, plugin);
    return scope ? { volume, plugin, scope, role: roleOf(mount, slot), isNamed: pluginIn(mount) !== '' } : [];
  });
}

export const writesToPlugin = (tx: ReadTransaction, task: Task): boolean =>
  pluginVolumesOf(tx, task).some(({ role }) => role !== Role.READER);
