import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, isIPv6, type Server, type Socket } from 'node:net';
import { type Logger, Novelty, silentLogger, systemClock } from '../runtime/index.ts';
import { type Address, formatAddress } from '../wire/index.ts';
import type { Stream, Transport } from './types.ts';

/** Opens the sockets of a `NetTransport`, for example in another network namespace. */
export interface SocketFactory {
  /** Returns a bound UDP socket for the address's family only. */
  bindUdp(address: Address): Promise<UdpSocket>;
  /** Returns a listening TCP server for the address's family only. */
  listenTcp(address: Address): Promise<Server>;
  /** Returns a TCP socket that is connecting or connected. */
  connectTcp(to: Address): Socket;
}

/**
 * Connections that the kernel accepts while this process is busy or stopped (at most net.core.somaxconn, 4096 by
 * default). Beyond that it stops answering, and peers declare the host dead.
 */
const BACKLOG = 4_096;

/** Sockets in the network namespace of the process. */
export const systemSockets: SocketFactory = {
  async bindUdp({ host, port }) {
    const socket = createSocket({ type: isIPv6(host) ? 'udp6' : 'udp4', ipv6Only: isIPv6(host) });
    try {
      const bound = once(socket, 'listening');
      socket.bind(port, host);
      await bound;
      return socket;
    } catch (error) {
      socket.close();
      throw error;
    }
  },
  async listenTcp({ host, port }) {
    const server = createServer();
    const listening = once(server, 'listening');
    server.listen({ host, port, backlog: BACKLOG, ipv6Only: isIPv6(host) });
    await listening;
    return server;
  },
  connectTcp: (to) => connect({ host: to.host, port: to.port }),
};

/** Incoming connections of one listener. memberlist/stream-pool.ts closes some long before this limit. */
const MAX_CONNECTIONS = 1_024;
/** A free TCP port may be in use for UDP or in the other family. Then another one is tried, up to this many times. */
const PORT_ATTEMPTS = 10;
/** As in Go, each of them means all IPv4 and IPv6 addresses. */
const ALL_ADDRESSES: readonly string[] = ['0.0.0.0', '::'];

export interface NetTransportOptions {
  /** IP to bind. Both `0.0.0.0` and `::` mean all IPv4 and IPv6 addresses. */
  readonly host: string;
  /** UDP and TCP port; 0 for a free one. */
  readonly port: number;
  readonly sockets?: SocketFactory;
  readonly logger?: Logger;
  /** Takes over incoming connections whose first byte is that of a TLS handshake. By default, they are gossip. */
  readonly acceptTls?: (socket: Socket) => void;
}

/** The sockets that listen at one address. */
interface Listeners {
  readonly udp: UdpSocket;
  readonly server: Server;
  readonly port: number;
  readonly family: string;
}

/** UDP and TCP sockets that share one port number. Create it with `NetTransport.open`. */
export class NetTransport implements Transport {
  readonly address: Address;
  /** One for each IP family, so that IPv4 peers never appear with IPv4-mapped addresses. */
  readonly #listeners: readonly Listeners[];
  readonly #sockets: SocketFactory;
  readonly #logger: Logger;
  readonly #acceptTls: ((socket: Socket) => void) | undefined;
  /** BOUNDED by MAX_CONNECTIONS per listener, and by the connections that the protocol dials. */
  readonly #open = new Set<Socket>();
  #closed = false;

  private constructor(listeners: readonly Listeners[], options: NetTransportOptions) {
    const { host, port, sockets = systemSockets, logger = silentLogger, acceptTls } = options;
    this.#listeners = listeners;
    this.address = { host, port: listeners[0]?.port ?? port };
    this.#sockets = sockets;
    this.#logger = logger;
    this.#acceptTls = acceptTls;
    for (const { server } of listeners) server.maxConnections = MAX_CONNECTIONS;
  }

  /** Binds the sockets. Rejects with the system's error, such as EADDRINUSE, and then leaves no socket open. */
  static async open(options: NetTransportOptions): Promise<NetTransport> {
    const { host, port, sockets = systemSockets, logger = silentLogger } = options;
    for (let attempt = 1; ; attempt++) {
      try {
        const listeners = await listen(sockets, host, port, logErrors(logger));
        return new NetTransport(listeners, options);
      } catch (error) {
        if (port !== 0 || attempt >= PORT_ATTEMPTS) throw error;
      }
    }
  }

