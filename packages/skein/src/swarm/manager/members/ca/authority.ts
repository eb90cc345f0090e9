import { clone, create } from '@bufbuild/protobuf';
import { RpcError, rpcInvalid, SkeinError } from '../../../../base/index.ts';
import type { Cluster } from '../../../../base/swarmkit/gen/objects_pb.js';
import { type ClusterSpec, ClusterSpecSchema } from '../../../../base/swarmkit/gen/specs_pb.js';
import { type RootCA, RootCASchema, RootRotationSchema } from '../../../../base/swarmkit/gen/types_pb.js';
import {
  type CertificateAuthority,
  createRootCa,
  crossSignRoot,
  defaultNodeCertificateSeconds,
  verifyAuthority,
} from '../../../identity/index.ts';

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');
const bytes = (pem: string): Uint8Array => Buffer.from(pem, 'latin1');

/** @returns who signs node certificates now, and for how long. undefined without the CA's key. */
export function issuerOf(
  cluster: Cluster | undefined,
): { authority: CertificateAuthority; seconds: number } | undefined {
  if (!cluster?.rootCa) return undefined;
  const authority = signingAuthority(cluster.rootCa);
  const expiry = cluster.spec?.caConfig?.nodeCertExpiry?.seconds ?? 0n;
  return authority && { authority, seconds: expiry > 0n ? Number(expiry) : defaultNodeCertificateSeconds };
}

/** During a rotation, the new CA signs. */
function signingAuthority({ caCert, caKey, rootRotation }: RootCA): CertificateAuthority | undefined {
  const signer = rootRotation ?? { caCert, caKey, crossSignedCaCert: undefined };
  if (signer.caKey.length === 0) return undefined;
  const crossSigned = signer.crossSignedCaCert && text(signer.crossSignedCaCert);
  return { certificate: text(signer.caCert), key: text(signer.caKey), crossSigned };
}

/**
 * Applies the CA settings of a new spec (swarmkit controlapi/ca_rotation.go: validateCAConfig). A changed `forceRotate`
 * or another CA starts a rotation, which replaces one in progress. The current CA ends it.
 * @returns the cluster's root, unchanged if the spec asks for nothing.
 * @throws RpcError InvalidArgument for an unsuitable CA, Unimplemented without its key.
 */
export async function nextRootCa(current: RootCA, spec: ClusterSpec, now: number): Promise<RootCA> {
  const { signingCaCert = new Uint8Array(), signingCaKey = new Uint8Array(), forceRotate = 0n } = spec.caConfig ?? {};
  if (signingCaCert.length + signingCaKey.length === 0) {
    return forceRotate === current.lastForcedRotation
      ? current
      : startRotation(current, await createRootCa(now), forceRotate);
  }
  const given = checkedAuthority(text(signingCaCert), text(signingCaKey), now);
  const next = clone(RootCASchema, current);
  next.lastForcedRotation = forceRotate;
  if (given.certificate === text(current.caCert)) {
    next.rootRotation = undefined;
    return next;
  }
  if (next.rootRotation && given.certificate === text(next.rootRotation.caCert)) return next;
  if (given.key === text(current.caKey)) throw rpcInvalid('Cannot update to a cert with an identical key');
  return startRotation(current, given, forceRotate);
}

async function startRotation(current: RootCA, next: CertificateAuthority, forceRotate: bigint): Promise<RootCA> {
  const former = { certificate: text(current.caCert), key: text(current.caKey) };
  const crossSigned = await crossSignRoot(former, next.certificate);
  return Object.assign(clone(RootCASchema, current), {
    lastForcedRotation: forceRotate,
    rootRotation: create(RootRotationSchema, {
      caCert: bytes(next.certificate),
      caKey: bytes(next.key),
      crossSignedCaCert: bytes(crossSigned),
    }),
  });
}

/** Checks a CA that an administrator provides. @throws RpcError InvalidArgument, or Unimplemented without its key. */
export function checkedAuthority(certificate: string, key: string, now: number): CertificateAuthority {
  if (certificate === '')
    throw rpcInvalid('if a signing CA key is provided, the signing CA cert must also be provided');
  if (key === '')
    throw new RpcError(
      'Unimplemented',
      'Skein signs certificates itself and needs the key of the new CA: add --ca-key to --ca-cert',
    );
  try {
    return { certificate: verifyAuthority(certificate, key, now), key };
  } catch (error) {
    throw rpcInvalid(error instanceof SkeinError ? error.message : 'could not parse the desired CA certificate', error);
  }
}

/** @returns the spec as it is stored. The CA's key is stored once, in `rootCa`. */
export function withoutAuthority(spec: ClusterSpec): ClusterSpec {
  const stored = clone(ClusterSpecSchema, spec);
  const none = { signingCaCert: new Uint8Array(), signingCaKey: new Uint8Array() };
  if (stored.caConfig) Object.assign(stored.caConfig, none);
  return stored;
}
