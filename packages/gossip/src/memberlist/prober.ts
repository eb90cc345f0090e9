import { type Clock, type Random, randomInteger, sample, shuffle, sleep, type Timer } from '../runtime/index.ts';
import { type Address, type IndirectPing, type Message, type Part, type Ping, toPart } from '../wire/index.ts';
import type { Awareness } from './awareness.ts';
import type { Channel } from './channel.ts';
import type { MemberlistConfig } from './config.ts';
import type { Member } from './member.ts';
import { isLiving, type Membership, replyAddress } from './membership.ts';

/** Members send nacks from this protocol version on (state.go). */
const NACK_PROTOCOL = 4;
/** A helper sends its nack after this share of the probe timeout, so that it arrives in time. */
const NACK_SHARE = 0.8;
/** Pings within one probe timeout when a node is asked by name, so that a single lost packet does not decide. */
const ASKING_TRIES = 3;
/** Pings that may wait for an answer at a time: this node's own and those for others. */
const MAX_PENDING = 1024;
const SEQUENCE_SIZE = 0x1_0000_0000;

interface Pending {
  ack(): void;
  nack(): void;
}

export interface ProberOptions {
  readonly membership: Membership;
  readonly channel: Channel;
  readonly config: MemberlistConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly awareness: Awareness;
  /** Sends messages in one packet, and fills it with broadcasts. */
  send(to: Address, parts: Part[]): void;
  /** A node pinged another name at this address: this node's name from before its restart. */
  askedForOldName(asker: string, address: Address): void;
}

