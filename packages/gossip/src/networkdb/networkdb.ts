import { type Channel, type Member, Memberlist } from '../memberlist/index.ts';
import { withoutRestartMark } from '../memberlist/restart.ts';
import { NetTransport, systemSockets, type Transport } from '../transport/index.ts';
import { type Address, formatAddress, Keyring } from '../wire/index.ts';
import { BulkSyncer } from './bulk-sync.ts';
import { ClusterLink } from './cluster-link.ts';
import { type Context, newContext } from './context.ts';
import { EntryWriter } from './entry-writer.ts';
import { Inbox } from './inbox.ts';
import { Newcomers } from './newcomers.ts';
import { answersNewPort } from './open-port.ts';
import { NetworkDBError, type NetworkDBOptions, type NetworkDBStats, type PeerInfo } from './options.ts';
import { newOwnNetwork, type OwnNetwork } from './own-network.ts';
import type { Peer } from './peers.ts';
import { Reaper } from './reaper.ts';
import { Rejoiner } from './rejoin.ts';
import { TableGossip } from './table-gossip.ts';
import type { Entry, Row } from './tables.ts';
import type { WatchHandler } from './watch.ts';

/** memberlist's port. Docker does not let users change it. */
export const GOSSIP_PORT = 7946;
/** Between hosts on different continents or behind satellites, in ms. */
const LONGEST_ROUND_TRIP = 1_000;

/**
 * Tables scoped to networks, spread by gossip among the nodes of each network (libnetwork's networkdb).
 *
 * Call `start`, `bootstrap`, then `joinNetwork`, and write entries. `leave` tells the cluster goodbye; disposing stops
 * without a message, as a crash would.
 */
export class NetworkDB implements AsyncDisposable {
  readonly nodeName: string;
  readonly #options: NetworkDBOptions;
  readonly #keyring: Keyring;
  readonly #context: Context;
  readonly #link: ClusterLink;
  readonly #bulk: BulkSyncer;
  readonly #gossip: TableGossip;
  readonly #writer: EntryWriter;
  readonly #newcomers: Newcomers;
  readonly #inbox: Inbox;
  readonly #rejoiner: Rejoiner;
  readonly #reaper: Reaper;
  /** Node name → a question of `awaitPeers`, which all callers share. BOUNDED by the peers. */
  readonly #asked = new Map<string, Promise<unknown>>();
  #failures = 0;
  #isStarting = false;
  #closed = false;

