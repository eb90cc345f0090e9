import { create } from '@bufbuild/protobuf';
import { type RootCA, RootCASchema } from '../../base/swarmkit/gen/types_pb.js';
import type { CertificateAuthority } from './certificates.ts';
import { generateJoinToken, rootDigest } from './tokens.ts';

/** @returns the `root_ca` of a new cluster: key, certificate, digest and new join tokens. */
export function clusterRootCa(authority: CertificateAuthority, fips = false): RootCA {
  return create(RootCASchema, {
    caKey: Buffer.from(authority.key, 'latin1'),
    caCert: Buffer.from(authority.certificate, 'latin1'),
    caCertHash: `sha256:${rootDigest(authority.certificate)}`,
    joinTokens: {
      worker: generateJoinToken(authority.certificate, fips),
      manager: generateJoinToken(authority.certificate, fips),
    },
  });
}
