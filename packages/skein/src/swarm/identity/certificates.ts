import 'reflect-metadata';
import { randomBytes, webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { importSigningKey } from './signing-key.ts';

x509.cryptoProvider.set(webcrypto);

/** A node's role: the OU of its certificate. */
export type CertificateRole = 'swarm-worker' | 'swarm-manager';
/** The OU of workers and of managers, and the name that CA calls verify (swarmkit ca/certificates.go). */
export const workerRole = 'swarm-worker';
export const managerRole = 'swarm-manager';
export const caServerName = 'swarm-ca';

/** The default and the shortest validity of a node certificate. */
export const defaultNodeCertificateSeconds = 2160 * 3600;
export const minNodeCertificateSeconds = 3600;

const rootSeconds = 630_720_000;
const rootBackdateMs = 5 * 60_000;
const nodeBackdateMs = 3_600_000;
const serialBytes = 20;
const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256' } as const;
const signingAlgorithm = { name: 'ECDSA', hash: 'SHA-256' } as const;
const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;

/** A private key (PKCS#8, PEM) and the certificate request for it. */
export interface CertificateRequest {
  /** Label CERTIFICATE REQUEST; empty subject, as dockerd's. */
  readonly csr: string;
  readonly key: string;
}

export interface CertificateAuthority {
  /** The self-signed root, PEM. */
  readonly certificate: string;
  /** ECDSA or RSA, PEM. */
  readonly key: string;
  /** During a root rotation: this root, signed by the former one (PEM). It goes with every node certificate. */
  readonly crossSigned?: string | undefined;
}

export interface NodeCertificateSubject {
  readonly organization: string;
  readonly role: CertificateRole;
  readonly nodeId: string;
}

/** @returns a new root: CN=swarm-ca, P-256, valid for 20 years. `now` is in milliseconds since the epoch. */
export async function createRootCa(now: number): Promise<CertificateAuthority> {
  const keys = await generateKeys();
  const notBefore = Math.floor(now / 60_000) * 60_000 - rootBackdateMs;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    keys,
    name: [{ CN: [caServerName] }],
    serialNumber: newSerial(),
    notBefore: new Date(notBefore),
    notAfter: new Date(notBefore + rootSeconds * 1000),
    signingAlgorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: pem(certificate), key: await exportKey(keys.privateKey) };
}

/** @returns a new P-256 key and a request for it. */
export async function createCertificateRequest(): Promise<CertificateRequest> {
  const keys = await generateKeys();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({ keys, signingAlgorithm });
  return { csr: `${request.toString('pem')}\n`, key: await exportKey(keys.privateKey) };
}

/** @returns a request for a web server's certificate, as DER. It has no subject, which cannot hold a name over 64 characters. */
export async function createNameRequest(name: string, keys: webcrypto.CryptoKeyPair): Promise<Buffer> {
  const extensions = [new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: name }])];
  return Buffer.from(
    (await x509.Pkcs10CertificateRequestGenerator.create({ keys, signingAlgorithm, extensions })).rawData,
  );
}

/**
 * Signs a node certificate. Only the public key of the request is used.
 * @param expirySeconds validity from now on; at least `minNodeCertificateSeconds`.
 * @throws Error if the request is malformed or not signed by its own key.
 */
