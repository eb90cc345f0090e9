import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { invalid, SkeinError } from '../../base/index.ts';
import { type CertificateRole, managerRole, workerRole } from './certificates.ts';

/** Maximum number of certificates in a bundle. */
const maxBundleCertificates = 32;
/** An administrator's CA must be valid for another year (swarmkit controlapi/ca_rotation.go). */
const minRootValidityMs = 8760 * 3_600_000;

/** The identity in a node's certificate. */
export interface CertificateSubject {
  readonly organization: string;
  readonly units: readonly string[];
  readonly nodeId: string;
}

/**
 * @returns the certificates of a PEM bundle, in order. @throws SkeinError InvalidArgument if there are none, or too
 * many.
 */
export function parseBundle(bundlePem: string): X509Certificate[] {
  const blocks = bundlePem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  if (blocks.length === 0 || blocks.length > maxBundleCertificates) {
    throw invalid(`invalid PEM bundle: it contains ${blocks.length} certificates`);
  }
  return blocks.map((block) => new X509Certificate(block));
}

/** @returns O, OU and CN of a certificate's subject; '' for missing ones. */
export function certificateSubject(certificate: X509Certificate): CertificateSubject {
  const parts = certificate.subject.split('\n').map((line): [string, string] => {
    const at = line.indexOf('=');
    return [line.slice(0, at), line.slice(at + 1)];
  });
  const values = (name: string) => parts.filter(([key]) => key === name).map(([, value]) => value);
  return { organization: values('O')[0] ?? '', units: values('OU'), nodeId: values('CN')[0] ?? '' };
}

/** @returns the role in the certificate's OU. @throws SkeinError if there is no swarm role. */
export function certificateRole(subject: CertificateSubject): CertificateRole {
  if (subject.units.includes(managerRole)) return managerRole;
  if (subject.units.includes(workerRole)) return workerRole;
  throw invalid(`certificate of ${subject.nodeId} has no swarm role`);
}

/**
 * Checks a node certificate like a joining node must: it chains to one of the roots, all certificates are valid at
 * `now`, and the key matches.
 * @returns the leaf. @throws SkeinError with the reason.
 */
export function verifyNodeCertificate(
  chainPem: string,
  rootCaPem: string,
  key: string | undefined,
  now: number,
): X509Certificate {
  const chain = parseBundle(chainPem);
  const leaf = verifyChain(chain, parseBundle(rootCaPem), (each) => checkValidity(each, now));
  if (key !== undefined && !leaf.publicKey.equals(createPublicKey(createPrivateKey(key)))) {
    throw invalid('certificate key mismatch');
  }
  return leaf;
}

/**
 * Checks a server's certificate chain and name. OpenSSL cannot do this during a root rotation: the chain then contains
 * the new root, signed by the old one. Both have the same name, so OpenSSL considers it self-signed.
 * @throws SkeinError with the reason.
 */
export function verifyServer(
  chain: readonly X509Certificate[],
  rootCaPem: string,
  serverName: string,
  now: number,
): void {
  const leaf = verifyChain(chain, parseBundle(rootCaPem), (each) => checkValidity(each, now));
  if (leaf.checkHost(serverName) === undefined) {
    throw new SkeinError(
      'PermissionDenied',
      `x509: certificate is valid for ${leaf.subjectAltName?.replaceAll('DNS:', '') ?? 'no name'}, not ${serverName}`,
    );
  }
}

/**
 * A node that was off at the end of a root rotation trusts the old root, and its peers no longer show the new root as
 * signed by the old one. Its own chain has that link. @returns the peer's chain, with the link if it fits.
 */
export function withOwnLink(chain: readonly X509Certificate[], ownChainPem: string | undefined): X509Certificate[] {
  const last = chain.at(-1);
  const links = ownChainPem === undefined ? [] : parseBundle(ownChainPem).slice(1);
  return [...chain, ...links.filter((link) => last && isSignedBy(last, link))];
}

/** @returns whether a node's chain leads to one of the roots and has not expired, even if it has not begun. */
export function isEarlyNodeCertificate(chain: readonly X509Certificate[], rootCaPem: string, now: number): boolean {
  try {
    verifyChain(chain, parseBundle(rootCaPem), (each) =>
      checkValidity(each, Math.max(now, each.validFromDate.getTime())),
    );
    return true;
  } catch (error) {
    if (error instanceof SkeinError) return false;
    throw error;
  }
}

function verifyChain(
  [leaf, ...rest]: readonly X509Certificate[],
  roots: readonly X509Certificate[],
  checkDates: (certificate: X509Certificate) => void,
): X509Certificate {
  if (leaf === undefined) throw invalid('no certificates to validate');
  checkDates(leaf);
  let current = leaf;
  for (const issuer of [...rest, undefined]) {
    if (roots.some((root) => isSignedBy(current, root))) break;
    if (issuer === undefined) {
      throw new SkeinError('PermissionDenied', 'x509: certificate signed by unknown authority');
    }
    checkDates(issuer);
    if (!issuer.ca || !isSignedBy(current, issuer)) {
      throw invalid('certificates do not form a chain');
    }
    current = issuer;
  }
  return leaf;
}

/** Checks that each certificate of the bundle is a self-signed CA. @throws SkeinError. */
export function verifyRootCa(rootCaPem: string): void {
  for (const root of parseBundle(rootCaPem)) {
    if (!root.ca || !isSignedBy(root, root)) {
      throw invalid('root CA certificate is not a self-signed CA');
    }
  }
}

/**
 * Checks a CA that an administrator provides for the cluster.
 * @returns its certificate in PEM as nodes will see it, without text around it.
 * @throws SkeinError InvalidArgument, with swarmkit's messages.
 */
export function verifyAuthority(certificatePem: string, keyPem: string, now: number): string {
  const [root, ...others] = parseBundle(certificatePem);
  if (!root || others.length > 0) throw invalid('the desired CA certificate cannot contain multiple certificates');
  verifyRootCa(certificatePem);
  checkValidity(root, now);
  if (root.validToDate.getTime() < now + minRootValidityMs) throw invalid('CA certificate expires too soon');
  if (!root.publicKey.equals(createPublicKey(createPrivateKey(keyPem)))) throw invalid('certificate key mismatch');
  return root.toString();
}

/** @returns whether `issuer`'s key signed the certificate. Names are not enough, because all roots have the same. */
export function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

function checkValidity(certificate: X509Certificate, now: number): void {
  if (now < certificate.validFromDate.getTime() || now >= certificate.validToDate.getTime()) {
    throw invalid(
      `x509: certificate has expired or is not yet valid: current time ${new Date(now).toISOString()} is not between ` +
        `${certificate.validFromDate.toISOString()} and ${certificate.validToDate.toISOString()}`,
    );
  }
}
