import { X509Certificate } from 'node:crypto';
import { rmSync } from 'node:fs';
import { SkeinError } from '../../base/index.ts';
import { makeDirectoryDurably, namesIn, renameDurably, unfinishedSuffix } from '../../base/state/index.ts';
import { certificateRole, certificateSubject, managerRole, type StoredIdentity } from '../../swarm/identity/index.ts';
import { parseUnlockKey } from '../../swarm/keys/index.ts';
import type { NodeAddresses } from '../../swarm/node/index.ts';
import type { TableName, Tables } from '../../swarm/store/index.ts';

export interface SwarmMember {
  /** Empty if only the address is known. */
  readonly nodeId: string;
  /** `host:port`. */
  readonly address: string;
}

export type SwarmObjects = { readonly [T in TableName as `${T}s`]: readonly Tables[T][] };

/** A node's membership, in neither engine's form. It contains keys and secrets, so it must stay in memory. */
export interface SwarmState {
  readonly nodeId: string;
  readonly role: 'manager' | 'worker';
  readonly isLocked: boolean;
  readonly addresses: NodeAddresses;
  /** Whether the user left the choice of the advertised address to the node. */
  readonly choosesAddress: boolean;
  /** The managers that the node would ask for a session. */
  readonly managers: readonly SwarmMember[];
  /** On a manager, all that have a vote, including this one. Empty on a worker. */
  readonly members: readonly SwarmMember[];
  /** Only on a manager. */
  readonly objects?: SwarmObjects;
  /** No object has a higher version. */
  readonly version: bigint;
  /** Each sentence names something that the other engine cannot take over, and the remedy. */
  readonly unsupported: readonly string[];
  readonly identity: StoredIdentity;
  /** The key that opened the files of a locked manager. */
  readonly unlockKey: Uint8Array | undefined;
}

export function nodeOf(certificate: string): Pick<SwarmState, 'nodeId' | 'role'> {
  const subject = certificateSubject(new X509Certificate(certificate));
  return { nodeId: subject.nodeId, role: certificateRole(subject) === managerRole ? 'manager' : 'worker' };
}

/** @throws SkeinError Unauthenticated if there is no key, or if the text is not an unlock key. */
export function requireUnlockKey(text: string | undefined): Uint8Array {
  if (text === undefined)
    throw new SkeinError('Unauthenticated', `this manager is locked: give the key that ${showsKey}`);
  try {
    return parseUnlockKey(text.trim());
  } catch (cause) {
    throw wrongUnlockKey(cause);
  }
}

const showsKey = '"docker swarm unlock-key" shows';

export const wrongUnlockKey = (cause: unknown): SkeinError =>
  new SkeinError('Unauthenticated', `the unlock key is wrong: give the one that ${showsKey}`, { cause });

/**
 * Lets `fill` write a directory under another name, and renames it. So an engine finds all files or none.
 * @throws SkeinError FailedPrecondition if the state cannot move, or the directory has files.
 */
export async function writeWhole(
  state: SwarmState,
  directory: string,
  fill: (directory: string) => Promise<void>,
): Promise<void> {
  const refuse = (why: string): SkeinError => new SkeinError('FailedPrecondition', why);
  if (state.unsupported.length > 0) throw refuse(state.unsupported.join('; '));
  // Two swarms would share one identity.
  if (state.members.length > 1)
    throw refuse(`the swarm has ${state.members.length} managers: demote the others with "docker node demote"`);
  if (namesIn(directory).length > 0) throw refuse(`${directory} has the files of a swarm: move them away`);
  const unfinished = directory + unfinishedSuffix;
  rmSync(unfinished, { recursive: true, force: true });
  makeDirectoryDurably(unfinished);
  try {
    await fill(unfinished);
    renameDurably(unfinished, directory);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
