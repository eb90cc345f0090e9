import type { Http2Session } from 'node:http2';
import { type ContextValues, createContextKey } from '@connectrpc/connect';
import { RpcError } from '../../../base/index.ts';
import { unmapped } from '../../../base/network/subnet.ts';
import type { CertificateSubject } from '../../identity/index.ts';

/** Time for a peer to answer a ping. The gossip uses the same. */
const pingTimeoutMs = 300;

/** The other end of a connection. */
export interface Peer {
  /** IP address, without the port. */
  readonly address: string;
  /** From the verified client certificate; undefined without one. */
  readonly subject: CertificateSubject | undefined;
  /** Whether the peer answers a ping in time. Never rejects. */
  readonly ping: () => Promise<boolean>;
}

/** @returns the remote address, without the prefix that IPv4 has on a socket for both families. */
export function remoteAddressOf({ remoteAddress }: { readonly remoteAddress?: string | undefined }): string {
  return unmapped(remoteAddress ?? '');
}

/** @returns the host of `10.0.0.1:4711` or `[fe80::1]:4711`. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}

/** The peer of a call, as verified by TLS. */
export const peerKey = createContextKey<Peer>({
  address: '',
  subject: undefined,
  ping: () => Promise.resolve(false),
});

/** The node that made a call, after authorization: the peer, or the node for which a manager forwards. */
export interface CallingNode {
  readonly nodeId: string;
  readonly address: string;
  readonly isForwarded: boolean;
}
export const callerKey = createContextKey<CallingNode | undefined>(undefined);

/** @returns the calling node. @throws RpcError PermissionDenied if the call was not authorized by a certificate. */
export function callerOf(values: ContextValues): CallingNode {
  const caller = values.get(callerKey);
  if (caller === undefined) throw new RpcError('PermissionDenied', 'no client certificates in request');
  return caller;
}

/** Sends an HTTP/2 PING, which the peer's connection answers without its application. */
export function ping(session: Http2Session): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(() => resolve(false), pingTimeoutMs);
  try {
    // Node.js refuses if too many pings are unanswered.
    if (!session.ping((error) => resolve(error === null))) resolve(false);
  } catch {
    resolve(false); // The connection is closed.
  }
  return promise.finally(() => clearTimeout(timer));
}
