/** Skein's directory `swarm` (docs/reference/state.md). */
import { randomBytes } from 'node:crypto';
import { copyFileSync, existsSync, mkdtempDisposableSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SkeinError, silentLogger } from '../../base/index.ts';
import { makeDirectoryDurably } from '../../base/state/index.ts';
import { KnownManagers, knownManagersPath } from '../../swarm/agent/index.ts';
import { readIdentity, writeIdentity } from '../../swarm/identity/index.ts';
import { isLocked, keyBytes, keysPath, ManagerKeys } from '../../swarm/keys/index.ts';
import { unlockKeyOf, withKnownKey } from '../../swarm/manager/index.ts';
import {
  agentDirectory,
  certificateDirectory,
  managerDirectory,
  readMembership,
  writeMembership,
} from '../../swarm/node/index.ts';
import { readSavedState, storePath } from '../../swarm/replication/index.ts';
import { openStore } from '../../swarm/store/index.ts';
import { encodeObjects, objectsOf } from './objects.ts';
import { nodeOf, requireUnlockKey, type SwarmObjects, type SwarmState, writeWhole, wrongUnlockKey } from './state.ts';
import { unsupportedByDocker, wireguardRefusal } from './way-back.ts';

const copyAttempts = 10;

/** @throws SkeinError FailedPrecondition if the state cannot move, or the directory has files. Nothing is written then. */
export function writeSkeinSwarm(state: SwarmState, directory: string): Promise<void> {
  const { role, addresses, choosesAddress, objects } = state;
  return writeWhole(state, directory, async (unfinished) => {
    const keys = objects && ManagerKeys.create(unfinished, [randomBytes(keyBytes)], state.unlockKey);
    await writeIdentity(certificateDirectory(unfinished), state.identity, keys);
    if (objects && keys) writeStore(managerDirectory(unfinished), objects, state.version, keys);
    const managers = objects ? [] : state.managers.map(({ address }) => address);
    await writeMembership(unfinished, { role, addresses, managers, choosesAddress });
  });
}

function writeStore(directory: string, objects: SwarmObjects, version: bigint, sealer: ManagerKeys): void {
  // dockerd does not record whether somebody knows the unlock key, and Skein only locks with one that is known.
  const clusters = objects.clusters.map((cluster) => {
    const lock = unlockKeyOf(cluster);
    return (lock && withKnownKey(cluster, lock.key)) ?? cluster;
  });
  makeDirectoryDurably(directory);
  using store = openStore({ path: storePath(directory), sealer, logger: silentLogger() });
  // Unlike `create`, this keeps versions and times. A spec version that is used again would hide an update.
  store.apply({ version, revision: 0n, changes: encodeObjects({ ...objects, clusters }), notes: [] });
}

/**
 * Works while skeind runs, but the result is only final once it has stopped.
 * @throws SkeinError Unauthenticated for a missing or wrong unlock key, others for a damaged or missing file.
 */
export async function readSkeinSwarm(
  directory: string,
  options: { readonly unlockKey?: string | undefined } = {},
): Promise<SwarmState> {
  const missing = (what: string): SkeinError =>
    new SkeinError('FailedPrecondition', `${directory} lacks ${what}: restore it from a backup`);
  const membership = readMembership(directory);
  if (!membership) throw missing('node.json');
  let opened: ManagerKeys | undefined;
  const keys = (): ManagerKeys => {
    if (!existsSync(keysPath(directory))) throw missing('keys.json');
    opened ??= openKeys(directory, options.unlockKey);
    return opened;
  };
  const identity = await readIdentity(certificateDirectory(directory), keys);
  if (!identity) throw missing("the node's certificates");
  const node = nodeOf(identity.certificate);
  const isChanging = node.role !== membership.role;
  const known = await KnownManagers.open(
    knownManagersPath(agentDirectory(directory)),
    membership.managers,
    silentLogger(),
  );
  const state: SwarmState = {
    ...node,
    isLocked: false,
    addresses: membership.addresses,
    choosesAddress: membership.choosesAddress ?? false,
    managers: known.all(),
    members: [],
    version: 0n,
    unsupported: [
      ...(membership.usesWireguard ? [wireguardRefusal] : []),
      ...(isChanging ? [`this node is becoming a ${node.role}: wait until "docker info" shows its new role`] : []),
    ],
    identity,
    unlockKey: undefined,
  };
  if (node.role === 'worker' || isChanging) return state;
  const { objects, version } = readStore(storePath(managerDirectory(directory)), keys());
  const members = (readSavedState(managerDirectory(directory))?.managers ?? [node.nodeId]).map((nodeId) => ({
    nodeId,
    address: objects.nodes.find(({ id }) => id === nodeId)?.managerStatus?.addr ?? '',
  }));
  const { unlockKey } = keys();
  const unsupported = [...state.unsupported, ...unsupportedByDocker(objects)];
  return { ...state, isLocked: unlockKey !== undefined, unlockKey, members, objects, version, unsupported };
}

function openKeys(directory: string, unlockText: string | undefined): ManagerKeys {
  if (!isLocked(directory)) return ManagerKeys.open(directory);
  const unlockKey = requireUnlockKey(unlockText);
  try {
    return ManagerKeys.open(directory, unlockKey);
  } catch (error) {
    throw wrongUnlockKey(error);
  }
}

/** Reads a copy, because a running daemon has locked the file. The copy is as encrypted as the original. */
function readStore(path: string, sealer: ManagerKeys): { objects: SwarmObjects; version: bigint } {
  using temporary = mkdtempDisposableSync(join(tmpdir(), 'skein-store-'));
  const copy = storePath(temporary.path);
  copyDatabase(path, copy);
  using store = openStore({ path: copy, sealer, logger: silentLogger() });
  const objects = store.view((tx) => objectsOf((table) => tx.list(table)));
  // Until a store has converted itself, it has Skein's own rows in secrets. dockerd would list those among the user's.
  const secrets = objects.secrets.filter(({ internal, spec }) => !internal || !spec?.annotations?.name.includes('/'));
  return { objects: { ...objects, secrets }, version: store.version };
}

/** A log only fits the file that it was written for, and a checkpoint changes that file. */
function copyDatabase(path: string, copy: string): void {
  const changedAt = (): bigint => statSync(path, { bigint: true }).mtimeNs;
  for (let attempt = 0; attempt < copyAttempts; attempt++) {
    const before = changedAt();
    copyFileSync(path, copy);
    rmSync(`${copy}-wal`, { force: true });
    if (existsSync(`${path}-wal`)) copyFileSync(`${path}-wal`, `${copy}-wal`);
    if (changedAt() === before) return;
  }
  throw new SkeinError('Unavailable', `${path} changes all the time: try again when the swarm is quiet`);
}
