import {
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
  type ServerOptions,
} from 'node:http2';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { createContextValues } from '@connectrpc/connect';
import type { Logger } from '../../../base/index.ts';
import {
  type CertificateSubject,
  certificateSubject,
  isEarlyNodeCertificate,
  managerRole,
  type NodeIdentity,
  presentedChain,
} from '../../identity/index.ts';
import { CallBudget } from './call-budget.ts';
import { anyOne, ConnectionSet, oldest, partyOf } from './connection-set.ts';
import type { CallHandler } from './grpc-calls.ts';
import type { ServerLimits } from './limits.ts';
import { type Peer, peerKey, ping, remoteAddressOf } from './peer.ts';
import type { RefusalLog } from './refusal-log.ts';
import { UnreadRequests } from './unread-requests.ts';

/** Time for calls in progress to end when a connection or the server closes. */
const closeGraceMs = 1_000;
/** Node's code for a peer's GOAWAY with an error. Clients send it when they cancel their open calls. */
const endedByPeer = 'ERR_HTTP2_SESSION_ERROR';

const headerLimits = { maxHeaderListSize: 16 * 1024 } as const;
/** Guests make few and small calls. */
const guestSession = (streams: number): ServerOptions => ({
  maxSessionMemory: 1,
  streamResetBurst: 32,
  streamResetRate: 1,
  settings: { ...headerLimits, maxConcurrentStreams: streams, initialWindowSize: 16 * 1024 },
});
/**
 * Handlers for streams that other managers open, by ALPN name. A handler owns its socket and listens to its errors.
 */
export type ManagerStreams = ReadonlyMap<string, (socket: TLSSocket, nodeId: string) => void>;

/** One message may contain the secrets and configs of all tasks, so 64 MB may wait to be sent. */
const nodeSession = (streams: number): ServerOptions => ({
  maxSessionMemory: 64,
  streamResetBurst: 200,
  streamResetRate: 33,
  settings: { ...headerLimits, maxConcurrentStreams: streams },
});

/** A manager passes on the calls of many nodes over one connection. One slow reader must not stop the others. */
const managerSession = (streams: number): ServerOptions => ({
  ...nodeSession(streams),
  maxSessionMemory: 512,
  streamResetBurst: 20_000,
  streamResetRate: 1_000,
});
export const managerWindowBytes = 64 * 1024 * 1024;

export interface ConnectionsOptions {
  readonly limits: ServerLimits;
  readonly identity: Pick<NodeIdentity, 'credentials'>;
  readonly calls: CallHandler;
  /** The protocols that other managers may open besides gRPC, by ALPN name. */
  readonly streams?: ManagerStreams | undefined;
  /** Whether a certificate from the cluster's root belongs to a current node. */
  readonly isMember: (subject: CertificateSubject) => boolean;
  readonly refusals: RefusalLog;
  readonly logger: Logger;
}

interface NodeParty {
  readonly budget: CallBudget;
  connections: number;
}

/**
 * The connections to the manager's port, from accept to close. Each connection is in one of three sets: TLS handshake,
 * guests (without a node certificate), or nodes. Strangers can only displace strangers.
 */
export class Connections {
  readonly #options: ConnectionsOptions;
  readonly #handshakes: ConnectionSet;
  readonly #guests: ConnectionSet;
  readonly #nodes: ConnectionSet;
  readonly #managerStreams: ConnectionSet;
  readonly #unread: UnreadRequests;
  /** Ends the handshake stage of a connection, by `connectionKey`. BOUNDED by `#handshakes`. */
  readonly #greeted = new Map<string, () => void>();
  /** BOUNDED by the number of nodes. */
  readonly #parties = new Map<string, NodeParty>();
  /** BOUNDED by `#guests` and `#nodes`. */
  readonly #sessions = new Map<ServerHttp2Session, TLSSocket>();
  /** BOUNDED by the call limits. */
  readonly #streams = new Set<ServerHttp2Stream>();

  constructor(options: ConnectionsOptions) {
    this.#options = options;
    const { handshakes, guests, nodes, managerStreams } = options.limits;
    this.#handshakes = new ConnectionSet(handshakes, anyOne);
    this.#guests = new ConnectionSet(guests, anyOne);
    this.#nodes = new ConnectionSet(nodes, oldest);
    this.#managerStreams = new ConnectionSet(managerStreams, oldest);
    this.#unread = new UnreadRequests(options.limits.unread);
  }

