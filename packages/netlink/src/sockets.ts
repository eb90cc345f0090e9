/**
 * UDP and TCP sockets in another network namespace, as Node's own objects.
 *
 * A socket stays in the namespace where it was created. Each function creates and binds the socket inside one
 * synchronous `NetworkNamespace.run`, then hands the descriptor to Node. Close the returned object, never the
 * descriptor. If a function throws, it has closed the descriptor.
 */
import { createSocket, type Socket as DatagramSocket, type SocketOptions } from 'node:dgram';
import { lookup } from 'node:dns';
import { once } from 'node:events';
import { closeSync } from 'node:fs';
import { createServer, isIP, type Server, Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, SystemError } from './errors.ts';
import { familyOf } from './ip.ts';
import {
  AF_INET,
  AF_INET6,
  IPPROTO_IPV6,
  IPPROTO_TCP,
  IPV6_V6ONLY,
  POLLOUT,
  SO_BINDTODEVICE,
  SO_BINDTOIFINDEX,
  SO_ERROR,
  SO_REUSEADDR,
  SO_REUSEPORT,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  SOL_SOCKET,
} from './kernel/constants.ts';
import { bind, closeOnError, connect, getSocketOption, listen, poll, setSocketOption, socket } from './kernel/libc.ts';
import { inetAddress } from './kernel/sockaddr.ts';
import type { NetworkNamespace } from './namespace.ts';
import { preferSecondSocket } from './probe/filter.ts';

export interface BindOptions {
  /** A local address of the namespace, or '0.0.0.0' or '::'. An IPv6 socket does not accept IPv4. */
  readonly address: string;
  /** 0 lets the kernel choose. */
  readonly port: number;
  /** SO_REUSEADDR. Default false for UDP, true for TCP servers. */
  readonly reuseAddress?: boolean | undefined;
  /**
   * SO_REUSEPORT: several sockets share the port. Default false. With `handover`, the newer of two gets all new datagrams and
   * connections, so that the older one can finish its work and close without a loss.
   */
  readonly reusePort?: boolean | 'handover' | undefined;
}

