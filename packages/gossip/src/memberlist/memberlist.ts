import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import {
  type Clock,
  Counters,
  type Logger,
  type Random,
  sample,
  silentLogger,
  sleep,
  systemClock,
  systemRandom,
  type Timer,
} from '../runtime/index.ts';
import type { Transport } from '../transport/index.ts';
import {
  type AckResp,
  type Address,
  COMPOUND_PART_OVERHEAD,
  ipToBytes,
  Keyring,
  type Part,
  type Ping,
  type PushPull,
  parseAddress,
  toPart,
} from '../wire/index.ts';
import { Awareness } from './awareness.ts';
import { BroadcastQueue } from './broadcast-queue.ts';
import type { Channel } from './channel.ts';
import { lanConfig, type MemberlistConfig, pushPullInterval, retransmitLimit } from './config.ts';
import { hostAnswers } from './host-check.ts';
import { type Member, toPushNodeState, VSN } from './member.ts';
import { isLiving, type MemberEvents, Membership } from './membership.ts';
import { Prober } from './prober.ts';
import { WireChannel } from './wire-channel.ts';

/** After the first answer, `join` waits this long for the others, in ms. A dead address takes `streamTimeout` to fail. */
const JOIN_GRACE = 500;

/** The application on top of memberlist. The handlers do not throw. */
export interface Delegate {
  /** Receives a user message from a packet or a stream. */
  message?(data: Uint8Array, from: Address): void;
  /** A node has pinged this one. `host` is the packet's source, which may not be the node's advertised address. */
  pinged?(name: string, host: string): void;
  /** Returns the user state to send in a push/pull. */
  localState?(join: boolean): Uint8Array;
  /** Receives a peer's user state. `quiet`: all other nodes know it already, so there is nothing to broadcast. */
  mergeState?(state: Uint8Array, quiet: boolean): void;
}

interface CommonOptions {
  /** Unique in the cluster. Use a new one at every start: a reused name first has to overtake its old incarnation. */
  readonly name: string;
  /** Published with the name, at most 512 bytes. Empty by default. */
  readonly meta?: Uint8Array;
  /** The IP address and port at which other nodes reach this node. The bound address by default. */
  readonly advertise?: Address;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  readonly keyring?: Keyring;
  readonly delegate?: Delegate;
  readonly events?: MemberEvents;
  readonly config?: Partial<MemberlistConfig>;
}
/** The memberlist closes the transport. Simulations without encoding pass a channel instead. */
export type MemberlistOptions = CommonOptions & ({ readonly transport: Transport } | { readonly channel: Channel });

/** The nodes of a cluster and their health: SWIM with Lifeguard, compatible with hashicorp/memberlist. */
export class Memberlist {
  readonly name: string;
  readonly keyring: Keyring;
  /** Refused input, by cause. */
  readonly drops = new Counters();
  readonly #config: MemberlistConfig;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #delegate: Delegate;
  readonly #channel: Channel;
  readonly #awareness: Awareness;
  readonly #membership: Membership;
  readonly #prober: Prober;
  readonly #memberBroadcasts: BroadcastQueue;
  readonly #userBroadcasts: BroadcastQueue;
  #gossipTimer: Timer | undefined;
  /** Clock time of the last gossip tick, in ms. */
  #lastGossip = Number.NEGATIVE_INFINITY;
  #pushPullTimer: Timer | undefined;
  #state: 'new' | 'running' | 'closed' = 'new';

