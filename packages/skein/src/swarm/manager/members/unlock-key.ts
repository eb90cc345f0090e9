import { clone, create } from '@bufbuild/protobuf';
import { type Cluster, ClusterSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type EncryptionKey, EncryptionKeySchema } from '../../../base/swarmkit/gen/types_pb.js';
import { managerRole } from '../../identity/index.ts';
import { newUnlockKey } from '../../keys/index.ts';

/**
 * The key that unlocks restarted managers is in the cluster object, under the managers' role (swarmkit ca/server.go). Its
 * Lamport time is 0 until it is confirmed, and then 1. Only a confirmed key locks the managers. An interrupted request or an
 * earlier release can leave a key that nobody has; reading it confirms it.
 */
const unknown = 0n;
const known = 1n;

/** @returns the unlock key, and whether somebody knows it; undefined without autolock. */
export function unlockKeyOf({ unlockKeys }: Cluster): { key: Uint8Array; isKnown: boolean } | undefined {
  const found = unlockKeys.find(isUnlockKey);
  return found && { key: found.key, isKnown: found.lamportTime !== unknown };
}

/** Creates, replaces or removes the unlock key, as the cluster's spec and the request say. */
export function updateUnlockKey(cluster: Cluster, rotate: boolean): void {
  const current = cluster.unlockKeys.find(isUnlockKey);
  const isLocking = cluster.spec?.encryptionConfig?.autoLockManagers === true;
  if (isLocking && current && !rotate) return;
  const next = create(EncryptionKeySchema, { subsystem: managerRole, key: newUnlockKey(), lamportTime: unknown });
  // Copies of the disks from before contain the former data key, so locked managers get a new one.
  const dataKey = current ? cluster.unlockKeys.filter((key) => !isUnlockKey(key)) : [];
  cluster.unlockKeys = isLocking ? [next, ...dataKey] : [];
}

/** @returns the cluster with `key` marked as known; undefined if it is no longer the unlock key, or known already. */
export function withKnownKey(cluster: Cluster, key: Uint8Array): Cluster | undefined {
  const next = clone(ClusterSchema, cluster);
  const current = next.unlockKeys.find((each) => isUnlockKey(each) && Buffer.from(each.key).equals(key));
  if (!current || current.lamportTime !== unknown) return undefined;
  current.lamportTime = known;
  return next;
}

/**
 * The phases of a new data key. `announced`: the managers get it. `used`: the leader encrypts with it. `alone`: nothing is left
 * that a former key has encrypted.
 */
export type DataKeyPhase = 'announced' | 'used' | 'alone';
const phases: readonly DataKeyPhase[] = ['announced', 'used', 'alone'];
/** The cluster object names the data key, but never contains it. Its Lamport time is the phase. */
const dataKeySubsystem = 'skein:data-key';

/** @returns the data key since the managers are locked; undefined before it exists. */
export function dataKeyOf({ unlockKeys }: Cluster): { id: string; phase: DataKeyPhase } | undefined {
  const found = unlockKeys.find(({ subsystem }) => subsystem === dataKeySubsystem);
  return found && { id: Buffer.from(found.key).toString('hex'), phase: phases[Number(found.lamportTime)] ?? 'alone' };
}

export function withDataKey(cluster: Cluster, id: string, phase: DataKeyPhase): Cluster {
  const next = clone(ClusterSchema, cluster);
  const entry = {
    subsystem: dataKeySubsystem,
    key: Buffer.from(id, 'hex'),
    lamportTime: BigInt(phases.indexOf(phase)),
  };
  next.unlockKeys = [...next.unlockKeys.filter(isUnlockKey), create(EncryptionKeySchema, entry)];
  return next;
}

const isUnlockKey = ({ subsystem }: EncryptionKey): boolean => subsystem === managerRole;
