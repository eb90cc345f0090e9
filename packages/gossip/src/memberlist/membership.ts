import { type Clock, type Counters, type Logger, type Random, randomInteger } from '../runtime/index.ts';
import {
  type Accusation,
  type Address,
  type Alive,
  formatAddress,
  ipFromBytes,
  type Part,
  type PushNodeState,
  toPart,
} from '../wire/index.ts';
import type { Awareness } from './awareness.ts';
import { Candidates } from './candidates.ts';
import type { MemberlistConfig } from './config.ts';
import { isAcceptableVsn, type Member, type MutableMember, newMember, pushedState } from './member.ts';
import { hasRestartMark, withRestartMark } from './restart.ts';
import { Suspicion, type SuspicionTimes, suspicionTimeout } from './suspicion.ts';

/** Called when members change. The handlers do not throw. */
export interface MemberEvents {
  /** A member is new, or alive again. */
  join?(member: Member): void;
  /** A member died (`state` dead) or left (`state` left). */
  leave?(member: Member): void;
  /** A living member's metadata changed. */
  update?(member: Member): void;
  /** A member is suspected to be dead. */
  suspect?(member: Member): void;
  /** Other nodes had declared this node dead. It has refuted that, but they may have deleted its data. */
  declaredDead?(): void;
}

export interface MembershipOptions {
  readonly self: Alive;
  readonly config: MemberlistConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly awareness: Awareness;
  readonly events: MemberEvents;
  readonly drops: Counters;
  /** Whether the host at an address answers, even if its daemon does not. */
  hostAnswers(address: Address): Promise<boolean>;
  /** Whether the node with this name answers at an address. Never rejects. */
  answers(name: string, address: Address): Promise<boolean>;
  /** Broadcasts news about a member. */
  broadcast(name: string, part: Part): void;
}

const IP_LENGTHS = [4, 16];
/** Longest accepted name, in bytes. Docker's names have 12 characters. */
const MAX_NAME = 128;
/** MetaMaxSize upstream. */
const MAX_META = 512;
/**
 * Highest incarnation to which an accusation may raise its member. It is below the limit for alive messages (see
 * `#isPossible`), so the member can always refute.
 */
const MAX_ACCUSED = 2 ** 30;
const equal = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;

/** Period, in ms, of config.maxUnseenMembers. */
const UNSEEN_PERIOD = 60_000;

