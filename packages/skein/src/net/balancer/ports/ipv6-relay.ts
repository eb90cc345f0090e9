/**
 * Published ports for IPv6 clients, where no nft rule can forward them to a container (ADR 0010). The daemon accepts what
 * arrives at the host's IPv6 addresses and passes it on over IPv4, like Docker's proxy. Open connections end with the
 * daemon.
 */
import type { Socket as DatagramSocket, RemoteInfo } from 'node:dgram';
import type { Server, Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { connectTcpIn, type NetworkNamespace, tcpServerIn, udpClientIn, udpSocketIn } from '@skein/netlink';
import { FairSlots, type Release } from '../../../base/index.ts';

/**
 * Clients of all relays of a host. A TCP connection costs two descriptors, a UDP conversation one. Ports share them
 * fairly, so a flood on one port does not close the others.
 */
const maximumClients = 4096;
/** As long as the kernel tries, because the connection may wait for a task. */
const connectTimeoutMs = 130_000;
/** Idle time before the first TCP keepalive probe (Go's net.ListenConfig, which Docker's proxy uses). */
const keepAliveMs = 15_000;
/** Silence that ends a UDP conversation. Same as nf_conntrack_udp_timeout_stream. */
const silenceMs = 120_000;

/** An address and a port there. */
export interface RelayEnd {
  /** Plain address. */
  readonly address: string;
  readonly port: number;
}

/** Holds its port of the host while it is open. */
export interface Ipv6Relay extends Disposable {
  readonly port: number;
}

/** The relays of one host. */
export class Ipv6Relays {
  readonly #host: NetworkNamespace;
  readonly #slots: FairSlots<Ipv6Relay>;

  constructor(host: NetworkNamespace, clients = maximumClients) {
    this.#host = host;
    this.#slots = new FairSlots(clients);
  }

  /**
   * Passes what arrives at `from` (an IPv6 address; port 0 lets the kernel choose) on to `to`.
   * @throws SystemError EADDRINUSE if another program has the port, EADDRNOTAVAIL or EAFNOSUPPORT without IPv6.
   */
  async open(protocol: 'tcp' | 'udp', from: RelayEnd, to: RelayEnd): Promise<Ipv6Relay> {
    const Relay = protocol === 'tcp' ? ConnectionRelay : DatagramRelay;
    const relay = new Relay(this.#host, to, this.#slots);
    await relay.listen(from);
    return relay;
  }
}

class ConnectionRelay implements Ipv6Relay {
  readonly #host: NetworkNamespace;
  readonly #to: RelayEnd;
  readonly #slots: FairSlots<Ipv6Relay>;
  #server: Server | undefined;

  constructor(host: NetworkNamespace, to: RelayEnd, slots: FairSlots<Ipv6Relay>) {
    this.#host = host;
    this.#to = to;
    this.#slots = slots;
  }

  get port(): number {
    const address = this.#server?.address();
    return typeof address === 'object' ? (address?.port ?? 0) : 0;
  }

  async listen(from: RelayEnd): Promise<void> {
    this.#server = await tcpServerIn(this.#host, from, (client) => {
      void this.#relay(client);
    });
    this.#server.unref();
  }

  [Symbol.dispose](): void {
    this.#server?.close();
    this.#slots.revokeAll(this);
  }

  async #relay(client: Socket): Promise<void> {
    const release = this.#slots.take(this, () => client.destroy());
    if (release === undefined) return void client.resetAndDestroy();
    const closed = new AbortController();
    client.on('close', () => closed.abort());
    let server: Socket | undefined;
    try {
      prepare(client);
      const options = { ...this.#to, timeoutMs: connectTimeoutMs, signal: closed.signal };
      server = await connectTcpIn(this.#host, options);
      prepare(server);
      // One side may finish sending while the other goes on.
      await Promise.all([pipeline(client, server), pipeline(server, client)]);
    } catch {
      // If nobody listens, the client sees a reset, as it would without a relay.
      client.resetAndDestroy();
    } finally {
      server?.destroy();
      release();
    }
  }
}

function prepare(socket: Socket): void {
  socket.allowHalfOpen = true;
  socket.setKeepAlive(true, keepAliveMs);
  socket.on('error', () => socket.destroy());
}

/** One client's socket towards the IPv4 port. */
interface Conversation {
  readonly socket: Promise<DatagramSocket>;
  readonly timer: NodeJS.Timeout;
  readonly release: Release;
}

class DatagramRelay implements Ipv6Relay {
  readonly #host: NetworkNamespace;
  readonly #to: RelayEnd;
  readonly #slots: FairSlots<Ipv6Relay>;
  #socket: DatagramSocket | undefined;
  /** By the client's address and port, the one silent for longest first. BOUNDED by `maximumClients`. */
  readonly #conversations = new Map<string, Conversation>();

  constructor(host: NetworkNamespace, to: RelayEnd, slots: FairSlots<Ipv6Relay>) {
    this.#host = host;
    this.#to = to;
    this.#slots = slots;
  }

  get port(): number {
    return this.#socket?.address().port ?? 0;
  }

  async listen(from: RelayEnd): Promise<void> {
    this.#socket = await udpSocketIn(this.#host, from);
    this.#socket.on('message', (data, client) => void this.#relay(data, client));
    // An answer that cannot be sent is a lost datagram.
    this.#socket.on('error', () => undefined);
    this.#socket.unref();
  }

  [Symbol.dispose](): void {
    this.#socket?.close();
    this.#socket = undefined;
    for (const key of [...this.#conversations.keys()]) this.#end(key);
  }

  async #relay(data: Buffer, client: RemoteInfo): Promise<void> {
    const key = `${client.address} ${client.port}`;
    const conversation = this.#conversations.get(key) ?? this.#begin(key, client);
    if (conversation === undefined) return;
    this.#conversations.delete(key);
    this.#conversations.set(key, conversation);
    conversation.timer.refresh();
    try {
      (await conversation.socket).send(data);
    } catch {
      // The datagram is lost; the next one opens a new socket.
      this.#end(key);
    }
  }

  /** Source addresses can be forged, so a new client takes the place of the one that has been silent for longest. */
  #begin(key: string, client: RemoteInfo): Conversation | undefined {
    const take = (): Release | undefined => this.#slots.take(this, () => this.#end(key));
    let release = take();
    if (release === undefined) {
      const [silent] = this.#conversations.keys();
      if (silent !== undefined) this.#end(silent);
      release = take();
    }
    if (release === undefined) return undefined;
    const timer = setTimeout(() => this.#end(key), silenceMs).unref();
    return { socket: this.#open(key, client), timer, release };
  }

  async #open(key: string, client: RemoteInfo): Promise<DatagramSocket> {
    const socket = await udpClientIn(this.#host, this.#to);
    // Source port 0 means that no reply is expected (RFC 768), and Node throws when one is sent there.
    if (client.port !== 0) {
      socket.on('message', (answer) => this.#socket?.send(answer, client.port, client.address));
    }
    socket.on('error', () => this.#end(key));
    socket.unref();
    return socket;
  }

  #end(key: string): void {
    const conversation = this.#conversations.get(key);
    if (conversation === undefined) return;
    this.#conversations.delete(key);
    clearTimeout(conversation.timer);
    conversation.release();
    conversation.socket.then(
      (socket) => socket.close(),
      () => undefined,
    );
  }
}
