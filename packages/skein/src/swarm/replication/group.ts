import { statOf } from '../../base/host/processes.ts';
import {
  errorText,
  everyTick,
  SerialQueue,
  SkeinError,
  shortestTickMs,
  systemClock,
  unlessAborted,
  Wakeup,
} from '../../base/index.ts';
import type { Sealer } from '../keys/index.ts';
import { NotLeader } from '../store/index.ts';
import { Election } from './election.ts';
import { noLeader, slowLeader } from './errors.ts';
import { EtcdClient, type EtcdMember } from './etcd-client.ts';
import { clientSocket, type EtcdBeginning } from './etcd-process.ts';
import { findEtcd } from './etcd-program.ts';
import type { LeaderJournal } from './leader-journal.ts';
import type { LeaderServices } from './leader-services.ts';
import { Leadership } from './leadership.ts';
import { Members } from './members.ts';
import { OwnMember, type OwnMemberOptions } from './own-member.ts';
import type { LeaderAnswer, MembershipAnswer, Question } from './peers.ts';
import { leaderTimeoutMs, suspiciousSilenceMs } from './timing.ts';
import type { CurrentOptions, EtcdCondition, ReplicationMember, ReplicationState } from './types.ts';
import { alarmsOf, Upkeep } from './upkeep.ts';

/**
 * How often a manager asks for its etcd's status: while nothing is written, while something is, and while the leader may change.
 * etcd itself announces a new leader. In milliseconds.
 */
const restingPollMs = 5_000;
const steadyPollMs = 1_000;
const pollMs = 50;
/** How often a waiting request checks its limits. */
const watchMs = 250;
/** How often it asks who is a member. */
const refreshMs = 10_000;
/**
 * The time that a manager gets to take over the leadership. After that, another one may try. The longer the swarm has been without
 * a leader, the longer it is: overloaded hosts need more time, and all of them giving up early would never end.
 */
const claimTimeoutMs = { shortest: 10_000, longest: 60_000 } as const;
/** Longest time for the last changes before the leadership is passed on. */
const drainTimeoutMs = 5_000;
/** Between followers, etcd sends something only this often. */
const followerPauseMs = 1_700;
/** Time without a leader after which optional reads no longer wait for one. */
const optionalMs = 3_000;
/** How long `condition` waits for etcd, and the silence after which etcd counts as hanging. */
const conditionMs = 1_000;
const hangingMs = 15_000;

export interface GroupOptions extends OwnMemberOptions {
  readonly sealer: Sealer;
  readonly incarnation: number;
  readonly services: LeaderServices;
  readonly onChange: () => void;
}

/** One of several managers: its etcd, its replica, and the leadership while it has it. */
export class Group implements AsyncDisposable {
  readonly client: EtcdClient;
  readonly leadership: Leadership;
  readonly membership: Members;
  readonly own: OwnMember;
  readonly #options: GroupOptions;
  readonly #election: Election;
  readonly #upkeep: Upkeep;
  readonly #ended = new AbortController();
  /** Everything that changes who leads waits for its turn. */
  readonly #queue = new SerialQueue("the managers' leadership");
  /** Signs that the leader may have changed. */
  readonly #signs = new Wakeup();
  #hasNews = false;
  #loop: Promise<void> | undefined;
  #raftLeader = 0n;
  /** Whether everything that only the leader runs has started. */
  #leads = false;
  #refreshed = -Infinity;
  /** When this manager last knew a leader. */
  #led = performance.now();
  #told = '';
  /** Since when etcd has not answered. */
  #silentSince: number | undefined;

