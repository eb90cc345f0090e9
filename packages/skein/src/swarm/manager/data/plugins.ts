/** The volumes of plugins that a task mounts. They may be the same on all nodes, so two tasks may write to one. */
import { hasPlugin, type VolumeScope } from '../../../base/swarmkit/features.ts';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type, NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { satisfiesPlacement, stateOf } from '../model/tasks.ts';
import { Role } from './claims.ts';
import { currentClaims, dataOf, mountsOf, pluginIn, roleOf, scopeOf, slotSpecOf, sourceOf } from './data.ts';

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
  const claims = currentClaims(tx, slot);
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

/**
 * A node reports a plugin that hangs only after some time, and gets tasks until then.
 * @returns whether a task waits for such a plugin, although nothing ties it to its node and another one's works.
 */
export function isStranded(tx: ReadTransaction, task: Task): boolean {
  const isPreparing = stateOf(task) >= TaskState.ASSIGNED && stateOf(task) < TaskState.READY;
  const volumes = isPreparing ? pluginVolumesOf(tx, task) : [];
  const hasAll = (node: Node | undefined): boolean =>
    volumes.every(({ plugin }) => hasPlugin(node?.description?.engine?.plugins ?? [], 'Volume', plugin));
  if (hasAll(tx.get('node', task.nodeId))) return false;
  const couldRun = (node: Node): boolean =>
    node.status?.state === NodeStatus_State.READY &&
    node.spec?.availability === NodeSpec_Availability.ACTIVE &&
    satisfiesPlacement(node, task.spec) &&
    hasAll(node);
  const slot = slotSpecOf(tx, task);
  return slot !== undefined && dataOf(tx, slot).length === 0 && tx.list('node').some(couldRun);
}
