/** The node's key pair for WireGuard (X25519). */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { join } from 'node:path';
import { makeDirectoryDurably, readStored, writeDurably } from '../../base/state/index.ts';

/** In the node's state directory. */
export const tunnelKeyFile = 'wireguard.key';

export interface TunnelKey {
  /** 32 bytes each. */
  readonly privateKey: Uint8Array;
  readonly publicKey: Uint8Array;
}

/** Creates the key of a node that joins a swarm. @returns the public key. */
export async function createTunnelKey(directory: string): Promise<Uint8Array> {
  const { privateKey } = generateKeyPairSync('x25519');
  makeDirectoryDurably(directory);
  await writeDurably(join(directory, tunnelKeyFile), `${privateKey.export({ format: 'pem', type: 'pkcs8' })}`);
  return keyOf(privateKey).publicKey;
}

/** @returns undefined if the swarm does not use WireGuard. */
export function readTunnelKey(directory: string): TunnelKey | undefined {
  return readStored(
    join(directory, tunnelKeyFile),
    (pem) => keyOf(createPrivateKey(pem)),
    'leave the swarm with --force',
  );
}

function keyOf(key: KeyObject): TunnelKey {
  const { d = '' } = key.export({ format: 'jwk' });
  const { x = '' } = createPublicKey(key).export({ format: 'jwk' });
  return { privateKey: Buffer.from(d, 'base64url'), publicKey: Buffer.from(x, 'base64url') };
}