  /** Takes a new TCP connection, before its TLS handshake. */
  greet(socket: Socket): void {
    const key = connectionKey(socket);
    const deadline = setTimeout(() => socket.destroy(), this.#options.limits.handshakes.deadlineMs);
    const leave = this.#handshakes.add(partyOf(remoteAddressOf(socket)), () => socket.destroy());
    const end = (): void => {
      clearTimeout(deadline);
      leave();
      if (this.#greeted.get(key) === end) this.#greeted.delete(key);
    };
    this.#greeted.set(key, end);
    socket.once('close', end);
  }

  /** Takes a connection after its TLS handshake. */
  admit(socket: TLSSocket): void {
    const endHandshake = this.#greeted.get(connectionKey(socket));
    if (endHandshake === undefined) {
      // Closed in the meantime.
      socket.destroy();
      return;
    }
    endHandshake();
    const isTrusted = socket.authorized || this.#isOnlyEarly(socket);
    const certificate = socket.getPeerX509Certificate();
    if (certificate !== undefined && !isTrusted) {
      const details = { peer: remoteAddressOf(socket), reason: socket.authorizationError };
      this.#options.refusals.warn(details, 'client certificate refused');
      socket.destroy();
      return;
    }
    const subject = certificate && certificateSubject(certificate);
    const isMember = subject !== undefined && this.#options.isMember(subject);
    const handler = this.#options.streams?.get(socket.alpnProtocol || '');
    if (handler !== undefined) this.#admitStream(socket, isMember ? subject : undefined, handler);
    else if (isMember) this.#admitNode(socket, subject);
    else this.#admitGuest(socket, subject);
  }

  /**
   * A node whose certificate was signed with a wrong clock needs it to get another one. OpenSSL reports only its last error,
   * so the chain is checked again.
   */
  #isOnlyEarly(socket: TLSSocket): boolean {
    if (String(socket.authorizationError) !== 'CERT_NOT_YET_VALID') return false;
    return isEarlyNodeCertificate(presentedChain(socket), this.#options.identity.credentials.rootCa, Date.now());
  }

  /** Closes the connections of a removed node, after its calls had time to end with the reason. */
  expel(nodeId: string): void {
    this.#managerStreams.closeParty(nodeId);
    setTimeout(() => this.#nodes.closeParty(nodeId), closeGraceMs).unref();
  }

  /** Closes all connections without a node certificate. */
  closeStrangers(): void {
    this.#handshakes.closeAll();
    this.#guests.closeAll();
  }

  /** Lets calls in progress end, then closes all connections, within two seconds. */
  async close(): Promise<void> {
    this.#handshakes.closeAll();
    this.#managerStreams.closeAll();
    // Answers go out first, because some clients discard unread data after a GOAWAY.
    await withinGrace([...this.#streams]);
    for (const session of this.#sessions.keys()) session.close();
    await withinGrace([...this.#sessions.keys()]);
    for (const [session, socket] of this.#sessions) drop(session, socket);
  }

  #admitGuest(socket: TLSSocket, subject: CertificateSubject | undefined): void {
    const { guests, guestCalls } = this.#options.limits;
    const session = this.#open(socket, subject, guestSession(guestCalls.calls), new CallBudget(guestCalls));
    const deadline = setTimeout(() => drop(session, socket), guests.deadlineMs);
    const leave = this.#guests.add(partyOf(remoteAddressOf(socket)), () => drop(session, socket));
    session.once('close', () => {
      clearTimeout(deadline);
      leave();
    });
  }

  #admitStream(
    socket: TLSSocket,
    subject: CertificateSubject | undefined,
    handler: (socket: TLSSocket, nodeId: string) => void,
  ): void {
    if (!subject?.units.includes(managerRole)) {
      const reason = 'only managers of this swarm may open it';
      this.#options.refusals.warn({ peer: remoteAddressOf(socket), protocol: socket.alpnProtocol, reason }, 'refused');
      socket.destroy();
      return;
    }
    socket.once(
      'close',
      this.#managerStreams.add(subject.nodeId, () => socket.destroy()),
    );
    socket.on('error', (error) => this.#options.logger.debug({ error: error.message }, 'stream of a manager ended'));
    handler(socket, subject.nodeId);
  }

  #admitNode(socket: TLSSocket, subject: CertificateSubject): void {
    const { nodeId } = subject;
    const isManager = subject.units.includes(managerRole);
    const calls = isManager ? this.#options.limits.managerCalls : this.#options.limits.nodeCalls;
    const party = this.#parties.getOrInsertComputed(nodeId, () => ({ budget: new CallBudget(calls), connections: 0 }));
    party.connections++;
    const options = (isManager ? managerSession : nodeSession)(calls.calls);
    const session = this.#open(socket, subject, options, party.budget);
    if (isManager) session.setLocalWindowSize(managerWindowBytes);
    this.#unread.add(session, () => {
      this.#options.refusals.warn(
        { peer: remoteAddressOf(socket), reason: 'too much unread data' },
        'connection closed',
      );
      drop(session, socket);
    });
    const leave = this.#nodes.add(nodeId, () => drop(session, socket));
    session.once('close', () => {
      leave();
      if (--party.connections === 0) this.#parties.delete(nodeId);
    });
  }

  #open(
    socket: TLSSocket,
    subject: CertificateSubject | undefined,
    options: ServerOptions,
    budget: CallBudget,
  ): ServerHttp2Session {
    const session = performServerHandshake(socket, options);
    const peer: Peer = { address: remoteAddressOf(socket), subject, ping: () => ping(session) };
    const caller = { budget, contextValues: () => createContextValues().set(peerKey, peer) };
    this.#sessions.set(session, socket);
    session.once('close', () => this.#sessions.delete(session));
    session.on('error', (error) => this.#failed(peer, error));
    session.on('stream', (stream, headers) => {
      this.#streams.add(stream);
      stream.once('close', () => this.#streams.delete(stream));
      void this.#options.calls.serve(stream, headers, caller);
    });
    return session;
  }

  #failed({ address }: Peer, { code, message }: NodeJS.ErrnoException): void {
    if (code === endedByPeer) this.#options.logger.debug({ peer: address, reason: message }, 'connection ended');
    else this.#options.refusals.warn({ peer: address, reason: code ?? message }, 'connection refused');
  }
}

/** Identifies an open connection to one port. */
function connectionKey({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

/** Closes immediately. `session.destroy()` alone waits until the peer closes the socket. */
function drop(session: ServerHttp2Session, socket: TLSSocket): void {
  session.destroy();
  socket.destroy();
}

/** Waits until all are closed, but at most a second. */
async function withinGrace(items: readonly (ServerHttp2Session | ServerHttp2Stream)[]): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise((resolve) => {
    timer = setTimeout(resolve, closeGraceMs);
  });
  await Promise.race([
    Promise.all(items.map((item) => new Promise<void>((done) => item.once('close', done)))),
    timeout,
  ]);
  clearTimeout(timer);
}
