/** The ACME account's key and the record of each name. They are internal secrets, which the API does not show. */
import { createHash, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { proxyName } from '../../../../base/labels/index.ts';
import { type NameRecord, NameRecordSchema, type Secret } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../../store/index.ts';
import { deleteInternal, putInternal } from '../../model/internal-secrets.ts';

/** Users cannot give a secret a name with a slash. */
const recordPrefix = `${proxyName}/names/`;
const accountName = `${proxyName}/account`;

const nameOf = ({ spec }: Secret): string => spec?.annotations?.name ?? '';

export const isRecordEvent = ({ table, object }: StoreEvent): boolean =>
  table === 'secret' && nameOf(object as Secret).startsWith(`${proxyName}/`);

/** Cached by object: the store replaces an object when it changes. */
const decoded = new WeakMap<Secret, NameRecord>();

export function recordOf(tx: ReadTransaction, name: string): NameRecord {
  const secret = tx.findByName('secret', recordPrefix + name);
  if (!secret?.spec) return create(NameRecordSchema);
  const record = decoded.get(secret) ?? fromBinary(NameRecordSchema, secret.spec.data);
  decoded.set(secret, record);
  return record;
}

export const recordedNames = (tx: ReadTransaction): string[] =>
  tx
    .list('secret')
    .map(nameOf)
    .flatMap((name) => (name.startsWith(recordPrefix) ? name.slice(recordPrefix.length) : []));

export function changeRecord(tx: WriteTransaction, name: string, change: Partial<NameRecord>): void {
  putInternal(tx, recordPrefix + name, toBinary(NameRecordSchema, { ...recordOf(tx, name), ...change }));
}

export function deleteRecord(tx: WriteTransaction, name: string): void {
  deleteInternal(tx, recordPrefix + name);
}

/** @returns a private key as PEM. */
export const newKey = (): string =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();

/** One key serves all authorities, so the proxies' answer to a challenge never changes. */
export function ensureAccountKey(tx: WriteTransaction): void {
  if (accountKeyOf(tx) === '') putInternal(tx, accountName, Buffer.from(newKey()));
}

export const accountKeyOf = (tx: ReadTransaction): string =>
  Buffer.from(tx.findByName('secret', accountName)?.spec?.data ?? []).toString();

/** @returns the thumbprint of the account's key (RFC 7638), or '' if the swarm has none. */
export function thumbprintOf(tx: ReadTransaction): string {
  const key = accountKeyOf(tx);
  if (key === '') return '';
  const { crv, kty, x, y } = createPublicKey(key).export({ format: 'jwk' });
  return createHash('sha256').update(JSON.stringify({ crv, kty, x, y })).digest('base64url');
}
