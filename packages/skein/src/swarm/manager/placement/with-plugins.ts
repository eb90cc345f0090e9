/**
 * The rules of volumes for those of plugins. A node mounts them as soon as it prepares a task, and some plugins then take
 * the disk from its last node. So a task gets its node only when the volume is free.
 */

import { create } from '@bufbuild/protobuf';
import type { Wait } from '../../../base/containers/task-waits.ts';
import { hasPlugin } from '../../../base/swarmkit/features.ts';
import { type ExpectedVolume, ExpectedVolumeSchema, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { volumesLabel } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { Need, nodeName, Role } from '../data/claims.ts';
import { mountsOf, policyOf } from '../data/data.ts';
import { explainLostWriter, isWrittenOff } from '../data/failover.ts';
import { type PluginVolume, pluginVolumesOf } from '../data/plugins.ts';
import { nameOfSlot } from '../data/slots.ts';
import {
  type Conflict,
  conflictOn,
  explainConflict,
  holds,
  isGuarded,
  isSpread,
  writerOf,
} from '../data/writers/rivals.ts';
import { isDown, isOnNode, isOutdated, isSameSlot, isWanted } from '../model/tasks.ts';
import type { LastWriter } from './last-writer.ts';

/** For one task. */
export class PluginPlacement {
  /** Why the task cannot go to a node, by node. */
  readonly barred = new Map<string, Wait>();
  readonly #tx: ReadTransaction;
  readonly #task: Task;
  readonly #volumes: readonly PluginVolume[];
  /** Tasks that have to end first. */
  readonly #writers: { readonly other: Task; readonly volume: string; readonly conflict?: Conflict }[] = [];

  constructor(tx: ReadTransaction, task: Task, found?: (volume: string) => string | undefined) {
    this.#tx = tx;
    this.#task = task;
    this.#volumes = pluginVolumesOf(tx, task, found);
    for (const own of this.#volumes) {
      for (const { id, description } of own.isNamed ? [] : tx.list('node'))
        if (!hasPlugin(description?.engine?.plugins ?? [], 'Volume', own.plugin))
          this.barred.set(id, {
            kind: 'missing-plugin',
            detail: `missing plugin ${own.plugin} of volume ${own.volume} on ${nodeName(tx, id)}`,
          });
      for (const other of own.scope === 'global' ? tx.list('task') : tx.tasksByService(task.serviceId)) {
        const role = isOnNode(other) ? roleIn(tx, other, own) : undefined;
        if (role !== undefined && !isWrittenOff(tx, tx.get('service', other.serviceId), other))
          this.#meet(own, other, role);
      }
    }
  }

  #meet(own: PluginVolume, other: Task, role: Role): void {
    const tx = this.#tx;
    const { volume } = own;
    if (isSameSlot(other, this.#task) && own.role !== Role.READER) return void this.#writers.push({ other, volume });
    const [mine, theirs = mine] = [this.#task, other].map(({ serviceId }) => tx.get('service', serviceId));
    if (own.scope === 'local' || !mine || !theirs) return;
    const slot = { service: mine, slot: this.#task.slot };
    const bothWrite = own.role === Role.WRITER && role === Role.WRITER;
    // A writer that the file has declared once keeps its volume through restarts.
    const isKept = writerOf(slot).declaration && holds(tx, slot, { volume, reach: 'plugin' });
    const areSpread = [mine, theirs].every((service) => isSpread(service, { reach: 'plugin' }));
    const conflict = bothWrite && !isKept && !areSpread && conflictOn(tx, slot, { service: theirs, slot: other.slot });
    if (conflict) return void this.#writers.push({ other, volume, conflict });
    const follow = [mine, theirs].every((service) => policyOf(tx, service) === 'follow');
    const isLeaving = bothWrite && !isWanted(other);
    if (isLeaving && (!follow || isGuarded(tx, mine, { reach: 'plugin' })))
      return void this.#writers.push({ other, volume });
    if (follow) return;
    const detail = `volume ${volume} is mounted on ${nodeName(tx, other.nodeId)} for ${nameOfSlot(other).Name}: let that node run the task, or give their services the label ${volumesLabel}=follow, unless one is a database`;
    for (const { id } of tx.list('node'))
      if (id !== other.nodeId && !this.barred.has(id)) this.barred.set(id, { kind: 'data-node', detail });
  }

  /** Call it when a node could take the task. */
  lastWriter(): LastWriter | undefined {
    const tx = this.#tx;
    const service = tx.get('service', this.#task.serviceId);
    const isOwn = (other: Task): boolean => isSameSlot(other, this.#task);
    const rival = this.#writers.find(({ other }) => !isOwn(other) && isWanted(other));
    const [first = rival] = rival ? [] : this.#writers;
    if (!first) return undefined;
    const [writer, node] = [nameOfSlot(first.other).Name, nodeName(tx, first.other.nodeId)];
    if (rival?.conflict) return { wait: explainConflict(`volume ${rival.volume}`, rival.conflict), stopFirst: [] };
    const stopFirst = this.#writers.flatMap(({ other }) =>
      service && isOwn(other) && isOutdated(tx, service, other) ? other : [],
    );
    if (isDown(tx.get('node', first.other.nodeId)))
      return { wait: explainLostWriter(tx, first.other, `volume ${first.volume}`), stopFirst };
    const detail = `waiting for ${writer} on ${node} to stop, and to unmount volume ${first.volume}`;
    return { wait: { kind: 'last-writer', detail }, stopFirst };
  }

  /** @returns the list with the plugins that the spec does not name. Otherwise a node could create a local volume instead. */
  expected(others: readonly ExpectedVolume[]): ExpectedVolume[] {
    const unnamed = this.#volumes.filter(({ isNamed }) => !isNamed);
    return [
      ...others.filter(({ volume }) => !unnamed.some((each) => each.volume === volume)),
      ...unnamed.map(({ volume, plugin, role }) =>
        create(ExpectedVolumeSchema, { volume, plugin, role, need: Need.ANY }),
      ),
    ];
  }
}

/** @returns how a task uses the volume, if it does. Its service may be gone. */
function roleIn(tx: ReadTransaction, task: Task, { volume, plugin }: PluginVolume): Role | undefined {
  const mounts = mountsOf(task.spec).filter(({ source }) => source === volume || source.includes('{{'));
  if (mounts.length === 0) return undefined;
  const known = pluginVolumesOf(tx, task, () => plugin).find((each) => each.volume === volume);
  if (known || tx.get('service', task.serviceId)) return known?.role;
  return mounts.some(({ source, readOnly }) => source === volume && !readOnly) ? Role.WRITER : undefined;
}