  readonly #noteNews = (): void => {
    this.#hasNews = true;
    this.#signs.notify();
  };

  constructor(options: GroupOptions, beginning: EtcdBeginning) {
    this.#options = options;
    this.own = new OwnMember({ ...options, onNewLeader: this.#noteNews }, beginning);
    this.client = new EtcdClient(options.sockets.socket(clientSocket));
    const common = { ...options, client: this.client, keyValues: this.client, clock: systemClock };
    this.leadership = new Leadership({
      ...common,
      onHead: (head) => this.own.follow(head),
    });
    this.membership = new Members({
      ...common,
      journal: () => this.leadership.journal,
      meet: (managers) => this.own.meet(managers),
    });
    this.#election = new Election({ ...options, members: () => this.membership.list });
    this.#upkeep = new Upkeep({ ...common, others: () => this.own.others });
  }

  get state(): ReplicationState {
    if (this.#leads && !this.leadership.journal?.ended.aborted) return 'leading';
    return this.leaderId === undefined ? 'leaderless' : 'following';
  }

  get leaderId(): string | undefined {
    if (this.#leads) return this.#options.nodeId;
    if (this.#election.isLeaderLost) return undefined;
    const nodeId = this.membership.list.find(({ id }) => id === this.#raftLeader)?.nodeId;
    return nodeId !== this.#options.nodeId && nodeId === this.own.head?.leader ? nodeId : undefined;
  }

  /** Whether this manager leads, and there is no other one. */
  get isAlone(): boolean {
    return this.#leads && this.membership.list.length === 1;
  }

  members(): readonly ReplicationMember[] {
    const { nodeId: own, peers, electionMs } = this.#options;
    const silence = electionMs + (this.#leads ? 0 : followerPauseMs);
    const leader = this.leaderId;
    const { list } = this.membership;
    // Until its etcd has answered, this manager knows the others from the leader, or from its last run.
    const managers = list.length > 0 ? list.map(({ nodeId }) => nodeId) : this.own.managers;
    return managers.map((nodeId) => ({
      nodeId,
      reachable: nodeId === own || peers.heard(nodeId, silence),
      leader: nodeId === leader,
    }));
  }

  /** Like `Replication.etcdCondition`. */
  async condition(): Promise<EtcdCondition> {
    const status = await this.client.status(this.#ended.signal, conditionMs).catch(() => undefined);
    const { pid, failure } = this.own.etcd;
    const program = findEtcd();
    if (status) {
      const { failure: storeFailure } = this.leadership.replica;
      return {
        state: 'running',
        hasLeader: status.leader !== 0n,
        size: Number(status.dbSize),
        used: Number(status.dbSizeInUse),
        quota: this.#options.quotaBytes,
        alarms: alarmsOf(status),
        ...(storeFailure !== undefined && { storeError: errorText(storeFailure) }),
      };
    }
    if (pid === undefined && program === undefined) return { state: 'missing' };
    if (failure !== undefined) return { state: 'failing', program: program ?? '', reason: failure };
    if (pid === undefined) return { state: 'unknown' };
    const processState = statOf(pid).state;
    if (this.own.isStarting && processState !== 'T') return { state: 'starting' };
    const silentMs = performance.now() - (this.#silentSince ?? Infinity);
    return silentMs > hangingMs ? { state: 'hanging', pid, processState } : { state: 'unknown' };
  }

  /** Like `Replication.current`. */
  async current(signal: AbortSignal, { isOptional = false }: CurrentOptions = {}): Promise<void> {
    const late = new AbortController();
    const deadline = performance.now() + leaderTimeoutMs;
    const timer = setInterval(() => {
      const isLeaderless = this.state === 'leaderless';
      const isPointless = isOptional && isLeaderless && performance.now() - this.#led > optionalMs;
      if (isPointless || performance.now() > deadline) late.abort(isLeaderless ? noLeader() : slowLeader());
    }, watchMs);
    try {
      await this.leadership.current(AbortSignal.any([signal, late.signal, this.#ended.signal]));
    } finally {
      clearInterval(timer);
    }
  }

  /** Continues to lead with a journal that writes to this group's etcd already. */
  lead(journal: LeaderJournal): void {
    this.leadership.adopt(journal);
    this.#leads = true;
    this.#loop = this.#run();
  }

  /** Follows the leader, until this manager is elected. */
  follow(): void {
    this.leadership.follow();
    this.#loop = this.#run();
  }

  /** Lets the last changes settle, ends what only the leader runs, and makes another manager the leader. */
  transfer(): Promise<void> {
    return this.#queue.run(async () => {
      const { journal } = this.leadership;
      const target = this.#successor();
      if (!journal || target === undefined)
        throw new SkeinError('FailedPrecondition', 'no other manager could lead the swarm');
      // Commits that are not safe by then fail, and their clients are told.
      await unlessAborted(journal.drain(), AbortSignal.timeout(drainTimeoutMs)).catch(() => undefined);
      await this.#stepDown();
      await this.client.moveLeader(target.id, this.#ended.signal);
      // Without this, the target may notice half a second later.
      const soon = AbortSignal.timeout(steadyPollMs);
      await this.#options.peers.ask(target.nodeId, { kind: 'elected' }, soon).catch(() => undefined);
    });
  }

  /** Ends this group, which has no other manager. The store goes on with its own file, and so does what the leader runs. */
  async retire(): Promise<void> {
    const { store, nodeId } = this.#options;
    await this.#queue.run(async () => {
      const { journal } = this.leadership;
      if (!journal) throw new NotLeader();
      await journal.pause();
      try {
        store.sync();
        this.own.save('alone', [nodeId]);
      } catch (error) {
        journal.resume();
        throw error;
      }
      this.#end();
      journal.release();
      this.leadership.adopt(undefined);
    });
    await this[Symbol.asyncDispose]();
  }

  /** Answers another manager. */
  async answer(nodeId: string, question: Question): Promise<unknown> {
    const signal = this.#ended.signal;
    if (question.kind === 'ready') return await this.membership.welcome(nodeId, BigInt(question.revision), signal);
    if (question.kind === 'rejoin') return await this.membership.replace(nodeId, signal);
    if (question.kind === 'leader') return { hasLeader: await this.#hasLeader() } satisfies LeaderAnswer;
    if (question.kind === 'defragment') return await this.#upkeep.defragment();
    if (question.kind === 'elected') {
      this.#noteNews();
      return null;
    }
    // After this read, the list of members is current too.
    await this.client.readHead(signal);
    const managers = (await this.membership.refresh(signal)).map((member) => member.nodeId);
    return { managers, knowsTables: true } satisfies MembershipAnswer;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#leads && this.#successor() !== undefined)
      await this.transfer().catch((error: unknown) =>
        this.#options.logger.warn({ error: errorText(error) }, 'could not pass the leadership on'),
      );
    this.#end();
    await this.#loop;
    // The former leader may have asked this manager to lead just before.
    await this.#queue.settled();
    await this.#election[Symbol.asyncDispose]();
    await this.#upkeep[Symbol.asyncDispose]();
    await this.leadership[Symbol.asyncDispose]();
    this.client[Symbol.dispose]();
    await this.own[Symbol.asyncDispose]();
  }

  #end(): void {
    this.#ended.abort(new SkeinError('Unavailable', 'this manager is stopping'));
  }

  async #hasLeader(): Promise<boolean> {
    if (this.own.isStarting) return false;
    const status = await this.client.status(this.#ended.signal);
    this.#election.observe(status);
    return !this.#election.isLeaderLost;
  }

  async #run(): Promise<void> {
    const { signal } = this.#ended;
    const { peers, store } = this.#options;
    const wake = () => this.#signs.notify();
    peers.onDisconnected = wake;
    // A silent peer causes no event, so a timer looks for it.
    using _ticks = everyTick(shortestTickMs, wake);
    for (let asked = { at: -Infinity, revision: store.revision }; !signal.aborted;) {
      const pauseMs = store.revision === asked.revision ? restingPollMs : steadyPollMs;
      if (this.#hasNews || this.#isUncertain() || performance.now() + pollMs - asked.at >= pauseMs) {
        this.#hasNews = false;
        asked = { at: performance.now(), revision: store.revision };
        await this.#check();
      }
      if (this.leaderId !== undefined) this.#led = performance.now();
      this.#tellChanges();
      this.leadership.journal?.ended.addEventListener('abort', wake);
      const soon = this.#isUncertain() ? setTimeout(wake, pollMs) : undefined;
      await this.#signs.next(signal);
      clearTimeout(soon);
    }
  }

  async #check(): Promise<void> {
    await this.#queue
      .run(() => this.#step())
      .catch((error: unknown) => {
        if (this.#ended.signal.aborted) return;
        this.#options.logger.warn({ error: errorText(error) }, 'could not find out who leads the swarm');
      });
  }

  /** Whether the leader may have changed. Asking etcd each time would cost an idle manager half a percent of a CPU. */
  #isUncertain(): boolean {
    const { journal } = this.leadership;
    const { peers, nodeId } = this.#options;
    const leader = this.leaderId;
    // A leader that hears nobody is replaced, although the others hear it.
    if (leader === undefined || journal?.ended.aborted || this.leadership.hasSlowReads) return true;
    if (leader !== nodeId) return !peers.heard(leader, suspiciousSilenceMs);
    const others = this.membership.list.filter((member) => member.nodeId !== nodeId && !member.isLearner);
    const silent = others.filter((member) => !peers.heard(member.nodeId, suspiciousSilenceMs));
    return silent.length > others.length / 2;
  }

  /** Compares what this manager does with what its etcd says. */
  async #step(): Promise<void> {
    const { signal } = this.#ended;
    const ask = () => this.client.status(signal, this.#options.electionMs / 2).catch(() => undefined);
    // One answer that comes late must not end a leadership.
    const status = (await ask()) ?? (await ask());
    if (signal.aborted) return;
    this.#raftLeader = status?.leader ?? 0n;
    this.#election.observe(status);
    this.#silentSince = status ? undefined : (this.#silentSince ?? performance.now());
    if (status) this.#upkeep.observe(status);
    // Without a vote, etcd calls no election, so it would name a vanished leader forever.
    const { peers, electionMs } = this.#options;
    const isForsaken = status?.isLearner && !this.own.others.some((nodeId) => peers.heard(nodeId, electionMs));
    this.own.noteLeader(this.#raftLeader !== 0n && !isForsaken);
    const { journal } = this.leadership;
    const elected = this.#raftLeader !== 0n && this.#raftLeader === status?.header?.memberId;
    if (journal && (!elected || journal.ended.aborted)) await this.#stepDown();
    else if (!journal && elected) await this.#claim();
    const head = this.leadership.journal?.head;
    if (head) this.own.follow(head);
    // A new manager cannot read the members before it votes.
    if (!status || this.#raftLeader === 0n || status.isLearner) return;
    this.own.noteVote();
    const known = this.own.managers.length === this.membership.list.length;
    if (known && performance.now() - this.#refreshed < refreshMs) return;
    await this.membership.refresh(signal);
    this.#refreshed = performance.now();
    if (this.#leads) await this.membership.removeLate(signal);
  }

  async #claim(): Promise<void> {
    const { logger } = this.#options;
    const leaderlessMs = Math.round(performance.now() - this.#led);
    const timeoutMs = Math.min(Math.max(leaderlessMs, claimTimeoutMs.shortest), claimTimeoutMs.longest);
    const stop = AbortSignal.any([this.#ended.signal, AbortSignal.timeout(timeoutMs)]);
    try {
      const managers = (await this.membership.refresh(stop, timeoutMs)).map(({ nodeId }) => nodeId);
      await this.leadership.claim(managers, stop);
      this.#leads = true;
    } catch (error) {
      if (this.#ended.signal.aborted) return;
      logger.warn({ error: errorText(error) }, 'this manager was elected, but could not start to lead');
      await this.#stepDown();
      const target = this.#successor();
      if (target !== undefined) await this.client.moveLeader(target.id, this.#ended.signal).catch(() => undefined);
    }
  }

  async #stepDown(): Promise<void> {
    if (this.#leads) this.#options.logger.info('this manager no longer leads the swarm');
    this.#leads = false;
    this.#tellChanges();
    await this.leadership.stepDown();
  }

  /** @returns the member that should lead next: the voter that was heard last. */
  #successor(): EtcdMember | undefined {
    const { nodeId: own, peers, electionMs } = this.#options;
    return this.membership.list
      .filter(({ nodeId, isLearner }) => nodeId !== own && !isLearner && peers.heard(nodeId, electionMs))
      .sort((a, b) => peers.silence(a.nodeId) - peers.silence(b.nodeId))[0];
  }

  #tellChanges(): void {
    const now = JSON.stringify([this.state, this.leaderId, this.members()]);
    if (now === this.#told) return;
    this.#told = now;
    this.#options.onChange();
  }
}