export interface ConnectOptions {
  /** A link-local address names its link as a zone: `fe80::1%eth0`, or `fe80::1%2`. */
  readonly address: string;
  readonly port: number;
  /** Local address to connect from. */
  readonly localAddress?: string | undefined;
  /** Default 10,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Node's default for `server.listen`. */
const DEFAULT_BACKLOG = 511;
const DEFAULT_CONNECT_TIMEOUT_MS = 10_000;
/** A pending connection is checked after 1 ms, then at intervals that double up to this. */
const MAX_CONNECT_POLL_MS = 25;
const ETIMEDOUT = 110;

/**
 * Opens a UDP socket in the namespace. It is bound when the promise resolves.
 * @throws SystemError EADDRINUSE, EADDRNOTAVAIL
 */
export async function udpSocketIn(namespace: NetworkNamespace, options: BindOptions): Promise<DatagramSocket> {
  return (await bindDatagrams(namespace, options)).datagrams;
}

/** @returns the socket, and the descriptor that it owns. */
export async function bindDatagrams(
  namespace: NetworkNamespace,
  options: BindOptions,
): Promise<{ datagrams: DatagramSocket; fd: number }> {
  const fd = openBound(namespace, SOCK_DGRAM, options);
  const datagrams = createSocket({ type: familyOf(options.address) === 'ipv4' ? 'udp4' : 'udp6', lookup: literal });
  return withDescriptor(fd, async () => {
    const listening = once(datagrams, 'listening');
    datagrams.bind({ fd });
    await listening;
    return { datagrams, fd };
  });
}

/** Returns an address at once. Node's own lookup would delay each datagram to the next tick. */
const literal: NonNullable<SocketOptions['lookup']> = (address, options, callback) => {
  if (isIP(address) === 0) lookup(address, options, callback);
  else callback(null, address, isIP(address));
};

/**
 * Opens a UDP socket that is connected to one peer: `send(data)` needs no address, and ICMP errors are reported.
 * The address may have a zone, as in `ConnectOptions`.
 */
export async function udpClientIn(
  namespace: NetworkNamespace,
  remote: { address: string; port: number; localAddress?: string },
): Promise<DatagramSocket> {
  const [peer, zone] = splitZone(remote.address);
  const address = remote.localAddress ?? (familyOf(peer) === 'ipv4' ? '0.0.0.0' : '::');
  const { datagrams, fd } = await bindDatagrams(namespace, { address, port: 0 });
  try {
    bindToZone(fd, zone);
    const connected = once(datagrams, 'connect');
    datagrams.connect(remote.port, peer);
    await connected;
    return datagrams;
  } catch (error) {
    datagrams.close();
    throw error;
  }
}

/**
 * Opens a listening TCP socket in the namespace, for the `listen({ fd })` of any server (net, http, http2, tls). That
 * call takes over the descriptor and replaces `backlog` with the server's own.
 * @returns the descriptor; the caller closes it unless a server has taken it over.
 * @throws SystemError EADDRINUSE, EADDRNOTAVAIL
 */
export function tcpListenerIn(namespace: NetworkNamespace, options: BindOptions & { backlog?: number }): number {
  const fd = openBound(namespace, SOCK_STREAM, { ...options, reuseAddress: options.reuseAddress ?? true });
  return closeOnError(fd, () => {
    listen(fd, options.backlog ?? DEFAULT_BACKLOG);
    if (options.reusePort === 'handover') preferSecondSocket(fd);
    return fd;
  });
}

/** Opens a `net.Server` in the namespace. It listens when the promise resolves. */
export async function tcpServerIn(
  namespace: NetworkNamespace,
  options: BindOptions & { backlog?: number },
  onConnection?: (connection: Socket) => void,
): Promise<Server> {
  const fd = tcpListenerIn(namespace, options);
  const server = createServer(onConnection);
  return withDescriptor(fd, async () => {
    const listening = once(server, 'listening');
    // Node calls listen(2) again, which replaces the backlog.
    server.listen({ fd }, options.backlog ?? DEFAULT_BACKLOG);
    await listening;
    // Without a listener, an accept(2) that finds no free file descriptor would end the process.
    server.on('error', () => {});
    return server;
  });
}

/**
 * Opens a TCP connection from the namespace.
 * @throws SystemError ECONNREFUSED, ENETUNREACH, ETIMEDOUT, …; AbortError with the signal's reason as its cause.
 */
export async function connectTcpIn(namespace: NetworkNamespace, options: ConnectOptions): Promise<Socket> {
  const { port, localAddress, signal } = options;
  const [address, zone] = splitZone(options.address);
  signal?.throwIfAborted();
  const operation = `connect ${options.address} port ${port}`;
  const fd = namespace.run(() => open(SOCK_STREAM, address));
  return withDescriptor(fd, async () => {
    bindToZone(fd, zone);
    if (localAddress !== undefined) bind(fd, inetAddress(localAddress, 0), `bind ${localAddress}`);
    try {
      connect(fd, inetAddress(address, port), operation);
    } catch (error) {
      if (!hasCode(error, 'EINPROGRESS')) throw error;
      await connected(fd, operation, performance.now() + (options.timeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS), signal);
    }
    return new Socket({ fd, readable: true, writable: true });
  });
}

/** Returns a TCP socket that is connecting from the namespace, like `connect` of node:net. @param address an IP address. */
export function dialTcpIn(namespace: NetworkNamespace, { address, port }: { address: string; port: number }): Socket {
  const fd = namespace.run(() => open(SOCK_STREAM, address));
  const socket = closeOnError(fd, () => new Socket({ fd, readable: true, writable: true }));
  dialed.set(socket, fd);
  return socket.connect({ host: address, port });
}

/** Node does not tell the descriptor of a socket. */
const dialed = new WeakMap<Socket, number>();
/** linux/tcp.h, and the place of tcpi_rtt in struct tcp_info. */
const TCP_INFO = 11;
const ROUND_TRIP_OFFSET = 68;

/**
 * Returns the round trip as the kernel has measured it, in microseconds, so a busy event loop does not change it.
 * It is undefined unless the socket comes from `dialTcpIn`, is open, and has had an answer.
 */
export function roundTripOf(socket: Socket): number | undefined {
  const fd = dialed.get(socket);
  if (fd === undefined || socket.destroyed) return undefined;
  const info = getSocketOption(fd, IPPROTO_TCP, TCP_INFO, ROUND_TRIP_OFFSET + 4);
  return new Uint32Array(info.slice(ROUND_TRIP_OFFSET).buffer)[0] || undefined;
}

/** Waits for a connection attempt. @throws SystemError if it fails. */
async function connected(fd: number, operation: string, deadline: number, signal?: AbortSignal): Promise<void> {
  for (let delay = 1; poll(fd, POLLOUT, 0) === 0; delay = Math.min(delay * 2, MAX_CONNECT_POLL_MS)) {
    const left = deadline - performance.now();
    if (left <= 0) throw new SystemError(operation, ETIMEDOUT);
    await sleep(Math.min(delay, left), undefined, { signal });
  }
  const [errno = 0] = new Int32Array(getSocketOption(fd, SOL_SOCKET, SO_ERROR, 4).slice().buffer);
  if (errno !== 0) throw new SystemError(operation, errno);
}

/** Only a link-local address has a zone (RFC 4007). The kernel ignores that of any other. */
function splitZone(text: string): [address: string, zone: string] {
  const [, address = text, zone = ''] = /^([^%]*:[^%]*)%(.+)$/.exec(text) ?? [];
  return [address, /^fe[89ab][\da-f]:/i.test(address) ? zone : ''];
}

/** The kernel looks the link up in the socket's namespace. Node would look in that of the process. */
function bindToZone(fd: number, zone: string): void {
  if (/^\d+$/.test(zone)) setSocketOption(fd, SOL_SOCKET, SO_BINDTOIFINDEX, Number(zone));
  else if (zone !== '') setSocketOption(fd, SOL_SOCKET, SO_BINDTODEVICE, Buffer.from(zone));
}

function open(type: number, address: string): number {
  const domain = familyOf(address) === 'ipv4' ? AF_INET : AF_INET6;
  return socket(domain, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

function openBound(namespace: NetworkNamespace, type: number, options: BindOptions): number {
  const { address, port } = options;
  return namespace.run(() => {
    const fd = open(type, address);
    return closeOnError(fd, () => {
      if (options.reuseAddress) setSocketOption(fd, SOL_SOCKET, SO_REUSEADDR, 1);
      if (options.reusePort) setSocketOption(fd, SOL_SOCKET, SO_REUSEPORT, 1);
      if (familyOf(address) === 'ipv6') setSocketOption(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
      bind(fd, inetAddress(address, port), `bind ${address} port ${port}`);
      if (options.reusePort === 'handover' && type === SOCK_DGRAM) preferSecondSocket(fd);
      return fd;
    });
  });
}

/** Like `closeOnError`, for steps after which Node owns the descriptor. */
async function withDescriptor<T>(fd: number, action: () => Promise<T>): Promise<T> {
  try {
    return await action();
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}
