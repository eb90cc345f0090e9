import { X509Certificate } from 'node:crypto';
import type { ClientHttp2Stream, Http2Session } from 'node:http2';
import {
  connect,
  createSecureContext,
  type DetailedPeerCertificate,
  type SecureContext,
  type TLSSocket,
} from 'node:tls';
import { Code, ConnectError } from '@connectrpc/connect';
import { noteRead, ReceiveWindow } from '../../base/network/receive-window.ts';
import { SessionManager } from '../../base/network/session-manager.ts';
import { verifyServer, withOwnLink } from './verification.ts';

/** The client's certificate, and what it trusts. */
export interface ConnectionSecurity {
  /**
   * PEM roots that the server's certificate must chain to. undefined accepts any server, to download the root itself.
   */
  readonly rootCa: string | undefined;
  /** The name that the server's certificate must have: `swarm-ca` or `swarm-manager`. */
  readonly serverName: string;
  /** The client's certificate, for mutual TLS. Connections with the same object share its parsed form. */
  readonly client?: { readonly certificate: string; readonly key: string };
}

/** Longest accepted chain: the server's certificate, and roots that signed each other during a rotation. */
const maxChain = 8;
/** Default port of https URLs. */
const httpsPort = 443;

/**
 * Opens a TLS connection for HTTP/2 on demand, and checks the server with `verifyServer` before sending anything. Keeps
 * one connection at a time.
 */
export class VerifiedSessionManager extends SessionManager {
  onProgress: (() => void) | undefined;
  readonly #security: ConnectionSecurity;
  readonly #sockets: { next: TLSSocket | undefined };
  readonly #closing = new AbortController();
  #opening: Promise<void> | undefined;
  /** The connection that has answered last, and its bytes by then. */
  #counted: { readonly session: Http2Session; bytes: number } | undefined;

  constructor(baseUrl: string, security: ConnectionSecurity) {
    const sockets: { next: TLSSocket | undefined } = { next: undefined };
    const createConnection = (): TLSSocket => {
      const socket = sockets.next;
      sockets.next = undefined;
      if (socket === undefined) throw new ConnectError('connection lost', Code.Unavailable);
      return socket;
    };
    super(baseUrl, {}, { createConnection });
    this.#security = security;
    this.#sockets = sockets;
  }

  override async request(
    ...[method, path, headers, options]: Parameters<SessionManager['request']>
  ): Promise<ClientHttp2Stream> {
    if (this.state() === 'closed' || this.state() === 'error') {
      this.#opening ??= this.#open().finally(() => {
        this.#opening = undefined;
      });
      await this.#opening;
    }
    // Node.js omits the brackets of an IPv6 address.
    const { host } = new URL(this.authority);
    return super.request(method, path, { ...headers, ':authority': host }, options);
  }

  /** Connect calls this for each piece of an answer, but without its size. */
  override notifyResponseByteRead(stream: ClientHttp2Stream): void {
    super.notifyResponseByteRead(stream);
    const { session } = stream;
    if (session === undefined || session.destroyed || session.closed) return;
    const { bytesRead } = session.socket;
    if (this.#counted?.session !== session) {
      ReceiveWindow.attach(session);
      this.#counted = { session, bytes: bytesRead };
    }
    noteRead(stream, bytesRead - this.#counted.bytes);
    this.#counted.bytes = bytesRead;
  }

  override abort(reason?: Error): void {
    this.#closing.abort(reason);
    super.abort(reason);
  }

  async #open(): Promise<void> {
    const url = new URL(this.authority);
    const to = { host: url.hostname.replace(/^\[|\]$/g, ''), port: Number(url.port || httpsPort) };
    this.#sockets.next = await connectTls(to, this.#security, this.#closing.signal, 'h2', () => this.onProgress?.());
    await this.connect();
    this.onProgress?.();
  }
}

/** Parsing a certificate and its key is most of the cost of a refused connection, and etcd dials a dead manager all the time. */
const contexts = new WeakMap<object, SecureContext>();

function contextOf(client: ConnectionSecurity['client']): SecureContext {
  const minVersion = 'TLSv1.2';
  if (!client) return createSecureContext({ minVersion });
  const context =
    contexts.get(client) ?? createSecureContext({ minVersion, cert: client.certificate, key: client.key });
  contexts.set(client, context);
  return context;
}

/**
 * Opens a TLS connection and checks the server. @param protocol its ALPN name.
 * @param accepted is called when the server's kernel has accepted the connection.
 * @throws the system's error, or SkeinError if the server is not trusted.
 */
export function connectTls(
  to: { host: string; port: number },
  { rootCa, serverName, client }: ConnectionSecurity,
  signal: AbortSignal,
  protocol = 'h2',
  accepted = (): void => {},
): Promise<TLSSocket> {
  const socket = connect({
    ...to,
    servername: serverName,
    ALPNProtocols: [protocol],
    rejectUnauthorized: false,
    secureContext: contextOf(client),
  });
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      socket.destroy(signal.reason instanceof Error ? signal.reason : undefined);
    };
    const settle = (): void => {
      signal.removeEventListener('abort', abort);
      socket.off('error', reject);
    };
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort, { once: true });
    socket.once('connect', accepted);
    socket.once('error', reject);
    socket.once('close', () => {
      settle();
      reject(new ConnectError('connection closed', Code.Unavailable));
    });
    socket.once('secureConnect', () => {
      try {
        if (rootCa !== undefined)
          verifyServer(withOwnLink(presentedChain(socket), client?.certificate), rootCa, serverName, Date.now());
        settle();
        resolve(socket);
      } catch (error) {
        socket.destroy();
        reject(error);
      }
    });
  });
}

/** @returns the peer's certificate and those that it sent with it, leaf first. Empty if it has none. */
export function presentedChain(socket: TLSSocket): X509Certificate[] {
  const chain: X509Certificate[] = [];
  let current: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  while (current?.raw !== undefined && chain.length < maxChain) {
    chain.push(new X509Certificate(current.raw));
    const { issuerCertificate: issuer }: DetailedPeerCertificate = current;
    // The last certificate is its own issuer.
    current = issuer === current ? undefined : issuer;
  }
  return chain;
}
