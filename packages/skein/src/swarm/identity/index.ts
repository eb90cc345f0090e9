/**
 * identity: join tokens, the root CA, node certificates with their files and renewal, and the TLS client for calls to
 * managers. It knows the protocol of the CA service, but nothing of stores, tasks or the kernel.
 */
export {
  type CertificateAuthority,
  type CertificateRequest,
  type CertificateRole,
  caServerName,
  createCertificateRequest,
  createRootCa,
  crossSignRoot,
  defaultNodeCertificateSeconds,
  issuerInfo,
  managerRole,
  minNodeCertificateSeconds,
  type NodeCertificateSubject,
  replacementSeconds,
  signNodeCertificate,
  workerRole,
} from './certificates.ts';
export { clusterRootCa } from './cluster-root.ts';
export { downloadRootCa, type Proof, type RemoteOptions, requestCertificate } from './enrolment.ts';
export {
  auditIdentity,
  hasCertificate,
  readIdentity,
  removeIdentity,
  type StoredIdentity,
  writeIdentity,
} from './files.ts';
export {
  type Credentials,
  dateCheckMs,
  type IdentityContext,
  type JoinOptions,
  NodeIdentity,
  renewalDelay,
} from './node-identity.ts';
export { importSigningKey } from './signing-key.ts';
export { formatJoinToken, generateJoinToken, type JoinToken, parseJoinToken, rootDigest, sameToken } from './tokens.ts';
export { codeName, connectCode, connectManager, type ManagerConnection } from './transport.ts';
export {
  type CertificateSubject,
  certificateRole,
  certificateSubject,
  isEarlyNodeCertificate,
  parseBundle,
  verifyAuthority,
  verifyNodeCertificate,
  verifyRootCa,
  verifyServer,
} from './verification.ts';
export { type ConnectionSecurity, connectTls, presentedChain } from './verified-session.ts';
export { Wakeup } from './wakeup.ts';
