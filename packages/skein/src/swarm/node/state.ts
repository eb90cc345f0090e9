/** A node's membership on disk, apart from its certificates. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { ifCode } from '../../base/errors.ts';
import {
  json,
  makeDirectoryDurably,
  namesIn,
  readStored,
  removeDirectory,
  removeDurably,
  renameDurably,
  unfinishedSuffix,
  writeDurablySync,
} from '../../base/state/index.ts';
import { killStrayEtcd } from '../replication/index.ts';
import { ensureWireguardKey, retireWireguardKey, type WireguardKey, wireguardKeyFile } from './wireguard-key.ts';

const hostPort = z.object({ host: z.string(), port: z.number() });
const schema = z.object({
  role: z.enum(['manager', 'worker']),
  addresses: z.object({ listen: hostPort, advertise: hostPort, dataPath: z.string() }),
  /** Managers from `swarm join`, as `host:port`. */
  managers: z.array(z.string()),
  /** Whether the node chose its address itself. Earlier versions did not store it. */
  choosesAddress: z.boolean().optional(),
  /** The link on which the host had each of its addresses. One behind NAT is on none. Earlier versions did not store it. */
  links: z.record(z.string(), z.string()).optional(),
  /** Whether the node has a key for WireGuard. Earlier versions did not store it. */
  usesWireguard: z.boolean().optional(),
});

/** A node's membership. */
export type MembershipState = z.infer<typeof schema>;

/** @returns the directory of a node's manager. */
export const managerDirectory = (directory: string): string => join(directory, 'manager');
export const agentDirectory = (directory: string): string => join(directory, 'agent');
export const certificateDirectory = (directory: string): string => join(directory, 'certificates');
/** @returns the directory that exists while a node that could not start leaves the swarm. */
export const leavingDirectory = (directory: string): string => join(directory, 'leaving');
export const membershipPath = (directory: string): string => join(directory, 'node.json');

/** Without a membership, each of these files permits the removal of all others. */
const intention = { joining: 'joining', removing: 'removing' } as const;
const intentions: readonly string[] = Object.values(intention);

/** @returns the stored membership; undefined if there is none. @throws DamagedState */
export function readMembership(directory: string): MembershipState | undefined {
  return readStored(membershipPath(directory), json(schema.loose()), `remove ${directory} and join again`);
}

/** Stores the membership durably. */
export async function writeMembership(directory: string, state: MembershipState): Promise<void> {
  makeDirectoryDurably(directory);
  write(directory, state, existsSync(join(directory, wireguardKeyFile)));
  clearIntentions(directory);
}

/** Synchronous, so that the key cannot come or go meanwhile. */
function write(directory: string, state: MembershipState, usesWireguard: boolean): void {
  writeDurablySync(membershipPath(directory), JSON.stringify({ ...state, usesWireguard: usesWireguard || undefined }));
}

export interface WireguardKeys {
  ensure(): WireguardKey;
  retire(): void;
}

/** The key of a member whose swarm may change its data path. The membership never names a key that is not there. */
export function wireguardKeys(directory: string): WireguardKeys {
  const record = (usesWireguard: boolean): void => {
    const state = readMembership(directory);
    if (state && (state.usesWireguard ?? false) !== usesWireguard) write(directory, state, usesWireguard);
  };
  return {
    ensure: () => {
      const key = ensureWireguardKey(directory);
      record(true);
      return key;
    },
    retire: () => {
      if (!existsSync(join(directory, wireguardKeyFile))) return;
      record(false);
      retireWireguardKey(directory);
    },
  };
}

/** Call it before the first file of a new membership is written. */
export function recordJoining(directory: string): void {
  makeDirectoryDurably(directory);
  writeDurablySync(join(directory, intention.joining), '');
}

/** Ends the membership. The rename is one step, and works on a full disk. */
export function recordRemoving(directory: string): void {
  const path = membershipPath(directory);
  if (existsSync(path)) renameDurably(path, join(directory, intention.removing));
}

export function clearIntentions(directory: string): void {
  for (const name of intentions) removeDurably(join(directory, name));
}

/** @returns whether there are files that neither a membership nor an intention explains. */
export function hasOrphanedFiles(directory: string): boolean {
  const names = namesIn(directory);
  if (existsSync(membershipPath(directory)) || names.some((name) => intentions.includes(name))) return false;
  // The directory may be a file system of its own.
  return names.some((name) => name !== intention.joining + unfinishedSuffix && name !== 'lost+found');
}

/** Deletes the state directory. After a crash, the next start continues. */
export async function removeMembership(directory: string): Promise<void> {
  recordRemoving(directory);
  await killStrayEtcd(managerDirectory(directory));
  // The directory may be a mount point. It is empty then, and can stay.
  await removeDirectory(directory, intentions).catch(ifCode('EBUSY'));
}
