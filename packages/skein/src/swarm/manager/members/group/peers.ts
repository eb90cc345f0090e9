import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { errorText, type Logger, SkeinError } from '../../../../base/index.ts';
import { connectTls, type NodeIdentity } from '../../../identity/index.ts';
import type { PeerNetwork } from '../../../replication/index.ts';
import type { Store } from '../../../store/index.ts';
import { isManager, type ManagerStreams } from '../../port/index.ts';

/** ALPN names of the streams between managers. */
const protocols = { replication: 'skein-peer', engine: 'skein-engine', keys: 'skein-keys', grpc: 'h2' } as const;
/** Time for a manager to accept a connection. A host that is gone does not answer at all. */
const connectTimeoutMs = 5_000;
/** The first line of a replication stream: the caller's address. */
const maxGreetingBytes = 300;
/**
 * After a short outage, TCP may wait for seconds before it repeats a packet. So the kernel ends a replication stream whose peer has
 * missed two probes, and etcd opens a new one. The peer's kernel answers them, so a busy manager keeps its streams.
 */
const probes = { firstMs: 1_000, intervalMs: 1_000, count: 2 } as const;
const probed = (socket: TLSSocket): TLSSocket =>
  socket.setKeepAlive(true, probes.firstMs, probes.intervalMs, probes.count);

export interface PeersOptions {
  readonly identity: NodeIdentity;
  /** `host:port` at which the others reach this manager. */
  readonly advertise: string;
  readonly logger: Logger;
  /** @returns a manager's address as this node's last session has named it. */
  readonly addressInSession?: ((nodeId: string) => string | undefined) | undefined;
}

/**
 * Connections to the other managers' ports. Their addresses come from the store, and from the managers themselves when they
 * connect: one that returns with a new address finds the others, and they learn it. If another one has moved meanwhile,
 * this node's session or a third manager names its address.
 */
export class Peers implements PeerNetwork {
  readonly #options: PeersOptions;
  /** `host:port` by node ID. BOUNDED by the number of managers, as only they are admitted. */
  readonly #learned = new Map<string, string>();
  /** Addresses from third managers. Each is tried once, so an outdated one delays no later call. BOUNDED by the managers. */
  readonly #suggested = new Map<string, string>();
  readonly #replicationListeners = new Set<(nodeId: string, stream: Duplex) => void>();
  readonly #engineListeners = new Set<(stream: Duplex) => void>();
  #store: Store | undefined;
  #sendKeys: ((stream: Duplex, nodeId: string) => void) | undefined;

  constructor(options: PeersOptions) {
    this.#options = options;
  }

