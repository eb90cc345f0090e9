/**
 * identity: join tokens, the root CA, node certificates with their files and renewal, and the TLS client for calls to
 * managers. It knows the protocol of the CA service, but nothing of stores, tasks or the kernel.
 */
export {
  type CertificateAuthority,
  type CertificateRole,
  createCertificateRequest,
  createNameRequest,
  createRootCa,
  crossSignRoot,
  defaultNodeCertificateSeconds,
  issuerInfo,
  managerRole,
  minNodeCertificateSeconds,
  replacementSeconds,
  signNodeCertificate,
  workerRole,
} from './certificates.ts';
export { clusterRootCa } from './cluster-root.ts';
export {
  auditIdentity,
  hasCertificate,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from './files.ts';
export {
  type Credentials,
  dateCheckMs,
  type IdentityContext,
  NodeIdentity,
} from './node-identity.ts';
export { generateJoinToken, sameToken } from './tokens.ts';
export { connectCode, connectManager, type ManagerConnection } from './transport.ts';
export {
  type CertificateSubject,
  certificateRole,
  certificateSubject,
  isEarlyNodeCertificate,
  verifyAuthority,
  verifyServer,
  withOwnLink,
} from './verification.ts';
export { type ConnectionSecurity, connectTls, presentedChain } from './verified-session.ts';