export async function signNodeCertificate(
  authority: CertificateAuthority,
  csr: string | Uint8Array,
  subject: NodeCertificateSubject,
  expirySeconds: number,
  now: number,
): Promise<string> {
  const request = new x509.Pkcs10CertificateRequest(Buffer.from(csr).toString('latin1'));
  if (!(await request.verify())) throw new Error('the certificate request is not signed by its own key');
  const issuer = new x509.X509Certificate(authority.certificate);
  const names = [subject.role, subject.nodeId, ...(subject.role === managerRole ? [caServerName] : [])];
  const notBefore = now - nodeBackdateMs;
  const signing = await importSigningKey(authority.key);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ O: [subject.organization] }, { OU: [subject.role] }, { CN: [subject.nodeId] }],
    issuer: issuer.subjectName,
    publicKey: request.publicKey,
    signingKey: signing.key,
    signingAlgorithm: signing.algorithm,
    serialNumber: newSerial(),
    notBefore: new Date(notBefore),
    notAfter: new Date(notBefore + Math.max(expirySeconds, minNodeCertificateSeconds) * 1000 + nodeBackdateMs),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyEncipherment, true),
      new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
      new x509.SubjectAlternativeNameExtension(names.map((value) => ({ type: 'dns', value }))),
      await x509.SubjectKeyIdentifierExtension.create(request.publicKey),
      new x509.AuthorityKeyIdentifierExtension(await keyIdentifier(issuer)),
    ],
  });
  return pem(certificate) + (authority.crossSigned ?? '');
}

/**
 * A certificate that has not begun was signed with a clock that was ahead, or the clock is behind now. Nobody knows which, so
 * its replacement must not end earlier.
 * @returns the validity of a certificate that replaces `former`, from now on.
 */
export function replacementSeconds(
  former: { readonly notBefore: number; readonly notAfter: number },
  expirySeconds: number,
  now: number,
): number {
  return now < former.notBefore ? Math.max(expirySeconds, Math.ceil((former.notAfter - now) / 1000)) : expirySeconds;
}

/**
 * Signs a new root with the current one, so that nodes which trust only the current root accept certificates of the new
 * one. Both roots may have the same name. The key identifiers tell them apart, which OpenSSL needs.
 * @returns the new root's certificate with another issuer.
 */
export async function crossSignRoot(current: CertificateAuthority, newRoot: string): Promise<string> {
  const root = new x509.X509Certificate(newRoot);
  const issuer = new x509.X509Certificate(current.certificate);
  const signing = await importSigningKey(current.key);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: root.subjectName,
    issuer: issuer.subjectName,
    publicKey: root.publicKey,
    signingKey: signing.key,
    signingAlgorithm: signing.algorithm,
    serialNumber: newSerial(),
    notBefore: root.notBefore,
    notAfter: root.notAfter,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      new x509.SubjectKeyIdentifierExtension(await keyIdentifier(root)),
      new x509.AuthorityKeyIdentifierExtension(await keyIdentifier(issuer)),
    ],
  });
  return pem(certificate);
}

/** @returns the certificate's key identifier in hex; the one that RFC 5280 suggests if it contains none. */
async function keyIdentifier(certificate: x509.X509Certificate): Promise<string> {
  const own = certificate.getExtension(x509.SubjectKeyIdentifierExtension);
  return (own ?? (await x509.SubjectKeyIdentifierExtension.create(certificate.publicKey))).keyId;
}

/** @returns DER of the certificate's subject name and of its public key, for NodeTLSInfo. */
export function issuerInfo(certificatePem: string): { subject: Uint8Array; publicKey: Uint8Array } {
  const certificate = new x509.X509Certificate(certificatePem);
  return {
    subject: new Uint8Array(certificate.subjectName.toArrayBuffer()),
    publicKey: new Uint8Array(certificate.publicKey.rawData),
  };
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify']);
}

async function exportKey(key: webcrypto.CryptoKey): Promise<string> {
  const der = await webcrypto.subtle.exportKey('pkcs8', key);
  return `${x509.PemConverter.encode(der, 'PRIVATE KEY')}\n`;
}

/** PEM files end with a newline, which is part of the root's digest. */
function pem(certificate: x509.X509Certificate): string {
  return `${certificate.toString('pem')}\n`;
}

/**
 * A positive serial number of exactly 20 bytes: the top bit is clear and the first byte is not 0 (RFC 5280 4.1.2.2).
 */
function newSerial(): string {
  const bytes = randomBytes(serialBytes);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes.toString('hex');
}
