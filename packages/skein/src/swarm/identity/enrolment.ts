import { type Client, createClient } from '@connectrpc/connect';
import { Backoff, type Clock, delay, invalid, RpcError } from '../../base/index.ts';
import { CA, NodeCA } from '../../base/swarmkit/gen/ca_pb.js';
import type { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import { IssuanceStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { caServerName, managerRole } from './certificates.ts';
import { rootDigest } from './tokens.ts';
import { connectManager, type ManagerConnection } from './transport.ts';
import { verifyRootCa } from './verification.ts';

/** Retries and time-outs of the client (swarmkit ca/certificates.go: GetRemoteCA, GetRemoteSignedCertificate). */
const attempts = 5;
const pauseMs = 2_000;
const callTimeoutMs = 5_000;
const pollPace = { firstMs: 1_000, longestMs: 30_000 };

export interface RemoteOptions {
  /** Managers as `host:port`, tried in turn. */
  readonly addresses: readonly string[];
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Downloads the cluster's root certificates from a manager that is not trusted yet (CA.GetRootCACertificate).
 * @param digest SHA-256 of the expected PEM in hex, from the join token; undefined accepts any root.
 * @returns the PEM bundle, exactly as sent, and the UDP port of WireGuard (0 = 4789) if nodes need a key for it.
 * @throws SkeinError `remote CA does not match fingerprint. Expected: …`; the RpcError of the last of five attempts.
 */
export async function downloadRootCa(
  options: RemoteOptions,
  digest: string | undefined,
): Promise<{ rootCa: string; wireguardPort: number | undefined }> {
  const { pem, wireguardPort } = await retry(options, async (address) => {
    using connection = connectManager(address, { rootCa: undefined, serverName: caServerName });
    const { signal } = options;
    const call = createClient(CA, connection.transport).getRootCACertificate({}, { signal, timeoutMs: callTimeoutMs });
    const response = await call.catch((error: unknown) => Promise.reject(connection.error(error)));
    const { certificate, wireguard, vxlanUdpPort } = response;
    return { pem: Buffer.from(certificate), wireguardPort: wireguard ? vxlanUdpPort : undefined };
  });
  if (digest !== undefined && rootDigest(pem) !== digest) {
    throw invalid(`remote CA does not match fingerprint. Expected: ${digest}`);
  }
  const text = pem.toString('latin1');
  verifyRootCa(text);
  return { rootCa: text, wireguardPort };
}

/** The node's proof for a certificate: a token when it joins, its current certificate when it renews. */
export type Proof =
  | {
      readonly token: string;
      readonly availability: NodeSpec_Availability;
      /** Sent with the request, for the checks of Skein's managers. */
      readonly metadata?: Readonly<Record<string, string>> | undefined;
    }
  | { readonly client: { readonly certificate: string; readonly key: string } };

/**
 * Requests a certificate: NodeCA.IssueNodeCertificate, then NodeCertificateStatus until it is issued.
 * @param rootCa the roots that the manager's certificate must chain to.
 * @returns the node's ID and its PEM chain, not yet verified.
 * @throws the manager's RpcError; the signal's reason if it aborts.
 */
export async function requestCertificate(
  options: RemoteOptions,
  request: { readonly rootCa: string; readonly csr: string; readonly proof: Proof },
): Promise<{ nodeId: string; certificate: string }> {
  const csr = Buffer.from(request.csr, 'latin1');
  const security =
    'client' in request.proof
      ? { rootCa: request.rootCa, serverName: managerRole, client: request.proof.client }
      : { rootCa: request.rootCa, serverName: caServerName };
  const { token = '', availability, metadata = {} } = 'token' in request.proof ? request.proof : {};
  const issue = { csr, token, ...(availability !== undefined && { availability }) };
  const { connection, nodeId } = await retry(options, async (address) => {
    const connection = connectManager(address, security);
    try {
      const client = createClient(NodeCA, connection.transport);
      const call = { signal: options.signal, timeoutMs: callTimeoutMs, headers: metadata };
      const response = await client.issueNodeCertificate(issue, call);
      return { connection, nodeId: response.nodeId };
    } catch (error) {
      const failure = connection.error(error);
      connection[Symbol.dispose]();
      throw failure;
    }
  });
  using _ = connection;
  return { nodeId, certificate: await awaitIssuance(options, connection, nodeId, csr) };
}

/** Polls until the manager reports ISSUED or ROTATE for exactly this request. */
async function awaitIssuance(
  options: RemoteOptions,
  connection: ManagerConnection,
  nodeId: string,
  csr: Buffer,
): Promise<string> {
  const client = createClient(NodeCA, connection.transport);
  for (const backoff = new Backoff(pollPace); ;) {
    const certificate = await pollStatus(client, connection, nodeId, csr, options.signal);
    if (certificate !== undefined) return certificate;
    await delay(options.clock, backoff.next(), options.signal);
  }
}

/** @returns the certificate, or undefined if it is not issued yet or the call should be repeated. */
async function pollStatus(
  client: Client<typeof NodeCA>,
  connection: ManagerConnection,
  nodeId: string,
  csr: Buffer,
  signal: AbortSignal,
): Promise<string | undefined> {
  try {
    const response = await client.nodeCertificateStatus({ nodeId }, { signal, timeoutMs: callTimeoutMs });
    const state = response.status?.state;
    const issued = state === IssuanceStatus_State.ISSUED || state === IssuanceStatus_State.ROTATE;
    const certificate = response.certificate;
    if (!issued || certificate === undefined || !csr.equals(certificate.csr)) return undefined;
    return Buffer.from(certificate.certificate).toString('latin1');
  } catch (error) {
    if (signal.aborted) throw signal.reason;
    const failure = connection.error(error);
    if (failure.code === 'NotFound' || failure.code === 'PermissionDenied') throw failure;
    return undefined;
  }
}

/** Calls the addresses in turn, up to five times and two seconds apart, while the network fails. */
async function retry<T>(options: RemoteOptions, call: (address: string) => Promise<T>): Promise<T> {
  const { addresses, clock, signal } = options;
  for (let attempt = 0; ; attempt++) {
    const address = addresses[attempt % addresses.length];
    if (address === undefined) throw invalid('at least 1 RemoteAddr is required to join');
    try {
      return await call(address);
    } catch (error) {
      if (signal.aborted) throw signal.reason;
      if (attempt + 1 >= attempts || !isWorthRetrying(error)) throw error;
    }
    await delay(clock, pauseMs, signal);
  }
}

function isWorthRetrying(error: unknown): boolean {
  return error instanceof RpcError && ['Unavailable', 'DeadlineExceeded', 'Aborted', 'Canceled'].includes(error.code);
}