  sendPacket(to: Address, bytes: Uint8Array): void {
    if (this.#closed) return;
    const family = isIPv6(to.host) ? 'IPv6' : 'IPv4';
    const from = this.#listeners.find((listener) => listener.family === family) ?? this.#listeners[0];
    from?.udp.send(bytes, to.port, to.host, (error) => {
      if (error) this.#logger.debug('could not send packet', { to: formatAddress(to), error });
    });
  }

  onPacket(handler: (from: Address, bytes: Uint8Array) => void): void {
    for (const { udp } of this.#listeners)
      udp.on('message', (bytes, from) => handler({ host: from.address, port: from.port }, bytes));
  }

  async dial(to: Address, signal: AbortSignal): Promise<Stream> {
    signal.throwIfAborted();
    if (this.#closed) throw closedError();
    const socket = this.#sockets.connectTcp(to);
    const stream = this.#adopt(socket, to);
    const abort = (): void => stream.destroy(signal.reason as Error);
    signal.addEventListener('abort', abort, { once: true });
    try {
      if (socket.connecting) await once(socket, 'connect');
      return stream;
    } catch (error) {
      socket.destroy();
      throw error;
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  onStream(handler: (stream: Stream) => void): void {
    for (const { server } of this.#listeners)
      server.on('connection', (socket) => {
        const remote = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 };
        handler(this.#adopt(socket, remote, this.#acceptTls));
      });
  }

  #adopt(socket: Socket, remote: Address, acceptTls?: (socket: Socket) => void): Stream {
    this.#open.add(socket);
    socket.setNoDelay(true);
    socket.once('close', () => this.#open.delete(socket));
    return new SocketStream(socket, remote, acceptTls);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    const closed = Promise.all(this.#listeners.map(closeListeners));
    // Without an error, callers of `dial` would never get an answer.
    for (const socket of this.#open) socket.destroy(closedError());
    await closed;
  }
}

const closedError = (): Error => new Error('the transport is closed');

type ErrorHandler = (error: Error) => void;

/**
 * Listening sockets continue after an error, such as EMFILE when the process has no file descriptor left. It may occur
 * for every connection, so each error is logged once a minute.
 */
function logErrors(logger: Logger): ErrorHandler {
  const errors = new Novelty(systemClock);
  return (error) => {
    if (errors.isNew(error.message)) logger.warn('gossip socket error', { error });
  };
}

/** Listens at an address, or at all addresses of both families, with the same port number. */
async function listen(sockets: SocketFactory, host: string, port: number, onError: ErrorHandler): Promise<Listeners[]> {
  const listeners: Listeners[] = [];
  let missing: unknown;
  try {
    for (const each of ALL_ADDRESSES.includes(host) ? ALL_ADDRESSES : [host]) {
      try {
        listeners.push(await listenAt(sockets, { host: each, port: listeners[0]?.port ?? port }, onError));
      } catch (error) {
        if (!isMissingFamily(error)) throw error;
        missing = error;
      }
    }
    if (listeners.length === 0) throw missing;
    return listeners;
  } catch (error) {
    await Promise.all(listeners.map(closeListeners));
    throw error;
  }
}

async function listenAt(sockets: SocketFactory, { host, port }: Address, onError: ErrorHandler): Promise<Listeners> {
  const server = await sockets.listenTcp({ host, port });
  server.on('error', onError);
  // The protocol cannot serve connections yet, and `close` would not know them.
  server.maxConnections = 0;
  const bound = server.address();
  const boundPort = bound !== null && typeof bound === 'object' ? bound.port : port;
  try {
    const udp = await sockets.bindUdp({ host, port: boundPort });
    udp.on('error', onError);
    return { udp, server, port: boundPort, family: udp.address().family };
  } catch (error) {
    server.close();
    throw error;
  }
}

/** The kernel has no IPv6, or no IPv4. */
function isMissingFamily(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'EAFNOSUPPORT';
}

async function closeListeners({ udp, server }: Listeners): Promise<void> {
  await Promise.all([
    new Promise<void>((resolve) => udp.close(resolve)),
    new Promise<void>((resolve) => server.close(() => resolve())),
  ]);
}

/** Content type `handshake` (RFC 8446 section 5.1). No message of memberlist has this type. */
const TLS_HANDSHAKE = 22;

class SocketStream implements Stream {
  readonly remote: Address;
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  /** Undefined after the first chunk. */
  #acceptTls: ((socket: Socket) => void) | undefined;
  #isHandedOver = false;

  constructor(socket: Socket, remote: Address, acceptTls?: (socket: Socket) => void) {
    this.#socket = socket;
    this.remote = remote;
    this.#acceptTls = acceptTls;
    // Reads and writes report the error. Without a listener it would end the process.
    socket.on('error', () => {});
    this.#chunks = socket.iterator({ destroyOnReturn: false }) as AsyncIterator<Buffer>;
  }

  /** A connection with TLS is handed over, and then looks like one that ended without any data. */
  async read(): Promise<Uint8Array | undefined> {
    const { done, value } = await this.#chunks.next();
    const acceptTls = this.#acceptTls;
    this.#acceptTls = undefined;
    if (done) return undefined;
    if (acceptTls === undefined || value[0] !== TLS_HANDSHAKE) return value;
    this.#isHandedOver = true;
    await this.#chunks.return?.();
    this.#socket.unshift(value);
    acceptTls(this.#socket);
    return undefined;
  }

  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => (error ? reject(error) : resolve()));
    });
  }

  end(): void {
    if (this.#isHandedOver) return;
    // Not `end`: nobody reads from the socket any more, so it would never notice that the peer closed it, and stay
    // open.
    this.#socket.destroySoon();
  }

  destroy(reason?: Error): void {
    if (!this.#isHandedOver) this.#socket.destroy(reason);
  }
}
