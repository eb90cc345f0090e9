/** Raft as etcd runs it: with pre-vote, a check of the quorum, learners, and changes of membership that count once applied. */
import type { Dice } from '../platform/scheduler.ts';

export interface Member {
  readonly id: bigint;
  readonly name: string;
  readonly isLearner: boolean;
}

export interface Entry<Change> {
  readonly term: number;
  readonly change: Change | undefined;
}

/** Always synced. */
export interface Stored<Change> {
  readonly id: bigint;
  term: number;
  vote: bigint;
  commit: number;
  readonly log: Entry<Change>[];
}

type Ballot = 'pre-vote' | 'vote' | 'transfer';

type Body<Change> =
  | { kind: 'append'; after: number; afterTerm: number; entries: Entry<Change>[]; commit: number }
  | { kind: 'appended'; index: number; isAccepted: boolean }
  | { kind: 'ask'; ballot: Ballot; last: number; lastTerm: number }
  | { kind: 'voted'; ballot: Ballot; isGranted: boolean }
  | { kind: 'propose'; change: Change }
  | { kind: 'campaign' };

export type Message<Change> = Body<Change> & { readonly from: bigint; readonly term: number };

export interface RaftOptions<Change> {
  readonly stored: Stored<Change>;
  readonly electionTicks: number;
  readonly dice: Dice;
  readonly members: () => readonly Member[];
  readonly isOfMembership: (change: Change) => boolean;
  readonly send: (to: bigint, message: Message<Change>) => void;
  readonly apply: (change: Change) => void;
  readonly leaderChanged: () => void;
}

export class Raft<Change> {
  leader = 0n;
  applied = 0;
  readonly #options: RaftOptions<Change>;
  readonly #stored: Stored<Change>;
  #role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' = 'follower';
  #ticks: number;
  #timeout = 0;
  #votes = new Map<bigint, boolean>();
  readonly #followers = new Map<bigint, { next: number; match: number; isActive: boolean }>();
  #successor: bigint | undefined;

  constructor(options: RaftOptions<Change>) {
    this.#options = options;
    this.#stored = options.stored;
    this.#become('follower', 0n);
    // etcd shortens the first timeout.
    this.#ticks = options.electionTicks - 2;
  }

  get leads(): boolean {
    return this.#role === 'leader';
  }

  matchOf(id: bigint): number {
    return this.#follower(id).match;
  }

