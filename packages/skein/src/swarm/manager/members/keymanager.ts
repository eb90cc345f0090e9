import { randomBytes, randomInt } from 'node:crypto';
import { clone, create } from '@bufbuild/protobuf';
import { type Cluster, ClusterSchema, type Node } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type EncryptionKey,
  EncryptionKey_Algorithm,
  EncryptionKeySchema,
  NodeStatus_State,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { runsSkein } from './group/requirements.ts';

/** The uses of the keys (swarmkit manager/keymanager): memberlist and encrypted overlay networks. */
const subsystems = ['networking:gossip', 'networking:ipsec'] as const;
const keyBytes = 16;
/** The previous, the current and the next key. dockerd requires exactly three. */
const keysPerSubsystem = 3;
const rotationIntervalMs = 12 * 3_600_000;
/** Time between two rotations while a removed node knows the keys. */
const urgentIntervalMs = 60_000;
/** How long such rotations wait for Skein nodes that are away. */
const patienceMs = 3_600_000;
/** Upper bound of the clock's random start, which keeps the keys of two clusters distinguishable. */
const lamportSkew = 65_536;

function newKey(subsystem: string, lamportTime: bigint): EncryptionKey {
  const key = randomBytes(keyBytes);
  return create(EncryptionKeySchema, { subsystem, algorithm: EncryptionKey_Algorithm.AES_128_GCM, key, lamportTime });
}

/** Creates the three keys per subsystem of a new cluster. */
export function createBootstrapKeys(cluster: Cluster): void {
  let clock = BigInt(randomInt(lamportSkew));
  cluster.networkBootstrapKeys = subsystems.flatMap((subsystem) =>
    Array.from({ length: keysPerSubsystem }, () => newKey(subsystem, ++clock)),
  );
  cluster.encryptionKeyLamportClock = clock;
}

/** Replaces the oldest key of each subsystem. The second-oldest key encrypts. */
export function rotateKeys(cluster: Cluster): void {
  let clock = cluster.encryptionKeyLamportClock;
  cluster.networkBootstrapKeys = subsystems.flatMap((subsystem) => {
    const keys = cluster.networkBootstrapKeys
      .filter((key) => key.subsystem === subsystem)
      .sort((a, b) => Number(a.lamportTime - b.lamportTime));
    while (keys.length < keysPerSubsystem - 1) keys.push(newKey(subsystem, ++clock));
    return [...keys.slice(1 - keysPerSubsystem), newKey(subsystem, ++clock)];
  });
  cluster.encryptionKeyLamportClock = clock;
}

/** @returns whether a removed node knows one of the keys. */
const isExposed = ({ networkBootstrapKeys, exposedLamportTime }: Cluster): boolean =>
  networkBootstrapKeys.some(({ lamportTime }) => lamportTime <= exposedLamportTime);

/** @returns whether the node may miss keys: it has had some, and its daemon is away. */
const mayMissKeys = (node: Node): boolean =>
  node.description !== undefined && node.status?.state !== NodeStatus_State.READY;

/** Rotates the keys every twelve hours after the manager's start. When a node is removed, it soon replaces all of them. */
export class KeyManager implements LoopTask {
  readonly name = 'key manager';
  #last: number;
  /** Since when a removed node knows the keys. */
  #exposedSince: number | undefined;

  constructor({ clock }: LoopContext) {
    this.#last = clock.elapsed();
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(({ table, action }) => table === 'node' && action === 'delete');
  }

  run({ store, clock }: LoopContext): number {
    const [isUrgent, away] = store.view((tx) => [
      tx.list('cluster').some(isExposed),
      tx.list('node').filter(mayMissKeys),
    ]);
    this.#exposedSince = isUrgent ? (this.#exposedSince ?? clock.elapsed()) : undefined;
    const isPatient = clock.elapsed() < (this.#exposedSince ?? 0) + patienceMs;
    // After the second rotation, the containers of such a node are cut off from encrypted networks until its daemon is back.
    // A dockerd also loses its place in gossip, for good (libnetwork agent.go: handleKeyChange).
    const mustWait = away.some((node) => isPatient || !runsSkein(node));
    const intervalMs = isUrgent && !mustWait ? urgentIntervalMs : rotationIntervalMs;
    if (clock.elapsed() >= this.#last + intervalMs) {
      store.update(rotateStoredKeys);
      this.#last = clock.elapsed();
    }
    return clock.date() + (isUrgent ? urgentIntervalMs : this.#last + rotationIntervalMs - clock.elapsed());
  }
}

function rotateStoredKeys(tx: WriteTransaction): void {
  for (const stored of tx.list('cluster')) {
    const cluster = clone(ClusterSchema, stored);
    rotateKeys(cluster);
    tx.update('cluster', cluster);
  }
}