/** SWIM's failure detector: probes one member after the other, directly and through other members. */
export class Prober {
  readonly #options: ProberOptions;
  /** BOUNDED by MAX_PENDING. */
  readonly #pending = new Map<number, Pending>();
  /** The members that are left in this round, in random order. */
  #round: Member[] = [];
  #isSuspectsTurn = false;
  #sequence: number;
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: ProberOptions) {
    this.#options = options;
    this.#sequence = randomInteger(options.random, SEQUENCE_SIZE);
  }

  start(): void {
    const { config, random } = this.#options;
    this.#schedule(random.next() * config.probeInterval);
  }

  #schedule(delay: number): void {
    const { clock } = this.#options;
    if (!this.#closed) this.#timer = clock.setTimeout(() => this.#tick(), clock.shorten?.(delay) ?? delay);
  }

  #tick(): void {
    const member = this.#next();
    if (member) this.#probe(member);
    else this.#schedule(this.#options.config.probeInterval);
  }

  #next(): Member | undefined {
    const { membership, random } = this.#options;
    // Every other probe goes to a suspect. It learns of the suspicion that way, and can refute it in time.
    this.#isSuspectsTurn = !this.#isSuspectsTurn;
    const suspects = this.#isSuspectsTurn ? membership.suspects() : [];
    if (suspects.length > 0) return suspects[randomInteger(random, suspects.length)];
    for (let refilled = false; ;) {
      const member = this.#round.pop();
      if (member && member !== membership.self && isLiving(member)) return member;
      if (member) continue;
      if (refilled) return undefined;
      membership.forgetGone();
      this.#round = [...membership.list];
      shuffle(random, this.#round);
      refilled = true;
    }
  }

  /** Probes a member. The next probe starts one interval later, or when this one has failed. */
  #probe(target: Member): void {
    const { clock, config, awareness, membership } = this.#options;
    const start = clock.now();
    const interval = awareness.scale(config.probeInterval);
    const seqNo = this.#nextSequence();
    const timeout = config.probeTimeout * awareness.pace(config.slowestPace);
    let expectedNacks = 0;
    let nacks = 0;
    const finish = (acked: boolean): void => {
      if (!this.#pending.delete(seqNo)) return;
      clock.clearTimeout(this.#timer ?? {});
      // If the answer is late, or only others got it, this node or its network is slow.
      if (acked) awareness.apply(clock.now() - start > timeout ? 1 : -1);
      else {
        awareness.apply(expectedNacks > 0 ? Math.max(0, expectedNacks - nacks) : 1);
        const { incarnation, name } = target;
        membership.suspect({ incarnation, node: name, from: membership.self.name });
      }
      const pause = config.probeInterval * awareness.pace(config.slowestPace);
      this.#schedule(Math.max(0, start + pause - clock.now()));
    };
    this.#pending.set(seqNo, {
      ack: () => finish(true),
      nack: () => {
        nacks++;
      },
    });
    this.#options.send(target.address, this.#pingParts(seqNo, target));
    this.#timer = clock.setTimeout(() => {
      expectedNacks = this.#askOthers(seqNo, target);
      if (config.streamPing) this.#pingByStream(seqNo, target, start + interval - clock.now());
      this.#timer = clock.setTimeout(() => finish(false), start + interval - clock.now());
    }, timeout);
  }

  /** The ping, and the suspicion if there is one, so that the target can refute at once. */
  #pingParts(seqNo: number, target: Member): Part[] {
    const ping = toPart({ type: 'ping', body: this.#ping(seqNo, target.name) });
    return target.state === 'suspect' ? [ping, this.#accusation(target)] : [ping];
  }

  #accusation({ incarnation, name }: Member): Part {
    return toPart({ type: 'suspect', body: { incarnation, node: name, from: this.#options.membership.self.name } });
  }

  #ping(seqNo: number, node: string): Ping {
    const { self } = this.#options.membership;
    return { seqNo, node, sourceAddr: self.addr, sourcePort: self.address.port, sourceNode: self.name };
  }

  /** Asks others to ping the target. Returns how many of them send a nack if it does not answer. */
  #askOthers(seqNo: number, target: Member): number {
    const { membership, config, random } = this.#options;
    const helpers = sample(random, membership.list, config.indirectChecks, (member) => {
      return member.state === 'alive' && member !== membership.self && member !== target;
    });
    let expectedNacks = 0;
    for (const helper of helpers) {
      const nack = (helper.vsn[1] ?? 0) >= NACK_PROTOCOL;
      if (nack) expectedNacks++;
      const targetAddress = {
        target: membership.get(target.name)?.addr ?? new Uint8Array(0),
        port: target.address.port,
      };
      const body = { ...this.#ping(seqNo, target.name), ...targetAddress, nack };
      this.#options.send(helper.address, [toPart({ type: 'indirectPing', body })]);
    }
    return expectedNacks;
  }

  #pingByStream(seqNo: number, target: Member, timeout: number): void {
    this.#options.channel.ping(target.address, this.#ping(seqNo, target.name), timeout).then(
      (answer) => {
        if (answer.seqNo === seqNo) this.#pending.get(seqNo)?.ack();
      },
      // The probe's own timeout handles this.
      () => {},
    );
  }

  /**
   * Whether the node with this name answers at an address in time, by default within the probe timeout. Ignores its known
   * state; never rejects.
   */
  async ask(name: string, address: Address, timeout = this.#options.config.probeTimeout): Promise<boolean> {
    const { clock, config, channel } = this.#options;
    if (this.#pending.size >= MAX_PENDING) return false;
    const seqNo = this.#nextSequence();
    const answered = new AbortController();
    this.#pending.set(seqNo, { ack: () => answered.abort(), nack: () => {} });
    const interval = config.probeTimeout / ASKING_TRIES;
    const tries = Math.round(timeout / interval);
    for (let tried = 0; tried < tries && !answered.signal.aborted && !this.#closed; tried++) {
      channel.send(address, [toPart({ type: 'ping', body: this.#ping(seqNo, name) })]);
      await sleep(clock, interval, answered.signal);
    }
    this.#pending.delete(seqNo);
    return answered.signal.aborted;
  }

  #nextSequence(): number {
    this.#sequence = (this.#sequence + 1) % SEQUENCE_SIZE;
    return this.#sequence;
  }

  /** Handles a message of the failure detector. */
  handle(from: Address, message: Message): void {
    switch (message.type) {
      case 'ping':
        this.#answerPing(from, message.body);
        return;
      case 'indirectPing':
        this.#pingForOther(from, message.body);
        return;
      case 'ackResp':
        this.#pending.get(message.body.seqNo)?.ack();
        return;
      case 'nackResp':
        this.#pending.get(message.body.seqNo)?.nack();
        return;
    }
  }

  #answerPing(from: Address, ping: Ping): void {
    const asker = replyAddress(ping.sourceAddr, ping.sourcePort, from);
    if (ping.node !== '' && ping.node !== this.#options.membership.self.name) {
      this.#options.askedForOldName(ping.sourceNode, asker);
      return;
    }
    const ack = toPart({ type: 'ackResp', body: { seqNo: ping.seqNo, payload: new Uint8Array(0) } });
    this.#options.send(asker, [ack]);
  }

  #pingForOther(from: Address, request: IndirectPing): void {
    const { clock, config, membership } = this.#options;
    if (this.#pending.size >= MAX_PENDING) return;
    const origin = replyAddress(request.sourceAddr, request.sourcePort, from);
    const seqNo = this.#nextSequence();
    const timer = clock.setTimeout(() => {
      this.#pending.delete(seqNo);
      if (!request.nack || this.#closed) return;
      const parts = [toPart({ type: 'nackResp', body: { seqNo: request.seqNo } })];
      // The asker has missed every broadcast of this death. Nobody probes the dead, so nobody else confirms its suspicion.
      const member = membership.get(request.node);
      if (member && !isLiving(member)) parts.push(this.#accusation(member));
      this.#options.send(origin, parts);
    }, config.probeTimeout * NACK_SHARE);
    this.#pending.set(seqNo, {
      ack: () => {
        this.#pending.delete(seqNo);
        clock.clearTimeout(timer);
        const body = { seqNo: request.seqNo, payload: new Uint8Array(0) };
        this.#options.send(origin, [toPart({ type: 'ackResp', body })]);
      },
      nack: () => {},
    });
    const target = replyAddress(request.target, request.port, from);
    this.#options.send(target, [toPart({ type: 'ping', body: this.#ping(seqNo, request.node) })]);
  }

  close(): void {
    this.#closed = true;
    if (this.#timer) this.#options.clock.clearTimeout(this.#timer);
    this.#pending.clear();
  }
}