/** SWIM's state machine: which members are alive, suspected, dead or left. It only sends broadcasts. */
export class Membership {
  /** All known members in random order, including this node. BOUNDED by config.maxMembers. */
  readonly list: MutableMember[] = [];
  readonly self: MutableMember;
  /** Set before this node broadcasts that it leaves, so that it does not refute that. */
  leaving = false;
  /** This node under its name from before a restart, if a peer has mentioned it. */
  #oldSelf: Alive | undefined;
  /** New members in the current period, which ends at `#unseenUntil` (clock time in ms). */
  #unseen = 0;
  #unseenUntil = Number.NEGATIVE_INFINITY;
  readonly #candidates: Candidates;
  readonly #options: MembershipOptions;
  readonly #byName = new Map<string, MutableMember>();
  /** The last name that became alive at each address. BOUNDED by the members. */
  readonly #tenants = new Map<string, string>();
  /** BOUNDED by the members. */
  readonly #suspicions = new Map<string, Suspicion>();

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#candidates = new Candidates({ answers: options.answers, admit: (alive) => this.#admit(alive) });
    this.self = newMember(options.self, options.clock.now());
    this.self.incarnation = options.self.incarnation;
    this.self.state = 'alive';
    this.#add(this.self);
    this.#tenants.set(formatAddress(this.self.address), this.self.name);
  }

  get(name: string): MutableMember | undefined {
    return this.#byName.get(name);
  }

  #add(member: MutableMember): void {
    this.#byName.set(member.name, member);
    this.list.push(member);
    const other = randomInteger(this.#options.random, this.list.length);
    this.list[this.list.length - 1] = this.list[other] as MutableMember;
    this.list[other] = member;
  }

  /** Broadcasts that this node is alive. */
  announce(): void {
    this.#options.broadcast(this.self.name, this.alivePart());
  }

  /** Marks this node as one that restarts. @returns the message to broadcast; undefined if there is nothing to say. */
  markRestart(): Part | undefined {
    const meta = withRestartMark(this.self.meta);
    if (hasRestartMark(this.self.meta) || meta.length > MAX_META) return undefined;
    this.self.meta = meta;
    this.self.incarnation++;
    return this.alivePart();
  }

  /** The message that this node is alive. */
  alivePart(): Part {
    const { name, incarnation, addr, address, meta, vsn } = this.self;
    return toPart({ type: 'alive', body: { incarnation, node: name, addr, port: address.port, meta, vsn } });
  }

  /**
   * Applies an alive message, and broadcasts it if it is news. `part` is its encoded form, if known. `quiet` suppresses
   * the broadcast: a node that joins has learned all this from the others.
   */
  alive(alive: Alive, part?: Part, quiet = false): void {
    if (!this.#isPossible(alive.incarnation)) {
      this.#options.drops.add('incarnation');
      return;
    }
    if (alive.node === this.self.name) {
      this.#aliveSelf(alive);
      return;
    }
    if (!isAcceptableVsn(alive.vsn)) {
      this.#options.drops.add('protocol-version');
      return;
    }
    if (!isWellFormed(alive)) {
      this.#options.drops.add('malformed');
      return;
    }
    if (alive.port === this.self.address.port && equal(alive.addr, this.self.addr)) {
      this.#endOldSelf(alive);
      return;
    }
    let member = this.#byName.get(alive.node);
    if (!member) {
      if (this.list.length >= this.#options.config.maxMembers) {
        this.#options.drops.add('too-many-members');
        return;
      }
      if (!quiet && !this.#isTrustedUnseen()) {
        this.#candidates.add(alive);
        return;
      }
      member = newMember(alive, this.#options.clock.now());
      this.#add(member);
    } else if (member.address.port !== alive.port || !equal(member.addr, alive.addr)) {
      // Upstream lets a name move after it left. That way, two forged messages would give a node's name to another
      // host.
      this.#conflict(member, alive);
      return;
    } else if (alive.incarnation <= member.incarnation) return;
    this.#cancelSuspicion(member.name);
    if (!quiet) this.#options.broadcast(alive.node, part ?? toPart({ type: 'alive', body: alive }));
    this.#becomeAlive(member, alive);
  }

  /**
   * Whether another new member is accepted without proof that it exists. A compromised member can invent thousands of
   * nodes. They would keep real ones out, and take up gossip and probes until all of them have been declared dead.
   */
  #isTrustedUnseen(): boolean {
    const { clock, config } = this.#options;
    if (clock.now() >= this.#unseenUntil) {
      this.#unseenUntil = clock.now() + UNSEEN_PERIOD;
      this.#unseen = 0;
    }
    return ++this.#unseen <= config.maxUnseenMembers;
  }

  /** Adds a candidate that has answered. */
  #admit(alive: Alive): void {
    const { config, clock } = this.#options;
    if (!this.#byName.has(alive.node) && this.list.length < config.maxMembers) this.#add(newMember(alive, clock.now()));
    this.alive(alive);
  }

  /**
   * Another name at this node's address is this node before its restart. It is declared dead at once. Until then, new
   * nodes might take the new name for the dead one, and dockerd never asks again. If the other name refutes, two living
   * nodes share an address, and only the failure detector decides.
   */
  #endOldSelf(alive: Alive): void {
    const { incarnation, node } = alive;
    if (this.#oldSelf?.node === node && incarnation > this.#oldSelf.incarnation) {
      this.#conflict(this.self, alive);
      return;
    }
    this.#oldSelf = alive;
    this.#pass('dead', { incarnation, node, from: this.self.name }, undefined);
  }

  #becomeAlive(member: MutableMember, alive: Alive): void {
    const wasGone = member.state === 'dead' || member.state === 'left';
    const metaChanged = !equal(member.meta, alive.meta);
    member.incarnation = alive.incarnation;
    member.addr = alive.addr;
    member.address = { host: ipFromBytes(alive.addr), port: alive.port };
    this.#tenants.set(formatAddress(member.address), member.name);
    member.meta = alive.meta;
    if (alive.vsn.length > 0) member.vsn = alive.vsn;
    this.#change(member, 'alive');
    if (wasGone) this.#options.events.join?.(member);
    else if (metaChanged) this.#options.events.update?.(member);
  }

  /** Handles an alive message about this node: an echo, or a remnant of an earlier node with this name. */
  #aliveSelf(alive: Alive): void {
    if (this.leaving || alive.incarnation < this.self.incarnation) return;
    const same =
      alive.port === this.self.address.port &&
      equal(alive.addr, this.self.addr) &&
      equal(alive.meta, this.self.meta) &&
      equal(alive.vsn, this.self.vsn);
    if (same && alive.incarnation === this.self.incarnation) return;
    this.#refute(alive.incarnation);
  }

  #conflict(member: Member, alive: Alive): void {
    this.#options.drops.add('address-conflict');
    this.#options.logger.warn('two nodes use the same name or address', {
      name: member.name,
      known: member.address,
      claimant: alive.node,
      claimed: { host: ipFromBytes(alive.addr), port: alive.port },
    });
  }

  /**
   * Whether a node can have reached an incarnation. Incarnations start at 1, and each refutation adds 1. So they stay
   * far below the limit, one for each second since 1970. Without a limit that rises, one forged message could use up
   * the 32 bits, and the node could never refute again.
   */
  #isPossible(incarnation: number): boolean {
    return incarnation <= this.#options.clock.date() / 1_000;
  }

  #refute(accused: number): void {
    this.self.incarnation = Math.max(this.self.incarnation, accused) + 1;
    this.#options.awareness.apply(1);
    this.announce();
  }

  suspect(suspect: Accusation, part?: Part): void {
    const member = this.#byName.get(suspect.node);
    if (!member || this.#isOld(member, suspect) || this.#isForged(member, suspect)) return;
    const running = this.#suspicions.get(member.name);
    if (running) {
      // Another accusation may have replaced this node's own in the queue, before anybody has heard it.
      const isRepeated = suspect.from === this.self.name && running.lacksConfirmations;
      if (running.confirm(suspect.from) || isRepeated) this.#pass('suspect', suspect, part);
      return;
    }
    if (member.state !== 'alive') return;
    if (member === this.self) {
      this.#refute(suspect.incarnation);
      return;
    }
    this.#pass('suspect', suspect, part);
    member.incarnation = suspect.incarnation;
    this.#change(member, 'suspect');
    this.#suspicions.set(member.name, this.#startSuspicion(member, suspect.from));
    this.#options.events.suspect?.(member);
  }

  /**
   * Whether the member has already refuted an accusation. A peer that still accuses this node has missed that, so it is
   * repeated.
   */
  #isOld(member: Member, { incarnation }: Accusation): boolean {
    if (incarnation >= member.incarnation) return false;
    if (member === this.self && !this.leaving) this.announce();
    return true;
  }

  /** Whether an accusation has an incarnation that its member cannot have announced. */
  #isForged(member: Member, { incarnation }: Accusation): boolean {
    if (incarnation <= member.incarnation) return false;
    if (member === this.self ? this.#isPossible(incarnation) : incarnation <= MAX_ACCUSED) return false;
    this.#options.drops.add('incarnation');
    return true;
  }

  #startSuspicion(member: MutableMember, from: string): Suspicion {
    const { config, clock } = this.#options;
    // This node and the suspect cannot confirm, nor can the dead, such as the former names of daemons.
    const living = this.list.filter(({ state }) => state === 'alive' || state === 'suspect').length;
    const expected = living - 2 < config.confirmations ? 0 : config.confirmations;
    const start = clock.now();
    let wasProlonged = false;
    const suspicion = new Suspicion(clock, from, expected, this.#times(config.silentSuspicion), () => {
      void this.#options.hostAnswers(member.address).then((answers) => {
        if (this.#suspicions.get(member.name) !== suspicion) return;
        const elapsed = clock.now() - start;
        if (answers && hasRestartMark(member.meta) && elapsed < config.restartSuspicion) {
          // The host may die meanwhile, so it is asked again and again.
          const next = elapsed + config.silentSuspicion;
          wasProlonged = true;
          suspicion.prolong({ min: next, max: next });
        } else if (answers && !wasProlonged) {
          wasProlonged = true;
          suspicion.prolong(this.#times(config.suspicion));
        } else this.dead({ incarnation: member.incarnation, node: member.name, from: this.self.name });
      });
    });
    return suspicion;
  }

  #times(base: number): SuspicionTimes {
    const { suspicion, suspicionMaxTimeoutMult } = this.#options.config;
    const nodes = this.list.length;
    // A node that is cut off suspects all others, and nobody confirms that. It must not declare them dead quickly.
    const max = suspicionTimeout(suspicion, nodes) * suspicionMaxTimeoutMult;
    return { min: suspicionTimeout(base, nodes), max };
  }

  dead(dead: Accusation, part?: Part): void {
    const member = this.#byName.get(dead.node);
    if (!member || this.#isOld(member, dead) || this.#isForged(member, dead)) return;
    this.#cancelSuspicion(member.name);
    if (member.state === 'dead' || member.state === 'left') return;
    if (member === this.self && !this.leaving) {
      this.#refute(dead.incarnation);
      this.#options.events.declaredDead?.();
      return;
    }
    this.#pass('dead', dead, part);
    member.incarnation = dead.incarnation;
    this.#change(member, dead.node === dead.from ? 'left' : 'dead');
    this.#options.events.leave?.(member);
  }

  /** Applies a peer's member list. `quiet`: see `alive`. */
  merge(nodes: readonly PushNodeState[], quiet: boolean): void {
    for (const node of nodes) {
      const { name, incarnation } = node;
      const accusation = { incarnation, node: name, from: this.self.name };
      switch (pushedState(node.state)) {
        case 'alive':
          this.alive({ ...node, node: name }, undefined, quiet);
          break;
        case 'left':
          this.dead({ ...accusation, from: name });
          break;
        // The member may only be cut off from that peer. A suspicion gives it time to refute.
        case 'dead':
          if (name === this.self.name && incarnation >= this.self.incarnation) this.#options.events.declaredDead?.();
          this.suspect(accusation);
          break;
        case 'suspect':
          this.suspect(accusation);
          break;
        default:
          this.#options.drops.add('malformed');
      }
    }
  }

  #pass(type: 'suspect' | 'dead', body: Accusation, part: Part | undefined): void {
    this.#options.broadcast(body.node, part ?? toPart({ type, body }));
  }

  #change(member: MutableMember, state: MutableMember['state']): void {
    if (member.state === state) return;
    member.state = state;
    member.stateChange = this.#options.clock.now();
  }

  #cancelSuspicion(name: string): void {
    this.#suspicions.get(name)?.cancel();
    this.#suspicions.delete(name);
  }

  /** Removes members that have been gone for longer than config.gossipToTheDead. */
  forgetGone(): void {
    const before = this.#options.clock.now() - this.#options.config.gossipToTheDead;
    let kept = 0;
    for (const member of this.list) {
      const gone = (member.state === 'dead' || member.state === 'left') && member.stateChange < before;
      if (gone && member !== this.self) this.#forget(member);
      else this.list[kept++] = member;
    }
    this.list.length = kept;
  }

  #forget({ name, address }: Member): void {
    this.#byName.delete(name);
    const place = formatAddress(address);
    if (this.#tenants.get(place) === name) this.#tenants.delete(place);
  }

  /** Whether another living member has this member's address, and so receives what is sent there. */
  isReplaced({ name, address }: Member): boolean {
    const tenant = this.#byName.get(this.#tenants.get(formatAddress(address)) ?? '');
    return tenant !== undefined && tenant.name !== name && isLiving(tenant);
  }

  /** Whether a living member has this address. All nodes of a cluster use the same port. */
  isMemberHost(host: string): boolean {
    const tenant = this.#byName.get(this.#tenants.get(formatAddress({ host, port: this.self.address.port })) ?? '');
    return tenant !== undefined && isLiving(tenant);
  }

  /** Living members without this node, including suspected ones. */
  others(): Member[] {
    return this.list.filter((member) => member !== this.self && isLiving(member));
  }

  /** Members under suspicion. */
  suspects(): Member[] {
    return [...this.#suspicions.keys()].flatMap((name) => this.#byName.get(name) ?? []);
  }

  close(): void {
    this.#candidates.close();
    for (const suspicion of this.#suspicions.values()) suspicion.cancel();
    this.#suspicions.clear();
  }
}

function isWellFormed({ node, addr, port, meta }: Alive): boolean {
  const isNamed = node !== '' && Buffer.byteLength(node) <= MAX_NAME;
  return isNamed && port !== 0 && IP_LENGTHS.includes(addr.length) && meta.length <= MAX_META;
}

/** Alive or only suspected. */
export function isLiving(member: Member): boolean {
  return member.state === 'alive' || member.state === 'suspect';
}

/** The reply address that a message names, or else the packet's source. */
export function replyAddress(sourceAddr: Uint8Array, sourcePort: number, from: Address): Address {
  return sourceAddr.length > 0 && sourcePort > 0 ? { host: ipFromBytes(sourceAddr), port: sourcePort } : from;
}
