/** dockerd's `swarm-node.key`: the node's TLS key, with the keys of the raft files in its headers (swarmkit manager/deks.go). */
import { createPrivateKey } from 'node:crypto';
import { open, seal } from './envelope.ts';
import { requireUnlockKey, wrongUnlockKey } from './state.ts';

export interface KeyFile {
  /** Unencrypted PEM. */
  readonly key: string;
  /** During a rotation, there are two. A worker has none. */
  readonly dataKeys: readonly Uint8Array[];
  readonly unlockKey: Uint8Array | undefined;
}

/** OpenSSL rejects these headers. */
const swarmHeaders = /^(?:kek-version|raft-dek[a-z-]*): .*\n/gm;
const dataKeyHeaders = /^raft-dek(?:-pending)?: (.*)$/gm;
const encrypted = /^(?:-----BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED)/m;

/** @throws SkeinError Unauthenticated for a missing or wrong unlock key, Error for a damaged file. */
export function parseKeyFile(pem: string, unlockText: string | undefined): KeyFile {
  const unlockKey = encrypted.test(pem) ? requireUnlockKey(unlockText) : undefined;
  const bare = pem.replace(swarmHeaders, '').replace('-----\n\n', '-----\n');
  let key: string;
  try {
    const passphrase = unlockKey && { passphrase: Buffer.from(unlockKey) };
    key = createPrivateKey({ key: bare, ...passphrase })
      .export({ type: 'pkcs8', format: 'pem' })
      .toString();
  } catch (error) {
    throw unlockKey ? wrongUnlockKey(error) : error;
  }
  const dataKeys = [...pem.matchAll(dataKeyHeaders)].map(([, value = '']) =>
    open(Buffer.from(value, 'base64'), unlockKey ? [unlockKey] : []),
  );
  return { key, dataKeys, unlockKey };
}

export function formatKeyFile(key: string, dataKey: Uint8Array | undefined, unlockKey: Uint8Array | undefined): string {
  // dockerd cannot decrypt OpenSSL's PKCS#8, because it assumes SHA-1 there.
  const form = unlockKey
    ? ({ type: 'sec1', cipher: 'aes-256-cbc', passphrase: Buffer.from(unlockKey) } as const)
    : ({ type: 'pkcs8' } as const);
  const [begin = '', ...lines] = createPrivateKey(key)
    .export({ ...form, format: 'pem' })
    .toString()
    .split('\n');
  const headers = [...lines.filter((line) => line.includes(':')), 'kek-version: 0'];
  if (dataKey) headers.push(`raft-dek: ${Buffer.from(seal(dataKey, unlockKey)).toString('base64')}`);
  const body = lines.filter((line) => line !== '' && !line.includes(':'));
  return [begin, ...headers, '', ...body, ''].join('\n');
}
