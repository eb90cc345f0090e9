import { randomBytes } from 'node:crypto';
import { invalid } from '../../base/index.ts';
import { keyBytes } from './data-keys.ts';

/** Prefix of Docker's unlock keys (swarmkit manager/encryption: HumanReadableKey). */
const prefix = 'SWMKEY-1-';

export function newUnlockKey(): Uint8Array {
  return randomBytes(keyBytes);
}

/** @returns `SWMKEY-1-` and the key in Base64 without padding. */
export function formatUnlockKey(key: Uint8Array): string {
  return prefix + Buffer.from(key).toString('base64').replace(/=+$/, '');
}

/** @throws SkeinError InvalidArgument, with Docker's message, for anything else. */
export function parseUnlockKey(text: string): Uint8Array {
  const key = Buffer.from(text.slice(prefix.length), 'base64');
  if (key.length !== keyBytes || formatUnlockKey(key) !== text) throw invalid('invalid key string');
  return key;
}
