import { constants } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import type { NodeIdentity } from '../../identity/index.ts';
import { Connections, type ConnectionsOptions } from './connections.ts';
import { defaultLimits, fitToDescriptors, type ServerLimits } from './limits.ts';
import { remoteAddressOf } from './peer.ts';

/** TCP keep-alive finds connections whose host is gone. */
const keepAliveDelayMs = 30_000;
/** After a leader's death, all nodes connect at once. Node's 511 would make the kernel drop some. Linux allows this by default. */
const backlog = 4_096;
/** Errors of accept(2) when the process or the system has too many open files. */
const descriptorErrors: readonly (string | undefined)[] = ['EMFILE', 'ENFILE'];
/** As in Go, both mean all IPv4 and IPv6 addresses. Node.js listens on these if no host is given. */
const allAddresses: readonly string[] = ['0.0.0.0', '::'];

export interface ListenerOptions extends Omit<ConnectionsOptions, 'limits'> {
  readonly host: string;
  /** 0 chooses a free port. */
  readonly port: number;
  readonly identity: NodeIdentity;
  readonly limits?: ServerLimits | undefined;
}

export interface Listener {
  readonly host: string;
  readonly port: number;
  /** Closes the connections of a node that was removed from the cluster. */
  expel(nodeId: string): void;
  /** Stops listening, gives calls a second to end, and closes what is left a second later. */
  close(): Promise<void>;
}

/**
 * Opens the manager's gRPC port: HTTP/2 over TLS 1.2 or newer, with ALPN h2 or without ALPN. A client certificate is
 * optional; one that does not chain to the cluster's root ends the connection (swarmkit ca/config.go:
 * VerifyClientCertIfGiven). New connections see a renewed certificate at once.
 */
export async function listen(options: ListenerOptions): Promise<Listener> {
  const { identity, logger, refusals } = options;
  const secureContext = () => {
    const { certificate, key, rootCa } = identity.credentials;
    // Nodes resume no TLS session, and OpenSSL parses the client's certificate again for each ticket.
    const secureOptions = constants.SSL_OP_NO_TICKET;
    return { cert: certificate, key, ca: rootCa, minVersion: 'TLSv1.2' as const, secureOptions };
  };
  const connections = new Connections({ ...options, limits: fitToDescriptors(options.limits ?? defaultLimits) });
  const server = createServer({
    ...secureContext(),
    ALPNProtocols: ['h2', ...(options.streams?.keys() ?? [])],
    requestCert: true,
    rejectUnauthorized: false,
    keepAlive: true,
    keepAliveInitialDelay: keepAliveDelayMs,
    noDelay: true,
  });
  server.prependListener('connection', (socket) => connections.greet(socket));
  server.on('secureConnection', (socket) => connections.admit(socket));
  server.on('tlsClientError', ({ code, message }: NodeJS.ErrnoException, socket) => {
    // A peer that has closed its connection has no address.
    if (socket.remoteAddress === undefined) return;
    refusals.warn({ peer: remoteAddressOf(socket), reason: code ?? message }, 'connection refused');
    socket.destroy();
  });
  const stopFollowing = identity.onChange(() => server.setSecureContext(secureContext()));
  server.listen({
    ...(allAddresses.includes(options.host) ? {} : { host: options.host }),
    port: options.port,
    backlog,
  });
  await once(server, 'listening');
  const { address, port } = server.address() as AddressInfo;
  server.on('error', (error: NodeJS.ErrnoException) => {
    if (!descriptorErrors.includes(error.code)) {
      logger.error({ err: error }, 'manager server');
      return;
    }
    connections.closeStrangers();
    refusals.warn({ reason: error.code }, 'too many open files: closed connections without a node certificate');
  });
  return {
    host: address,
    port,
    expel: (nodeId) => connections.expel(nodeId),
    close: async () => {
      stopFollowing();
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      await connections.close();
      await closed;
    },
  };
}