  /**
   * Each part gets the parts above it. What they tell those below comes as events: see `#subscribe` and
   * `#newMemberlist`.
   */
  constructor(options: NetworkDBOptions = {}) {
    this.#options = options;
    this.#keyring = new Keyring(options.keys, options.primary);
    this.#context = newContext(options);
    this.nodeName = this.#context.self;
    this.#link = new ClusterLink(this.#context);
    this.#bulk = new BulkSyncer(this.#context, this.#link);
    this.#gossip = new TableGossip(this.#context, this.#link);
    this.#writer = new EntryWriter(this.#context, this.#gossip);
    this.#newcomers = new Newcomers(this.#context, this.#link, this.#bulk);
    this.#inbox = new Inbox(this.#context, {
      link: this.#link,
      bulk: this.#bulk,
      gossip: this.#gossip,
      writer: this.#writer,
      newcomers: this.#newcomers,
    });
    this.#rejoiner = new Rejoiner(this.#context, this.#link, this.#bulk);
    this.#reaper = new Reaper(this.#context);
    this.#subscribe();
  }

  #subscribe(): void {
    const { peers, store } = this.#context;
    peers.subscribe({
      reachability: (peer) => this.#reachabilityChanged(peer),
      gone: ({ name }) => this.#writer.reclaimFrom(name, () => store.removeOwner(name, 'left')),
      attached: (peer, networkId) => {
        const hadEarlyEvents = this.#inbox.replayEarly(peer, networkId);
        this.#newcomers.attached(peer, networkId, hadEarlyEvents);
      },
      detached: (peer, networkId) => store.removeOwner(peer.name, 'deleted', [networkId]),
    });
  }

  /** This node's address as the others know it. Throws before `start`. */
  get address(): Address {
    return this.#link.memberlist.self.address;
  }

  /** Binds the sockets and starts to gossip. Rejects with the system's error if it cannot bind. */
  async start(): Promise<void> {
    if (this.#isStarting || this.#closed) return;
    this.#isStarting = true;
    const wire = await this.#openWire().catch((error: unknown) => {
      this.#isStarting = false;
      throw error;
    });
    if (this.#closed) {
      await ('channel' in wire ? wire.channel : wire.transport).close();
      return;
    }
    const memberlist = this.#newMemberlist(wire);
    this.#link.open(memberlist);
    memberlist.start();
    this.#bulk.start();
    this.#reaper.start();
  }

  async #openWire(): Promise<{ channel: Channel } | { transport: Transport }> {
    const { channel, transport, bindAddress: host = '0.0.0.0', port = GOSSIP_PORT } = this.#options;
    if (channel) return { channel };
    if (transport) return { transport };
    const { logger } = this.#context;
    const { sockets, acceptTls } = this.#options;
    const optional = { ...(sockets && { sockets }), ...(acceptTls && { acceptTls }) };
    return { transport: await NetTransport.open({ host, port, logger, ...optional }) };
  }

  #newMemberlist(wire: { channel: Channel } | { transport: Transport }): Memberlist {
    const { clock, random, logger } = this.#context;
    const bound = ('channel' in wire ? wire.channel : wire.transport).address;
    return new Memberlist({
      ...wire,
      name: this.nodeName,
      meta: Buffer.from(this.#options.meta ?? ''),
      advertise: { host: this.#options.advertiseAddress ?? bound.host, port: bound.port },
      clock,
      random,
      logger,
      keyring: this.#keyring,
      config: this.#options.memberlist ?? {},
      delegate: {
        message: (data, from) => this.#inbox.receive(data, from),
        pinged: (name, host) => this.#inbox.heard(name, host),
        localState: (join) => this.#inbox.localState(join),
        mergeState: (state, quiet) => this.#inbox.mergeState(state, quiet),
      },
      events: {
        join: (member) => this.#memberJoined(member),
        leave: (member) => this.#memberLost(member),
        declaredDead: () => this.#newcomers.declaredDead(),
      },
    });
  }

  /**
   * Joins the cluster at these addresses (`host` or `host:port`; this node's own address is ignored). From then on the
   * node joins again whenever none of them is a member. Resolves to whether an address has answered, without waiting for the
   * others.
   */
  async bootstrap(addresses: readonly string[]): Promise<boolean> {
    return this.#rejoiner.bootstrap(addresses);
  }

  #memberJoined(member: Member): void {
    if (member.name === this.nodeName) return;
    const isShared = this.#context.peers.memberJoined(member);
    const peer = this.#context.peers.get(member.name);
    if (!peer) return;
    this.#bulk.met(peer);
    if (isShared) void this.#newcomers.resolveSharedAddress(peer);
    else this.#newcomers.met(peer);
  }

  #memberLost(member: Member): void {
    if (member.state === 'left') {
      this.#context.peers.left(member.name);
      return;
    }
    const successor = this.#context.peers.memberFailed(member.name);
    if (successor) this.#newcomers.returned(successor);
  }

  #reachabilityChanged(peer: Peer): void {
    const tell = (): void => this.#context.store.ownerChanged(peer.name);
    if (peer.state === 'failed') {
      this.#writer.reclaimFrom(peer.name, tell);
      this.#failures++;
      this.#rejoiner.peerFailed();
      return;
    }
    tell();
    void this.#bulk.request(peer, this.#bulk.common(peer));
    this.#newcomers.returned(peer);
  }

  #attachedTo(networkId: string): OwnNetwork {
    const network = this.#context.networks.get(networkId);
    if (network && !network.leaving) return network;
    throw new NetworkDBError('not-attached', `this node is not on network ${networkId}`);
  }

  /**
   * Attaches this node to a network, at once. The promise resolves when the first exchange with the network's peers has
   * finished or timed out; it does not reject for that. Does nothing if the node is already on the network.
   */
  async joinNetwork(networkId: string): Promise<void> {
    const { networks, config, clock, networkClock, peers } = this.#context;
    const known = networks.get(networkId);
    if (known && !known.leaving) return;
    if (!known && networks.size >= config.maxNetworks) {
      throw new NetworkDBError('full', `a node can be on at most ${config.maxNetworks} networks`);
    }
    const network = known ?? newOwnNetwork(networkId, config.maxQueuedEvents, clock.now());
    networks.set(networkId, network);
    network.leaving = false;
    network.since = clock.now();
    network.lTime = networkClock.increment();
    this.#link.announceNetwork(network);
    const active = peers.activeOn(networkId);
    const answers = await Promise.all(active.map((peer) => this.#bulk.request(peer, [networkId])));
    network.hasSynced ||= answers.includes(true);
    network.inSync = true;
  }

  /**
   * Detaches this node: its own entries become tombstones, those of others are forgotten. The deletions are sent all
   * the same: if the node joins again at once, its peers may never notice that it had left.
   */
  leaveNetwork(networkId: string): void {
    const { networks, store, clock, networkClock } = this.#context;
    const network = networks.get(networkId);
    if (!network || network.leaving) return;
    for (const row of [...store.rows(networkId)]) {
      if (row.owner !== this.nodeName || row.deleted) continue;
      this.#writer.write('delete', network, row.table, row.key, this.#writer.tombstone(row.value), 'detached');
    }
    store.remove(networkId, 'detached', ({ owner }) => owner !== this.nodeName);
    Object.assign(network, { leaving: true, inSync: false, hasSynced: false, since: clock.now() });
    network.lTime = networkClock.increment();
    network.relayed.clear();
    network.early.clear();
    this.#link.announceNetwork(network);
  }

  /** Networks that this node is on. */
  networks(): string[] {
    return [...this.#context.attached()].map(({ id }) => id);
  }

  /** Names of the other living nodes on a network. */
  networkPeers(networkId: string): string[] {
    return this.#context.peers.activeOn(networkId).map(({ name }) => name);
  }

  /** Writes a new entry. Throws `NetworkDBError`: not-attached, exists, full. */
  createEntry(table: string, networkId: string, key: string, value: Uint8Array): void {
    if (this.getEntry(table, networkId, key)) throw new NetworkDBError('exists', `${table} ${key} already exists`);
    this.setEntry(table, networkId, key, value);
  }

  /**
   * Writes an entry, which may exist. It travels as a new one, because dockerd's watchers take every update for a withdrawal,
   * or ignore it. Throws `NetworkDBError`: not-attached, full.
   */
  setEntry(table: string, networkId: string, key: string, value: Uint8Array): void {
    const network = this.#attachedTo(networkId);
    if (!this.#context.store.makeRoom(networkId, table, key, value))
      throw new NetworkDBError('full', `network ${networkId} has no room for an entry of ${value.length} bytes`);
    this.#writer.write('create', network, table, key, this.#writer.live(value));
  }

  /** Overwrites an entry; this node becomes its owner. Throws `NetworkDBError`: not-attached, not-found. */
  updateEntry(table: string, networkId: string, key: string, value: Uint8Array): void {
    const { network } = this.#existing(table, networkId, key);
    this.#writer.write('update', network, table, key, this.#writer.live(value));
  }

  /** Deletes an entry. Throws `NetworkDBError`: not-attached, not-found. */
  deleteEntry(table: string, networkId: string, key: string): void {
    const { network, entry } = this.#existing(table, networkId, key);
    this.#writer.write('delete', network, table, key, this.#writer.tombstone(entry.value));
  }

  /**
   * Sends an entry to all peers of its network now, without waiting for rounds of gossip. Resolves when each has it or
   * has failed. Throws `NetworkDBError`: not-attached, not-found.
   */
  async sendEntry(table: string, networkId: string, key: string): Promise<void> {
    const { network, entry } = this.#existing(table, networkId, key);
    const { lTime, owner: nodeName, value } = entry;
    const body = { lTime, nodeName, networkId, tableName: table, key, value, residualReapTime: 0 };
    await this.#link.sendToPeers(
      network,
      this.#context.codec.encode({ type: 'table', body: { type: 'create', ...body } }),
    );
  }

  #existing(table: string, networkId: string, key: string): { network: OwnNetwork; entry: Entry } {
    const network = this.#attachedTo(networkId);
    const entry = this.#context.store.get(networkId, table, key);
    if (!entry || entry.deleted) throw new NetworkDBError('not-found', `${table} ${key} does not exist`);
    return { network, entry };
  }

  /** An entry's value; undefined if there is none or its owner is unreachable. */
  getEntry(table: string, networkId: string, key: string): Uint8Array | undefined {
    const entry = this.#context.store.get(networkId, table, key);
    return entry && this.#context.store.isVisible(entry) ? entry.value : undefined;
  }

  /** The entries of a table whose owners are reachable, including this node's own. */
  *entries(table: string, networkId: string): Generator<Pick<Row, 'key' | 'value' | 'owner'>> {
    for (const { key, value, owner } of this.#context.store.visible(networkId, table)) yield { key, value, owner };
  }

  /** The tombstones of a table on all networks, with their last values. Like `entries`, it skips unreachable owners. */
  *deletedEntries(table: string): Generator<Pick<Row, 'key' | 'value'>> {
    const { store, peers } = this.#context;
    for (const networkId of store.networks()) {
      for (const row of store.rows(networkId)) {
        if (row.table === table && row.deleted && peers.isReachable(row.owner)) yield row;
      }
    }
  }

  /**
   * Calls `handler` for each existing entry, as `create`, and then for every change. Undefined stands for any table or
   * any network. Returns a function that ends the watch.
   */
  watch(table: string | undefined, networkId: string | undefined, handler: WatchHandler): () => void {
    const { store, watchers } = this.#context;
    for (const id of networkId === undefined ? store.networks() : [networkId]) {
      for (const name of table === undefined ? store.tables(id) : [table]) {
        for (const { key, value, owner } of [...store.visible(id, name)]) {
          watchers.call(handler, { type: 'create', table: name, networkId: id, key, value, owner });
        }
      }
    }
    return watchers.add(table, networkId, handler);
  }

  /**
   * Rotates the gossip keys: encrypts with `primary` and forgets keys that are not in `keys`. Throws `RangeError` for a
   * wrong key length.
   */
  setKeys(keys: readonly Uint8Array[], primary: Uint8Array): void {
    this.#keyring.replace(keys, primary);
  }

  /** The other nodes, for diagnosis. */
  peers(): PeerInfo[] {
    return this.#context.peers.all().map(({ name, address, state, networks, meta, returned }) => {
      const isSuspect = state === 'alive' && this.#link.memberlist.member(name)?.state === 'suspect';
      const on = [...networks].filter(([, { leaving }]) => !leaving).map(([id]) => id);
      return {
        name,
        address: formatAddress(address),
        state: isSuspect ? 'suspect' : state,
        networks: on,
        meta: Buffer.from(withoutRestartMark(meta)).toString(),
        returned,
      };
    });
  }

  /** Treats a node as one that has left, on this node only. It is for a node that was removed, but still has the keys. */
  dismiss(name: string): void {
    this.#context.peers.left(name);
  }

  /** Hosts of failed nodes where no other node is alive. */
  failedHosts(): string[] {
    return this.#context.peers.failedHosts();
  }

  /** Calls `listener` when a node fails or leaves, so `failedHosts` may have grown. Returns a function that ends the calls. */
  onPeerLost(listener: () => void): () => void {
    const { peers, logger } = this.#context;
    const call = (): void => {
      try {
        listener();
      } catch (error) {
        logger.warn('a listener for lost peers failed', { error: String(error) });
      }
    };
    peers.lossListeners.add(call);
    return () => void peers.lossListeners.delete(call);
  }

  /**
   * Calls `listener` with the sender of each ping and bulk sync. Behind NAT or with several addresses, `host` may not be the
   * address that the node advertises. Returns a function that ends the calls.
   */
  onSender(listener: (name: string, host: string) => void): () => void {
    const { senderListeners } = this.#context;
    senderListeners.add(listener);
    return () => void senderListeners.delete(listener);
  }

  /** Whether a host accepts or refuses a connection to the gossip port. Never rejects; takes up to 300 ms. */
  async hostAnswers(host: string): Promise<boolean> {
    if (!this.#link.isOpen) return false;
    return this.#link.memberlist.hostAnswers({ host, port: this.address.port });
  }

  /** Whether a living node at a host answers over UDP, however distant it is. Never rejects; takes up to `timeout` ms. */
  async answersPing(host: string, timeout = LONGEST_ROUND_TRIP): Promise<boolean> {
    const peer = this.#context.peers.all().find(({ address, state }) => address.host === host && state === 'alive');
    if (peer === undefined || !this.#link.isOpen) return false;
    return this.#link.memberlist.answers(peer.name, peer.address, timeout);
  }

  /** Whether any node at a host answers over TCP. Never rejects; takes up to a second. */
  async answersStream(host: string): Promise<boolean> {
    if (!this.#link.isOpen) return false;
    return this.#link.memberlist.answersStream({ host, port: this.address.port }, LONGEST_ROUND_TRIP);
  }

  /** Whether a host's firewalls admit UDP that its node has not asked for. Takes up to `timeout` ms. */
  isUdpOpen(host: string, timeout = LONGEST_ROUND_TRIP): Promise<boolean> {
    const { sockets = systemSockets, bindAddress = '0.0.0.0' } = this.#options;
    const parts = { sockets, keyring: this.#keyring, random: this.#context.random };
    return answersNewPort(parts, bindAddress, { host, port: this.address.port }, timeout);
  }

  /**
   * Waits until each living node on the network has answered a ping. A node that stalls has then read what was sent to it
   * before. Never rejects. @param timeout for a silent node, in ms.
   */
  async awaitPeers(networkId: string, timeout: number): Promise<void> {
    if (!this.#link.isOpen) return;
    const answers = this.#context.peers.activeOn(networkId).map(({ name, address }) => {
      const answer =
        this.#asked.get(name) ??
        this.#link.memberlist.answers(name, address, timeout).then(() => this.#asked.delete(name));
      this.#asked.set(name, answer);
      return answer;
    });
    await Promise.all(answers);
  }

  stats(): NetworkDBStats {
    const { drops, received, peers, store } = this.#context;
    const memberlist = this.#link.isOpen ? this.#link.memberlist : undefined;
    const refused = drops.snapshot();
    for (const [cause, count] of Object.entries(memberlist?.drops.snapshot() ?? {})) {
      refused[cause] = (refused[cause] ?? 0) + count;
    }
    return {
      tableEventsReceived: received.snapshot(),
      drops: refused,
      localHealth: memberlist?.localHealth ?? 0,
      members: peers.aliveCount + 1,
      failures: this.#failures,
      entries: Object.fromEntries(this.networks().map((id) => [id, store.size(id)])),
    };
  }

  /** Tells the cluster that this node leaves, waits up to 6 s until the news has spread, then closes. */
  async leave(): Promise<void> {
    if (this.#link.isOpen && !this.#closed) await this.#sayGoodbye();
    await this[Symbol.asyncDispose]();
  }

  /**
   * Tells the cluster that this node is about to restart, and waits up to 1 s for that to spread. The others then keep its
   * entries for two minutes, while its host answers. A node that does not know the announcement ends that early.
   */
  async announceRestart(): Promise<void> {
    if (this.#link.isOpen && !this.#closed)
      await this.#link.memberlist.announceRestart(this.#context.config.leaveTimeout);
  }

  async #sayGoodbye(): Promise<void> {
    const { clock, config } = this.#context;
    this.#link.isLeaving = true;
    this.#rejoiner.close();
    if (this.#link.memberlist.members().length === 1) return;
    await new Promise<void>((resolve) => {
      const timer = clock.setTimeout(resolve, config.leaveBroadcastTimeout);
      this.#link.announceNode('leave', () => {
        clock.clearTimeout(timer);
        resolve();
      });
    });
    await this.#link.memberlist.leave(config.leaveTimeout);
  }

  /** Stops at once, without a message to the others. May be called again. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const part of [this.#reaper, this.#newcomers, this.#bulk, this.#gossip, this.#rejoiner]) part.close();
    this.#context.watchers.clear();
    if (this.#link.isOpen) await this.#link.memberlist.close();
  }
}