  tick(): void {
    this.#ticks++;
    if (!this.leads) {
      if (this.#ticks >= this.#timeout) this.#campaign('pre-vote');
      return;
    }
    if (this.#ticks >= this.#options.electionTicks) {
      const hasQuorum = this.#isMajority((id) => id === this.#stored.id || this.#follower(id).isActive);
      if (!hasQuorum) {
        this.#become('follower', 0n);
        return;
      }
      for (const follower of this.#followers.values()) follower.isActive = false;
      [this.#ticks, this.#successor] = [0, undefined];
    }
    this.#replicate();
  }

  /** The proposal may be lost. */
  propose(change: Change): void {
    if (!this.leads) {
      this.#send(this.leader, { kind: 'propose', change });
      return;
    }
    const { isOfMembership } = this.#options;
    const isPending = (entry: Entry<Change>): boolean => entry.change === undefined || isOfMembership(entry.change);
    if (this.#successor !== undefined) return;
    if (!(isOfMembership(change) && this.#stored.log.slice(this.applied).some(isPending))) this.#append(change);
  }

  transfer(to: bigint): void {
    [this.#ticks, this.#successor] = [0, to];
    this.#replicate();
  }

  /** @param term 0 stands for any. */
  campaignNow(term: number): void {
    if (this.#role === 'follower' && (term === 0 || term === this.#stored.term)) this.#campaign('transfer');
  }

  receive(message: Message<Change>): void {
    if (message.kind === 'propose' && this.leads) this.propose(message.change);
    if (message.kind === 'propose' || !this.#takeTerm(message)) return;
    if (message.kind === 'append') this.#follow(message);
    else if (message.kind === 'ask') this.#vote(message);
    else if (message.kind === 'campaign') this.campaignNow(message.term);
    else if (message.kind === 'appended' && this.leads) this.#appended(message);
    else if (message.kind === 'voted' && this.#role === (message.ballot === 'pre-vote' ? 'pre-candidate' : 'candidate'))
      this.#count(message.from, message.isGranted, message.ballot);
  }

  applyCommitted(): void {
    while (this.applied < this.#stored.commit) {
      const change = this.#stored.log[this.applied++]?.change;
      if (change !== undefined) this.#options.apply(change);
    }
  }

  /** @returns whether the message counts. */
  #takeTerm(message: Message<Change>): boolean {
    const stored = this.#stored;
    const isPreVote = 'ballot' in message && message.ballot === 'pre-vote';
    if (message.term < stored.term) {
      if (message.kind === 'append') this.#send(message.from, { kind: 'appended', index: 0, isAccepted: false });
      if (message.kind === 'ask' && isPreVote)
        this.#send(message.from, { kind: 'voted', ballot: 'pre-vote', isGranted: false });
      return false;
    }
    if (message.term === stored.term) return true;
    const hasLease = this.leader !== 0n && this.#ticks < this.#options.electionTicks;
    if (message.kind === 'ask' && message.ballot !== 'transfer' && hasLease) return false;
    if (isPreVote && (message.kind === 'ask' || (message.kind === 'voted' && message.isGranted))) return true;
    [stored.term, stored.vote] = [message.term, 0n];
    this.#become('follower', message.kind === 'append' ? message.from : 0n);
    return true;
  }

  #follow({ from, after, afterTerm, entries, commit }: Extract<Message<Change>, { kind: 'append' }>): void {
    const stored = this.#stored;
    if (this.leader !== from) this.#become('follower', from);
    this.#ticks = 0;
    if (after > stored.log.length || this.#termAt(after) !== afterTerm) {
      this.#send(from, { kind: 'appended', index: stored.commit, isAccepted: false });
      return;
    }
    for (const [offset, entry] of entries.entries())
      if (stored.log[after + offset]?.term !== entry.term) stored.log.splice(after + offset, Infinity, entry);
    stored.commit = Math.max(stored.commit, Math.min(commit, after + entries.length));
    this.#send(from, { kind: 'appended', index: after + entries.length, isAccepted: true });
    this.applyCommitted();
  }

  #appended({ from, index, isAccepted }: Extract<Message<Change>, { kind: 'appended' }>): void {
    const follower = this.#follower(from);
    follower.isActive = true;
    if (!isAccepted) {
      follower.next = Math.max(index, follower.match);
      this.#sendEntries(from);
      return;
    }
    follower.match = Math.max(follower.match, index);
    if (from === this.#successor && follower.match === this.#stored.log.length) this.#send(from, { kind: 'campaign' });
    this.#commit();
  }

  #vote({ from, term, ballot, last, lastTerm }: Extract<Message<Change>, { kind: 'ask' }>): void {
    const stored = this.#stored;
    const ownTerm = this.#termAt(stored.log.length);
    const isFree = stored.vote === from || (stored.vote === 0n && this.leader === 0n) || term > stored.term;
    const isGranted = isFree && (lastTerm > ownTerm || (lastTerm === ownTerm && last >= stored.log.length));
    if (isGranted && ballot !== 'pre-vote') [stored.vote, this.#ticks] = [from, 0];
    this.#send(from, { kind: 'voted', ballot, isGranted }, isGranted ? term : stored.term);
  }

  #campaign(ballot: Ballot): void {
    const stored = this.#stored;
    if (!this.#voters().includes(stored.id)) return;
    if (ballot !== 'pre-vote') [stored.term, stored.vote] = [stored.term + 1, stored.id];
    this.#become(ballot === 'pre-vote' ? 'pre-candidate' : 'candidate', 0n);
    const [last, term] = [stored.log.length, stored.term + Number(ballot === 'pre-vote')];
    for (const id of this.#voters()) this.#send(id, { kind: 'ask', ballot, last, lastTerm: this.#termAt(last) }, term);
    this.#count(stored.id, true, ballot);
  }

  #count(from: bigint, isGranted: boolean, ballot: Ballot): void {
    this.#votes.set(from, isGranted);
    if (!this.#isMajority((id) => this.#votes.get(id) !== false)) {
      this.#become('follower', 0n);
      return;
    }
    if (!this.#isMajority((id) => this.#votes.get(id) === true)) return;
    if (ballot === 'pre-vote') {
      this.#campaign('vote');
      return;
    }
    this.#become('leader', this.#stored.id);
    this.#append(undefined);
  }

  #become(role: 'follower' | 'pre-candidate' | 'candidate' | 'leader', leader: bigint): void {
    const { dice, electionTicks, leaderChanged } = this.#options;
    const hasChanged = leader !== this.leader;
    [this.#role, this.leader, this.#ticks, this.#successor] = [role, leader, 0, undefined];
    this.#timeout = dice.between(electionTicks, 2 * electionTicks - 1);
    this.#votes = new Map();
    this.#followers.clear();
    if (hasChanged) leaderChanged();
  }

  #append(change: Change | undefined): void {
    for (const { id } of this.#options.members()) this.#follower(id);
    this.#stored.log.push({ term: this.#stored.term, change });
    this.#replicate();
    this.#commit();
  }

  #commit(): void {
    const stored = this.#stored;
    const hasEntry = (index: number) => (id: bigint) => id === stored.id || this.#follower(id).match >= index;
    let index = stored.log.length;
    while (index > stored.commit && !this.#isMajority(hasEntry(index))) index--;
    if (index === stored.commit || this.#termAt(index) !== stored.term) return;
    stored.commit = index;
    this.#replicate();
    this.applyCommitted();
    // The majority is smaller after a removal.
    if (this.leads) this.#commit();
  }

  #replicate(): void {
    for (const { id } of this.#options.members()) if (id !== this.#stored.id) this.#sendEntries(id);
  }

  #sendEntries(to: bigint): void {
    const [follower, { log, commit }] = [this.#follower(to), this.#stored];
    const after = follower.next;
    follower.next = log.length;
    this.#send(to, { kind: 'append', after, afterTerm: this.#termAt(after), entries: log.slice(after), commit });
  }

  #follower(id: bigint): { next: number; match: number; isActive: boolean } {
    const follower = this.#followers.get(id) ?? { next: this.#stored.log.length, match: 0, isActive: true };
    this.#followers.set(id, follower);
    return follower;
  }

  #voters(): bigint[] {
    return this.#options.members().flatMap(({ id, isLearner }) => (isLearner ? [] : id));
  }

  #isMajority(agrees: (id: bigint) => boolean): boolean {
    const voters = this.#voters();
    return voters.filter(agrees).length * 2 > voters.length;
  }

  #termAt(index: number): number {
    return this.#stored.log[index - 1]?.term ?? 0;
  }

  #send(to: bigint, body: Body<Change>, term = this.#stored.term): void {
    if (to !== 0n && to !== this.#stored.id) this.#options.send(to, { ...body, from: this.#stored.id, term });
  }
}
