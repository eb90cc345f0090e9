/** The node's key pair for WireGuard (X25519). */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { makeDirectoryDurably, readStored, renameDurably, writeDurablySync } from '../../base/state/index.ts';

/** In the node's state directory. */
export const wireguardKeyFile = 'wireguard.key';
/** The key while the swarm does not use WireGuard. A restored backup of the managers may expect it again. */
const retiredFile = 'wireguard.retired.key';

export interface WireguardKey {
  /** 32 bytes each. */
  readonly privateKey: Uint8Array;
  readonly publicKey: Uint8Array;
}

/** @returns the node's key. It takes a retired one back, or creates one. */
export function ensureWireguardKey(directory: string): WireguardKey {
  const [path, retired] = [join(directory, wireguardKeyFile), join(directory, retiredFile)];
  if (!existsSync(path) && existsSync(retired)) renameDurably(retired, path);
  const stored = readWireguardKey(directory);
  if (stored !== undefined) return stored;
  const { privateKey } = generateKeyPairSync('x25519');
  makeDirectoryDurably(directory);
  writeDurablySync(path, `${privateKey.export({ format: 'pem', type: 'pkcs8' })}`);
  return keyOf(privateKey);
}

export function retireWireguardKey(directory: string): void {
  renameDurably(join(directory, wireguardKeyFile), join(directory, retiredFile));
}

/** @returns undefined if the swarm does not use WireGuard. */
export function readWireguardKey(directory: string): WireguardKey | undefined {
  return readStored(
    join(directory, wireguardKeyFile),
    (pem) => keyOf(createPrivateKey(pem)),
    'leave the swarm with --force',
  );
}

function keyOf(key: KeyObject): WireguardKey {
  const { d = '' } = key.export({ format: 'jwk' });
  const { x = '' } = createPublicKey(key).export({ format: 'jwk' });
  return { privateKey: Buffer.from(d, 'base64url'), publicKey: Buffer.from(x, 'base64url') };
}