  constructor(options: MemberlistOptions) {
    const config = { ...lanConfig, ...options.config };
    const { clock = systemClock, random = systemRandom, logger = silentLogger } = options;
    this.name = options.name;
    this.keyring = options.keyring ?? new Keyring();
    this.#config = config;
    this.#clock = clock;
    this.#random = random;
    this.#logger = logger;
    this.#delegate = options.delegate ?? {};
    this.#channel =
      'channel' in options
        ? options.channel
        : new WireChannel({
            transport: options.transport,
            keyring: this.keyring,
            clock,
            random,
            logger,
            drops: this.drops,
            streamTimeout: config.streamTimeout,
            silenceTimeout: config.silenceTimeout,
          });
    const advertise = options.advertise ?? this.#channel.address;
    const addr = ipToBytes(advertise.host);
    const { name: node, meta = new Uint8Array(0) } = options;
    const self = { incarnation: 1, node, addr, port: advertise.port, meta, vsn: VSN };
    this.#awareness = new Awareness(config.awarenessMaxMultiplier);
    this.#memberBroadcasts = new BroadcastQueue(config.maxQueuedBroadcasts);
    this.#userBroadcasts = new BroadcastQueue(config.maxQueuedBroadcasts);
    this.#membership = new Membership({
      self,
      config,
      clock,
      random,
      logger,
      awareness: this.#awareness,
      events: options.events ?? {},
      drops: this.drops,
      hostAnswers: (address) => this.hostAnswers(address),
      answers: (name, address) => this.answers(name, address),
      broadcast: (name, part) => {
        this.#memberBroadcasts.push(name, part);
        this.#armGossip(config.gossipInterval * (0.5 + random.next() / 2));
      },
    });
    this.#prober = new Prober({
      membership: this.#membership,
      channel: this.#channel,
      config,
      clock,
      random,
      awareness: this.#awareness,
      send: (to, parts) => this.#sendWithBroadcasts(to, parts),
      askedForOldName: (asker, address) => this.#introduce(asker, address),
    });
  }

  #isIntroducing = false;

  /** Lifeguard's score of this node. 0 is healthy; higher means slow or badly connected. */
  get localHealth(): number {
    return this.#awareness.score;
  }

  /** This node, as the others know it. */
  get self(): Member {
    return this.#membership.self;
  }

  /** Largest user message, in bytes, that fits a packet of its own. */
  get userPacketSize(): number {
    return this.#channel.packetBudget - 1;
  }

  /** Living members, including suspected ones and this node. */
  members(): Member[] {
    return [this.self, ...this.#membership.others()];
  }

  /** Number of known members, including those that died recently. */
  get size(): number {
    return this.#membership.list.length;
  }

  member(name: string): Member | undefined {
    return this.#membership.get(name);
  }

  /** Whether the host at an address answers, even if its daemon is stopped or down. */
  hostAnswers(address: Address): Promise<boolean> {
    return hostAnswers(this.#channel, this.#clock, address, this.#config.hostTimeout);
  }

  /** Whether the node with this name, and no other, answers at an address in time (ms). Never rejects. */
  answers(name: string, address: Address, timeout?: number): Promise<boolean> {
    return this.#prober.ask(name, address, timeout);
  }

  /** Whether any node answers a ping over TCP in time (ms). Never rejects. */
  answersStream(address: Address, timeout: number): Promise<boolean> {
    const ping = { seqNo: 1, node: '', sourceAddr: new Uint8Array(0), sourcePort: 0, sourceNode: '' };
    return this.#channel.ping(address, ping, timeout).then(
      () => true,
      () => false,
    );
  }

  /** Broadcasts `dead` for a member that is known to be gone. */
  declareDead(name: string): void {
    const member = this.#membership.get(name);
    if (member) this.#membership.dead({ incarnation: member.incarnation, node: name, from: this.name });
  }

  /** Starts to listen, probe and gossip. */
  start(): void {
    if (this.#state !== 'new') return;
    this.#state = 'running';
    this.#channel.receive({
      isMemberHost: (host) => this.#membership.isMemberHost(host),
      packet: (from, parts) => this.#receive(from, parts),
      pushPull: (_from, remote) => this.#answerPushPull(remote),
      user: (from, data) => this.#delegate.message?.(data, from),
      ping: (ping) => this.#answerStreamPing(ping),
    });
    this.#membership.announce();
    this.#prober.start();
    this.#armPushPull(this.#random.next());
  }

  #receive(from: Address, parts: readonly Part[]): void {
    if (this.#state !== 'running') return;
    for (const part of parts) {
      try {
        this.#apply(from, part);
      } catch (error) {
        this.drops.add('failed');
        this.#logger.debug('message dropped', { type: part.message.type, error });
      }
    }
    // The sender may miss every copy of a broadcast, and would then declare this node dead on its own.
    const isAccused = parts.some(({ message }) => message.type === 'suspect' && message.body.node === this.name);
    if (isAccused && !this.#membership.leaving) this.#channel.send(from, [this.#membership.alivePart()]);
  }

  #apply(from: Address, part: Part): void {
    const { message } = part;
    switch (message.type) {
      case 'alive':
        this.#membership.alive(message.body, part);
        return;
      case 'suspect':
        this.#membership.suspect(message.body, part);
        return;
      case 'dead':
        this.#membership.dead(message.body, part);
        return;
      case 'user':
        this.#delegate.message?.(message.body, from);
        return;
      default:
        if (message.type === 'ping') this.#delegate.pinged?.(message.body.sourceNode, from.host);
        this.#prober.handle(from, message);
        return;
    }
  }

  #answerStreamPing(ping: Ping): AckResp | undefined {
    if (ping.node !== '' && ping.node !== this.name) return undefined;
    return { seqNo: ping.seqNo, payload: new Uint8Array(0) };
  }

  #localState(join: boolean): PushPull {
    const nodes = this.#membership.list.map(toPushNodeState);
    return { join, nodes, userState: this.#delegate.localState?.(join) ?? new Uint8Array(0) };
  }

  #answerPushPull(remote: PushPull): PushPull {
    const local = this.#localState(remote.join);
    this.#merge(remote, false);
    return local;
  }

  #merge(remote: PushPull, quiet: boolean): void {
    if (this.#state !== 'running') return;
    this.#membership.merge(remote.nodes, quiet);
    if (remote.userState.length > 0) this.#delegate.mergeState?.(remote.userState, quiet);
  }

  /**
   * Exchanges states with each address (`host` or `host:port`; this node's port by default). Resolves to the number
   * that have answered, at most `grace` ms after the first one, which names all other members. Slower exchanges go on.
   * Rejects with an AggregateError if no address answers.
   */
  async join(addresses: readonly string[], defaultPort = this.self.address.port, grace = JOIN_GRACE): Promise<number> {
    let answered = 0;
    const exchanges = addresses.map(async (address) => {
      await this.#pushPull(await resolve(parseAddress(address, defaultPort)), true);
      answered++;
    });
    try {
      await Promise.any(exchanges);
    } catch (error) {
      const failures = error instanceof AggregateError ? error.errors : [error];
      throw new AggregateError(failures, `could not join ${addresses.join(', ')}: ${describe(failures[0])}`);
    }
    if (grace > 0 && answered < exchanges.length) {
      const settled = new AbortController();
      void Promise.allSettled(exchanges).then(() => settled.abort());
      await sleep(this.#clock, grace, settled.signal);
    }
    return answered;
  }

  async #pushPull(to: Address, join: boolean): Promise<void> {
    // A node that knew nobody learns nothing that is news to others.
    const alone = this.#membership.list.length === 1;
    const remote = await this.#channel.pushPull(to, this.#localState(join), this.#config.streamTimeout);
    this.#merge({ ...remote, join }, join && alone);
  }

  /**
   * A peer that pings this node by the name from before its restart does not know the new name. This node then joins
   * the peer: it may have no bootstrap addresses of its own, such as the only manager of a swarm.
   */
  #introduce(asker: string, address: Address): void {
    const known = this.#membership.get(asker);
    if (this.#isIntroducing || asker === '' || (known && isLiving(known))) return;
    this.#isIntroducing = true;
    void this.#pushPull(address, true)
      .catch((error: unknown) => this.#logger.debug('introduction failed', { peer: asker, error }))
      .finally(() => {
        this.#isIntroducing = false;
      });
  }

  #armPushPull(stagger: number): void {
    if (this.#state !== 'running') return;
    const interval = pushPullInterval(this.#config.pushPullInterval, this.size);
    this.#pushPullTimer = this.#clock.setTimeout(() => {
      const [peer] = sample(this.#random, this.#membership.list, 1, (member) => {
        return member.state === 'alive' && member !== this.self;
      });
      if (peer) {
        this.#pushPull(peer.address, false).catch((error: unknown) => {
          this.#logger.debug('push/pull failed', { peer: peer.name, error });
        });
      }
      this.#armPushPull(1);
    }, interval * stagger);
  }

  /**
   * Broadcasts a user message. A newer one of the same name replaces it. `onDone` runs when it was sent often enough.
   */
  queueBroadcast(name: string, data: Uint8Array, onDone?: () => void): void {
    this.#userBroadcasts.push(name, toPart({ type: 'user', body: data }), onDone);
    // After a pause the first message is sent almost at once, together with those that follow it. Then the interval
    // applies.
    const { gossipDelay, gossipInterval } = this.#config;
    this.#armGossip(Math.max(gossipDelay, this.#lastGossip + gossipInterval - this.#clock.now()));
  }

  /** Sends a user message in a packet of its own. It may get lost. */
  sendUserMessage(to: Address, data: Uint8Array): void {
    if (this.#state === 'running') this.#channel.send(to, [toPart({ type: 'user', body: data })]);
  }

  /** Sends a user message over TCP. Rejects if it was not delivered. */
  async sendUserStream(to: Address, data: Uint8Array): Promise<void> {
    await this.#channel.sendUser(to, data, this.#config.streamTimeout);
  }

  #armGossip(delay: number): void {
    if (this.#gossipTimer || this.#state === 'closed') return;
    this.#gossipTimer = this.#clock.setTimeout(() => this.#gossip(), delay);
  }

  /** Repeats as long as broadcasts are queued. */
  #gossip(): void {
    this.#gossipTimer = undefined;
    if (this.#state !== 'running') return;
    this.#lastGossip = this.#clock.now();
    const deadSince = this.#clock.now() - this.#config.gossipToTheDead;
    const targets = sample(this.#random, this.#membership.list, this.#config.gossipNodes, (member) => {
      if (member === this.self) return false;
      const isLatelyDead = member.state === 'dead' && member.stateChange > deadSince;
      return isLiving(member) || (isLatelyDead && !this.#membership.isReplaced(member));
    });
    for (const target of targets) this.#sendWithBroadcasts(target.address, []);
    if (this.#memberBroadcasts.size + this.#userBroadcasts.size === 0) return;
    this.#armGossip(this.#config.gossipInterval);
  }

  #sendWithBroadcasts(to: Address, parts: Part[]): void {
    const limit = retransmitLimit(this.#config.retransmitMult, this.size);
    let budget = this.#channel.packetBudget;
    for (const part of parts) budget -= part.bytes.length + COMPOUND_PART_OVERHEAD;
    const left = this.#memberBroadcasts.take(budget, limit, parts);
    this.#userBroadcasts.take(left, limit, parts);
    if (parts.length > 0) this.#channel.send(to, parts);
  }

  /** Broadcasts that this node leaves, and waits up to `timeout` ms for that to spread. */
  async leave(timeout: number): Promise<void> {
    if (this.#state !== 'running' || this.#membership.leaving) return;
    const someoneListens = this.#membership.others().length > 0;
    this.#membership.leaving = true;
    this.#memberBroadcasts.clear();
    const { incarnation } = this.self;
    const body = { incarnation, node: this.name, from: this.name };
    const part = toPart({ type: 'dead', body });
    this.#membership.dead(body, part);
    if (someoneListens) await this.#spread(part, timeout);
  }

  /**
   * Broadcasts that this node is about to restart, and waits up to `timeout` ms for that to spread. Members then suspect it
   * for `restartSuspicion` before they declare it dead.
   */
  async announceRestart(timeout: number): Promise<void> {
    if (this.#state !== 'running' || this.#membership.leaving) return;
    const part = this.#membership.markRestart();
    if (part && this.#membership.others().length > 0) await this.#spread(part, timeout);
  }

  #spread(part: Part, timeout: number): Promise<void> {
    return new Promise<void>((resolve) => {
      const timer = this.#clock.setTimeout(resolve, timeout);
      this.#memberBroadcasts.push(this.name, part, () => {
        this.#clock.clearTimeout(timer);
        resolve();
      });
    });
  }

  /** Stops at once, without a message to the others, and closes the transport. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#prober.close();
    this.#membership.close();
    for (const timer of [this.#gossipTimer, this.#pushPullTimer]) if (timer) this.#clock.clearTimeout(timer);
    this.#memberBroadcasts.clear();
    this.#userBroadcasts.clear();
    await this.#channel.close();
  }
}

async function resolve(address: Address): Promise<Address> {
  if (isIP(address.host)) return address;
  return { host: (await lookup(address.host)).address, port: address.port };
}

function describe(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
