/** The ACME account's key and the record of each name. */
import { createHash, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import { type NameRecord, NameRecordSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../../store/index.ts';

export const isRecordEvent = ({ table }: StoreEvent): boolean => table === 'certificate' || table === 'acmeAccount';

export const recordOf = (tx: ReadTransaction, name: string): NameRecord =>
  tx.rows('certificate').find((record) => record.name === name) ?? create(NameRecordSchema, { name });

export const recordedNames = (tx: ReadTransaction): string[] => tx.rows('certificate').map(({ name }) => name);

export function changeRecord(tx: WriteTransaction, name: string, change: Partial<NameRecord>): void {
  const others = tx.rows('certificate').filter((record) => record.name !== name);
  tx.setRows('certificate', [...others, { ...recordOf(tx, name), ...change, name }]);
}

export function deleteRecords(tx: WriteTransaction, names: readonly string[]): void {
  tx.setRows(
    'certificate',
    tx.rows('certificate').filter(({ name }) => !names.includes(name)),
  );
}

/** @returns a private key as PEM. */
export const newKey = (): string =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();

/** One key serves all authorities, so the proxies' answer to a challenge never changes. */
export function ensureAccountKey(tx: WriteTransaction): void {
  if (accountKeyOf(tx) === '') tx.setRows('acmeAccount', [{ key: newKey() }]);
}

export const accountKeyOf = (tx: ReadTransaction): string => tx.rows('acmeAccount')[0]?.key ?? '';

/** @returns the thumbprint of the account's key (RFC 7638), or '' if the swarm has none. */
export function thumbprintOf(tx: ReadTransaction): string {
  const key = accountKeyOf(tx);
  if (key === '') return '';
  const { crv, kty, x, y } = createPublicKey(key).export({ format: 'jwk' });
  return createHash('sha256').update(JSON.stringify({ crv, kty, x, y })).digest('base64url');
}
