/** swarmkit's encrypted records (manager/encryption). */
import { randomBytes } from 'node:crypto';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { secretbox } from '@noble/ciphers/salsa.js';
import { SkeinError } from '../../base/index.ts';
import { Envelope_Algorithm, EnvelopeSchema } from './gen/raft_pb.js';

const nonceBytes = 24;

export const fipsRefusal = 'the swarm is in FIPS mode, which Skein does not have: create a new swarm with Skein';

/** Without a key, the data stays readable. */
export function seal(plain: Uint8Array, key: Uint8Array | undefined): Uint8Array {
  const nonce = randomBytes(nonceBytes);
  const content = key
    ? { algorithm: Envelope_Algorithm.SECRETBOX, data: secretbox(key, nonce).seal(plain), nonce }
    : { data: plain };
  return toBinary(EnvelopeSchema, create(EnvelopeSchema, content));
}

/**
 * @param keys are all tried. With none, the data must be plain.
 * @throws Error if no key fits, SkeinError FailedPrecondition for FIPS.
 */
export function open(envelope: Uint8Array, keys: readonly Uint8Array[]): Uint8Array {
  const { algorithm, data, nonce } = fromBinary(EnvelopeSchema, envelope);
  if (algorithm === Envelope_Algorithm.FERNET) throw new SkeinError('FailedPrecondition', fipsRefusal);
  if (algorithm === Envelope_Algorithm.PLAIN && keys.length === 0) return data;
  let cause: unknown;
  for (const key of algorithm === Envelope_Algorithm.SECRETBOX ? keys : []) {
    try {
      return secretbox(key, nonce).open(data);
    } catch (error) {
      cause = error;
    }
  }
  throw new Error("the manager's keys do not decrypt it", { cause });
}
