/** ca: issues the nodes' certificates and rotates the root CA. It writes objects in the store and has no other state. */
export { checkedAuthority, nextRootCa, withoutAuthority } from './authority.ts';
export { issuedDates } from './issued.ts';
export { OwnCertificate } from './own-certificate.ts';
export { RootRotation } from './root-rotation.ts';
export { caService, nodeCaService } from './service.ts';
export { startSigner } from './signer.ts';
