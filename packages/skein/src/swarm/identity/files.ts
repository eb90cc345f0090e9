import { createPrivateKey, createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ifCode } from '../../base/errors.ts';
import { type Audit, type Loss, makeDirectoryDurably, renameDurably, writeDurably } from '../../base/state/index.ts';
import type { Sealer } from '../keys/index.ts';
import { isSealedKey, openKey, sealKey } from './sealed-key.ts';
import { parseBundle } from './verification.ts';

/** File names in the certificates directory, the same as dockerd's (swarmkit ca/config.go). */
const rootCaFile = 'swarm-root-ca.crt';
const certificateFile = 'swarm-node.crt';
const keyFile = 'swarm-node.key';
const temporarySuffix = '.tmp';
const privateMode = 0o600;
const publicMode = 0o644;

/** A node's identity as stored on disk, in PEM. */
export interface StoredIdentity {
  readonly rootCa: string;
  /** The node's certificate, followed by intermediates. */
  readonly certificate: string;
  readonly key: string;
}

/**
 * Reads the identity. Completes a renewal that a crash interrupted between the renames of key and certificate.
 * @param sealer opens the key if it is sealed, as on a manager. @returns undefined if the node never joined a swarm.
 */
export async function readIdentity(directory: string, sealer?: () => Sealer): Promise<StoredIdentity | undefined> {
  const read = (name: string) => readFile(join(directory, name), 'utf8').catch(ifCode('ENOENT'));
  const [rootCa, certificate, keyContent, next] = await Promise.all(
    [rootCaFile, certificateFile, keyFile, certificateFile + temporarySuffix].map(read),
  );
  if (rootCa === undefined || keyContent === undefined || (certificate ?? next) === undefined) return undefined;
  const key = isSealedKey(keyContent) && sealer ? openKey(keyContent, sealer()) : keyContent;
  if (next !== undefined && !belongTogether(certificate, key) && belongTogether(next, key)) {
    renameDurably(join(directory, certificateFile + temporarySuffix), join(directory, certificateFile));
    return { rootCa, certificate: next, key };
  }
  return certificate === undefined ? undefined : { rootCa, certificate, key };
}

/**
 * Writes root, key and certificate durably, each file atomically. The new certificate is complete on disk before the
 * key changes, so `readIdentity` can recover from a crash at any point.
 * @param sealer encrypts the key.
 */
export async function writeIdentity(directory: string, identity: StoredIdentity, sealer?: Sealer): Promise<void> {
  makeDirectoryDurably(directory);
  await writeDurably(join(directory, rootCaFile), identity.rootCa, publicMode);
  const certificatePath = join(directory, certificateFile);
  await writeDurably(certificatePath + temporarySuffix, identity.certificate, publicMode);
  await writeDurably(join(directory, keyFile), sealKey(identity.key, sealer), privateMode);
  renameDurably(certificatePath + temporarySuffix, certificatePath);
}

/** Deletes the identity (`swarm leave`). */
export async function removeIdentity(directory: string): Promise<void> {
  for (const name of [certificateFile, keyFile, rootCaFile]) await rm(join(directory, name), { force: true });
}

export const hasCertificate = (directory: string): boolean => existsSync(join(directory, certificateFile));

/** Checks that all three files are complete. @returns whether the key needs a manager's keys. */
export function auditIdentity(audit: Audit, directory: string, loss: Loss): { isSealed: boolean } {
  const read = (name: string, check: (pem: string) => unknown): string | undefined => {
    audit.require(join(directory, name), loss);
    const parse = (pem: string): string => {
      if (pem.match(/-----BEGIN /g)?.length !== pem.match(/-----END [A-Z ]+-----/g)?.length)
        throw new Error('it is incomplete');
      check(pem);
      return pem;
    };
    return audit.read(join(directory, name), parse, loss);
  };
  for (const name of [rootCaFile, certificateFile]) read(name, parseBundle);
  return { isSealed: isSealedKey(read(keyFile, (pem) => isSealedKey(pem) || createPrivateKey(pem)) ?? '') };
}

function belongTogether(certificate: string | undefined, key: string): boolean {
  if (certificate === undefined || certificate === '') return false;
  const [leaf] = parseBundle(certificate);
  return leaf?.publicKey.equals(createPublicKey(createPrivateKey(key))) ?? false;
}