  /** The handlers for the manager's port. */
  readonly streams: ManagerStreams = new Map<string, (socket: TLSSocket, nodeId: string) => void>([
    [protocols.replication, (socket, nodeId) => void this.#greeted(probed(socket), nodeId)],
    [protocols.engine, (socket, nodeId) => this.#serveEngine(socket, nodeId)],
    [protocols.keys, (socket, nodeId) => (this.#sendKeys ? this.#sendKeys(socket, nodeId) : socket.destroy())],
  ]);

  /** Finds addresses in this store from now on. */
  follow(store: Store): void {
    this.#store = store;
  }

  /** Remembers a manager's address. */
  learn(nodeId: string, address: string): void {
    this.#learned.set(nodeId, address);
  }

  /** @returns the address that a manager gave last, or else the stored one. */
  addressOf(nodeId: string): string | undefined {
    return this.#learned.get(nodeId) ?? this.#storedAddress(nodeId);
  }

  learnedAddresses(): Record<string, string> {
    return Object.fromEntries(this.#learned);
  }

  suggest(nodeId: string, address: string): void {
    this.#suggested.set(nodeId, address);
  }

  async connect(nodeId: string, signal: AbortSignal): Promise<Duplex> {
    const socket = probed(await this.#dial(nodeId, protocols.replication, signal));
    socket.write(`${this.#options.advertise}\n`);
    return socket;
  }

  /** Opens a connection to a manager's engine. */
  connectEngine(nodeId: string, signal: AbortSignal): Promise<TLSSocket> {
    return this.#dial(nodeId, protocols.engine, signal);
  }

  /** Opens a connection that delivers a manager's data keys. */
  connectKeys(nodeId: string, signal: AbortSignal): Promise<TLSSocket> {
    return this.#dial(nodeId, protocols.keys, signal);
  }

  /** Calls `send` for each manager that asks for the data keys. */
  serveKeys(send: (stream: Duplex, nodeId: string) => void): void {
    this.#sendKeys = send;
  }

  /** Opens a connection for gRPC calls. */
  connectGrpc(nodeId: string, signal: AbortSignal): Promise<TLSSocket> {
    return this.#dial(nodeId, protocols.grpc, signal);
  }

  /** Checks that a manager can be reached at an address. @throws SkeinError with the reason. */
  async probe(nodeId: string, address: string, signal: AbortSignal): Promise<void> {
    (await this.#dialAddress(nodeId, address, protocols.grpc, signal)).destroy();
  }

  onStream(listener: (nodeId: string, stream: Duplex) => void): () => void {
    this.#replicationListeners.add(listener);
    return () => this.#replicationListeners.delete(listener);
  }

  /** Calls `listener` for each connection that another manager opens to this host's engine. */
  onEngine(listener: (stream: Duplex) => void): () => void {
    this.#engineListeners.add(listener);
    return () => this.#engineListeners.delete(listener);
  }

  /** A demoted manager has a manager's certificate until it expires, and must not change the cluster with it. */
  #serveEngine(socket: TLSSocket, nodeId: string): void {
    const store = this.#store;
    if (store === undefined || !isManager(store, nodeId)) return void socket.destroy();
    const unwatch = store.watch(() => {
      if (!isManager(store, nodeId)) socket.destroy();
    });
    socket.once('close', unwatch);
    this.#accept(socket, [...this.#engineListeners]);
  }

  #storedAddress(nodeId: string): string | undefined {
    return this.#store?.view((tx) => tx.get('node', nodeId))?.managerStatus?.addr;
  }

  async #dial(nodeId: string, protocol: string, signal: AbortSignal): Promise<TLSSocket> {
    const known = [this.#learned.get(nodeId), this.#options.addressInSession?.(nodeId), this.#storedAddress(nodeId)];
    const addresses = new Set([...known, this.#suggested.get(nodeId)].filter((address) => address !== undefined));
    this.#suggested.delete(nodeId);
    let failure: unknown = new SkeinError('Unavailable', `the address of manager ${nodeId} is unknown`);
    for (const address of addresses) {
      if (address === '') continue;
      try {
        return await this.#dialAddress(nodeId, address, protocol, signal);
      } catch (error) {
        if (signal.aborted) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async #dialAddress(nodeId: string, address: string, protocol: string, signal: AbortSignal): Promise<TLSSocket> {
    const { hostname, port } = new URL(`tcp://${address}`);
    const to = { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port) };
    const { credentials } = this.#options.identity;
    const security = { rootCa: credentials.rootCa, serverName: nodeId, client: credentials };
    const timeout = AbortSignal.timeout(connectTimeoutMs);
    try {
      const socket = await connectTls(to, security, AbortSignal.any([signal, timeout]), protocol);
      socket.on('error', (error) => this.#options.logger.debug({ peer: nodeId, error: error.message }, 'stream ended'));
      return socket.setNoDelay(true);
    } catch (error) {
      const why = timeout.aborted ? `no answer within ${connectTimeoutMs / 1000} s` : errorText(error);
      throw new SkeinError('Unavailable', `cannot connect to manager ${nodeId} at ${address}: ${why}`, {
        cause: error,
      });
    }
  }

  /** Reads the caller's address, then hands over the rest of the stream. */
  async #greeted(socket: TLSSocket, nodeId: string): Promise<void> {
    const timer = setTimeout(() => socket.destroy(), connectTimeoutMs);
    try {
      let received = Buffer.alloc(0);
      let end = -1;
      while (end < 0 && received.length < maxGreetingBytes && !socket.destroyed) {
        const chunk = socket.read() as Buffer | null;
        if (chunk === null) await Promise.race([once(socket, 'readable'), once(socket, 'close')]);
        else received = Buffer.concat([received, chunk]);
        end = received.indexOf('\n');
      }
      const address = received.subarray(0, Math.max(0, end)).toString();
      if (end < 0 || !URL.canParse(`tcp://${address}`)) return void socket.destroy();
      if (received.length > end + 1) socket.unshift(received.subarray(end + 1));
      this.learn(nodeId, address);
      this.#accept(
        socket,
        [...this.#replicationListeners].map((listener) => (stream) => listener(nodeId, stream)),
      );
    } catch (error) {
      this.#options.logger.debug({ peer: nodeId, error: errorText(error) }, 'stream of a manager failed');
      socket.destroy();
    } finally {
      clearTimeout(timer);
    }
  }

  /** A stream that nobody waits for is closed. */
  #accept(socket: TLSSocket, listeners: ReadonlyArray<(stream: Duplex) => void>): void {
    if (listeners.length === 0) socket.destroy();
    for (const listener of listeners) listener(socket);
  }
}
