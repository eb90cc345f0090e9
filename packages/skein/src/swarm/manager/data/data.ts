/** The data that ties a slot to a node. */

import { create } from '@bufbuild/protobuf';
import { isSystemPath } from '../../../base/host/system-path.ts';
import { ignoring } from '../../../base/index.ts';
import { stackLabel } from '../../../base/policy/index.ts';
import { hasPlugin, scopePlugin, type VolumeScope } from '../../../base/swarmkit/features.ts';
import { type Service, type Task, TaskSchema, type VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { type Mount, Mount_Type } from '../../../base/swarmkit/gen/types_pb.js';
import { cacheLabel, isSharedStorage, type VolumePolicy, volumeKind, volumePolicyOf } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { expandTemplate } from '../../template/index.ts';
import { claimsIn, isCurrent, Kind, kinds, Role } from './claims.ts';
import { contains, holdsData, writtenAround } from './paths.ts';

/** A slot of a service, with the spec that counts: a task's may be older than the service's. */
export interface SlotSpec {
  readonly service: Service;
  readonly slot: bigint;
  readonly spec: TaskSpec | undefined;
}

type SlotVolume = Pick<VolumeClaim, 'service' | 'slot' | 'volume'>;

export interface Datum {
  /** The volume's name, or the source of a bind mount. */
  readonly volume: string;
  readonly kind: Kind;
  readonly role: Role;
}

export const serviceName = ({ spec }: Service): string => spec?.annotations?.name ?? '';
export const stackOf = ({ spec }: Service): string | undefined => spec?.annotations?.labels[stackLabel];
export const shares = ({ spec }: Service): boolean => volumePolicyOf(spec?.annotations?.labels) === 'share';
export const waitsByDefault = (tx: ReadTransaction): boolean => tx.list('cluster')[0]?.waitsForVolumes ?? true;
export const policyOf = (tx: ReadTransaction, { spec }: Service): VolumePolicy =>
  volumePolicyOf(spec?.annotations?.labels, waitsByDefault(tx));

/** Tasks of other modes stay on their node anyway. */
export const isMovable = ({ spec }: Service): boolean =>
  spec?.mode.case === 'replicated' || spec?.mode.case === 'replicatedJob';

/** @returns undefined for a task that the scheduler does not place. */
export function slotSpecOf(tx: ReadTransaction, { serviceId, slot, spec }: Task): SlotSpec | undefined {
  const service = tx.get('service', serviceId);
  return service && isMovable(service) ? { service, slot, spec } : undefined;
}

export const mountsOf = (spec: TaskSpec | undefined): readonly Mount[] =>
  spec?.runtime.case === 'container' ? spec.runtime.value.mounts : [];

/** @returns undefined if the source is another one for each node or task, or cannot be told. */
export function sourceOf({ source }: Mount, { service, slot }: SlotSpec): string | undefined {
  if (!source.includes('{{')) return source || undefined;
  if (/\.(Node|Task\.(ID|Name))/.test(source)) return undefined;
  const task = create(TaskSchema, { serviceId: service.id, slot, serviceAnnotations: service.spec?.annotations });
  // The node fails the task with the template's error. In slot 0, the template has the node's ID.
  const context = { task, node: { id: '\0', description: undefined } };
  const name = ignoring(['InvalidArgument'], () => expandTemplate('mounts', source, context));
  return name?.includes('\0') ? undefined : name;
}

/** @returns the scope of a volume plugin. Undefined if no node has told it: dockerd does not. */
export function scopeOf(tx: ReadTransaction, plugin: string): VolumeScope | undefined {
  return (['global', 'local'] as const).find((scope) => {
    const { type, name } = scopePlugin(plugin, scope);
    return tx.list('node').some(({ description }) => hasPlugin(description?.engine?.plugins ?? [], type, name));
  });
}

/** @returns the plugin that a mount names; '' if none. */
export function pluginIn({ type, volumeOptions }: Mount): string {
  const name = volumeOptions?.driverConfig?.name ?? '';
  return type === Mount_Type.VOLUME && name !== 'local' ? name : '';
}

export function kindOf(tx: ReadTransaction, mount: Mount): Kind {
  const { type, readOnly, source, volumeOptions } = mount;
  if (type === Mount_Type.BIND) return readOnly || isSystemPath(source) ? Kind.FREE : Kind.MOUNTED;
  if (type !== Mount_Type.VOLUME) return Kind.FREE;
  const scope = pluginIn(mount) === '' ? undefined : (scopeOf(tx, pluginIn(mount)) ?? 'global');
  return kinds[volumeKind(volumeOptions?.driverConfig?.options ?? {}, volumeOptions?.labels ?? {}, scope)];
}

export function roleOf(mount: Mount, { service, spec }: SlotSpec): Role {
  if (!mountsOf(spec).some(({ source, readOnly }) => source === mount.source && !readOnly)) return Role.READER;
  return service.spec?.mode.case === 'replicatedJob' ? Role.JOB : Role.WRITER;
}

export const currentClaims = (tx: ReadTransaction, { service, slot }: Omit<SlotSpec, 'spec'>): VolumeClaim[] =>
  claimsIn(tx).ofSlot(serviceName(service), slot).filter(isCurrent);

export const anonymousOf = (tx: ReadTransaction, slot: Omit<SlotSpec, 'spec'>): VolumeClaim[] =>
  currentClaims(tx, slot).filter(({ serviceId }) => serviceId === slot.service.id);

/** @returns what the slot mounts and could be data, with its anonymous volumes. */
export function mountedBy(tx: ReadTransaction, slot: SlotSpec): Datum[] {
  const own = currentClaims(tx, slot);
  const named = mountsOf(slot.spec).flatMap((mount) => {
    const volume = sourceOf(mount, slot);
    const kind = volume === undefined ? undefined : kindOnNodes(tx, slot, mount, volume, own);
    return volume && kind !== undefined ? { volume, kind, role: roleOf(mount, slot) } : [];
  });
  const anonymous = own.filter(({ serviceId }) => serviceId === slot.service.id);
  return [
    ...new Map([...named, ...anonymous].map(({ volume, kind, role }) => [volume, { volume, kind, role }])).values(),
  ];
}

/** A volume keeps the options that it was created with, so claims outrank the spec. @returns undefined if neither tells of data. */
function kindOnNodes(
  tx: ReadTransaction,
  slot: SlotSpec,
  mount: Mount,
  volume: string,
  own: readonly VolumeClaim[],
): Kind | undefined {
  const [asked, known] = [kindOf(tx, mount), own.find((claim) => claim.volume === volume)?.kind];
  if (asked !== Kind.FREE) return known ?? asked;
  if (mount.type === Mount_Type.BIND) return isWrittenByOthers(tx, slot, volume) ? Kind.MOUNTED : undefined;
  // Only the user knows that files are disposable.
  if (mount.type !== Mount_Type.VOLUME || mount.volumeOptions?.labels[cacheLabel] === 'true') return undefined;
  const isOnDisk = (claim: VolumeClaim): boolean => isCurrent(claim) && claim.kind !== Kind.FREE;
  const kind = known ?? (pluginIn(mount) ? undefined : claimsIn(tx).ofVolume(volume).find(isOnDisk)?.kind);
  // The claim lets the node say whether it has used the options.
  return kind ?? (namesServer(mount) ? Kind.FREE : undefined);
}

export const namesServer = (mount: Mount): boolean =>
  !pluginIn(mount) && isSharedStorage(mount.volumeOptions?.driverConfig?.options.type ?? '');

/** A path that a slot only reads is data if a service has written there. */
const isWrittenByOthers = (tx: ReadTransaction, { service }: SlotSpec, path: string): boolean =>
  !isSystemPath(path) &&
  writtenAround(claimsIn(tx), path).some(
    (claim) => claim.service !== serviceName(service) && countsFor(tx, claim, path),
  );

/** @returns whether the claim's service still writes to that volume or path. */
export function stillWrites(tx: ReadTransaction, claim: SlotVolume): boolean {
  const service = tx.findByName('service', claim.service);
  const slot = service && { service, slot: claim.slot, spec: service.spec?.task };
  return mountsOf(slot?.spec).some((mount) => slot && !mount.readOnly && sourceOf(mount, slot) === claim.volume);
}

/** @returns whether a claim on a path concerns a mount of `path`. */
export function countsFor(tx: ReadTransaction, claim: SlotVolume, path: string): boolean {
  const mounts = mountsOf(tx.findByName('service', claim.service)?.spec?.task);
  const target = mounts.find(({ source }) => source === claim.volume)?.target ?? '';
  if (!holdsData(claim.volume, target)) return false;
  // The claims on paths never end, so they must not bind every reader of a parent such as /srv.
  return stillWrites(tx, claim) || contains(claim.volume, path);
}

/** Many swarms mount shared storage at the same path of each host, so paths only tie the services that wait. */
export const ties = (tx: ReadTransaction, kind: Kind, service: Service): boolean =>
  kind === Kind.LOCAL || (kind === Kind.MOUNTED && policyOf(tx, service) !== 'follow');

export const dataOf = (tx: ReadTransaction, slot: SlotSpec): Datum[] =>
  mountedBy(tx, slot).filter(({ kind }) => ties(tx, kind, slot.service));

/** @returns the slot with the current spec, if that still mounts the volume. */
export function userOf(tx: ReadTransaction, claim: SlotVolume): SlotSpec | undefined {
  const service = tx.findByName('service', claim.service);
  const slot = service && { service, slot: claim.slot, spec: service.spec?.task };
  return slot && dataOf(tx, slot).some(({ volume }) => volume === claim.volume) ? slot : undefined;
}

/** @returns the paths that the slot mounts, except those that belong to each host's system. */
export const bindsOf = (slot: SlotSpec): string[] =>
  mountsOf(slot.spec)
    .filter(({ type, source }) => type === Mount_Type.BIND && !isSystemPath(source))
    .flatMap((mount) => sourceOf(mount, slot) ?? []);

/** @returns the directories of the host that a node would create for a sharing slot, if it lacked them. */
export const createdPaths = (slot: SlotSpec): string[] =>
  mountsOf(slot.spec)
    .filter(({ bindOptions, source }) => shares(slot.service) && bindOptions?.createMountpoint && !isSystemPath(source))
    .flatMap((mount) => sourceOf(mount, slot) ?? []);

/** @returns whether the task may have data on its host that a replacement elsewhere would lack. */
export function hasData(tx: ReadTransaction, task: Task): boolean {
  const slot = slotSpecOf(tx, task);
  return slot !== undefined && mountedBy(tx, slot).some(({ kind }) => kind !== Kind.FREE);
}

/** @returns whether the service has data, and no label that overrides the swarm's default. */
export function followsVolumesDefault(tx: ReadTransaction, service: Service): boolean {
  const labels = service.spec?.annotations?.labels;
  if (!isMovable(service) || volumePolicyOf(labels, true) === volumePolicyOf(labels, false)) return false;
  return mountedBy(tx, { service, slot: 1n, spec: service.spec?.task }).length > 0;
}
