/** Sorts the keys that the manager sends. */

/** The uses of keys (swarmkit manager/keymanager): gossip, and encrypted networks. */
type Subsystem = 'networking:gossip' | 'networking:ipsec';
/** Keys per subsystem: previous, current, next (libnetwork agent.go). */
const keysPerSubsystem = 3;

/** A key as the manager sends it (swarmkit EncryptionKey). */
export interface ClusterKey {
  readonly subsystem: string;
  readonly key: Uint8Array;
  readonly lamportTime: bigint;
}

/** @returns the previous, the current and the next key. */
export function keysFor(subsystem: Subsystem, keys: readonly ClusterKey[]): [ClusterKey, ClusterKey, ClusterKey] {
  const own = keys
    .filter((key) => key.subsystem === subsystem)
    .sort((a, b) => (a.lamportTime < b.lamportTime ? -1 : 1));
  const [previous, current, next] = own;
  if (own.length === keysPerSubsystem && previous && current && next) return [previous, current, next];
  throw new Error(`incorrect number of keys for subsystem ${subsystem}: ${own.length}, want ${keysPerSubsystem}`);
}
