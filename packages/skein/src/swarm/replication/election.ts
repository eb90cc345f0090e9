import { Backoff, delay, errorText, type Logger, systemClock } from '../../base/index.ts';
import { campaign } from './campaign.ts';
import { type EtcdMember, peerSocket } from './etcd-client.ts';
import type { StatusResponse } from './gen/rpc_pb.js';
import type { LeaderAnswer, Peers } from './peers.ts';
import type { SocketDirectory } from './sockets.ts';
import { suspiciousSilenceMs } from './timing.ts';

/** Pause between questions to a silent leader, and how long its answer counts. In milliseconds. */
const probeMs = 250;
const goneMs = 2_000;
/** Time for another manager to say whether it has a leader, and for etcd to take a message. */
const answerMs = 2_000;
/** Pauses before the others are asked again. */
const askPace = { firstMs: 50, longestMs: 1_000 };
/** Candidates take turns, because one that lacks the last write cannot win. */
const turnMs = 400;
/** Time for an election that is under way. It doubles with each attempt, so that slow hosts can finish one. */
const electingMs = 1_000;

export interface ElectionOptions {
  readonly nodeId: string;
  readonly electionMs: number;
  readonly peers: Peers;
  readonly sockets: SocketDirectory;
  readonly logger: Logger;
  readonly members: () => readonly EtcdMember[];
}

/**
 * Calls an election when a majority has lost the leader: it has been silent for the election timeout, or it is certainly gone.
 * etcd alone waits for up to twice the timeout, even for a dead leader. Its own elections remain as the fallback.
 */
export class Election implements AsyncDisposable {
  readonly #options: ElectionOptions;
  readonly #ended = new AbortController();
  #status: StatusResponse | undefined;
  /** The last leader that etcd named. */
  #leader: string | undefined;
  #gone: { readonly term: bigint; readonly until: number } | undefined;
  #probing: Promise<void> | undefined;
  #electing: Promise<void> | undefined;

  constructor(options: ElectionOptions) {
    this.#options = options;
  }

  /** Whether etcd has no leader, or follows one that is lost. */
  get isLeaderLost(): boolean {
    const { nodeId, peers, electionMs } = this.#options;
    if (!this.#status?.leader) return true;
    if (this.#leader === undefined || this.#leader === nodeId) return false;
    return this.#isGone || peers.silence(this.#leader) >= electionMs;
  }

  /** Takes note of what etcd says, and acts on it in the background. @param status undefined if etcd does not answer. */
  observe(status: StatusResponse | undefined): void {
    const { nodeId, peers, members } = this.#options;
    this.#status = status;
    if (!status || status.isLearner || this.#ended.signal.aborted) return;
    if (status.leader !== 0n) this.#leader = members().find(({ id }) => id === status.leader)?.nodeId;
    const leader = status.leader === 0n || this.#leader === nodeId ? undefined : this.#leader;
    if (leader !== undefined && (this.#isGone || !peers.heard(leader, suspiciousSilenceMs)))
      this.#probing ??= this.#probe(leader, status.raftTerm).finally(() => {
        this.#probing = undefined;
      });
    if (this.isLeaderLost)
      this.#electing ??= this.#elect().finally(() => {
        this.#electing = undefined;
      });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    await Promise.all([this.#probing, this.#electing]);
  }

  get #isGone(): boolean {
    return this.#gone?.term === this.#status?.raftTerm && performance.now() < (this.#gone?.until ?? 0);
  }

  get #isNeeded(): boolean {
    return !this.#ended.signal.aborted && this.#status !== undefined && this.isLeaderLost;
  }

  /** A leader is certainly gone if its host refuses connections to its port, or if it says so itself. */
  async #probe(leader: string, term: bigint): Promise<void> {
    const isGone = await this.#hasNoLeader(leader, this.#ended.signal).catch(isRefused);
    this.#gone = isGone ? { term, until: performance.now() + goneMs } : undefined;
    await this.#pause(probeMs);
  }

  async #elect(): Promise<void> {
    const asking = new Backoff(askPace);
    let waitMs = electingMs;
    // Without any leader, etcd is probably in the middle of an election.
    if (this.#status?.leader === 0n) await this.#pause(waitMs);
    while (this.#isNeeded) {
      if (await this.#majorityAgrees()) {
        await this.#pause(this.#candidates().indexOf(this.#options.nodeId) * turnMs);
        await this.#campaign();
        waitMs *= 2;
        for (const end = performance.now() + waitMs; this.#isNeeded && performance.now() < end;)
          await this.#pause(probeMs);
      } else await this.#pause(asking.next());
    }
  }

  /** This replaces etcd's pre-vote: a manager that is cut off alone must not depose a working leader when it returns. */
  async #majorityAgrees(): Promise<boolean> {
    const { nodeId: own, members } = this.#options;
    const signal = AbortSignal.any([this.#ended.signal, AbortSignal.timeout(answerMs)]);
    const agrees = async (nodeId: string) => nodeId === own || this.#hasNoLeader(nodeId, signal).catch(() => false);
    const agreeing = (await Promise.all(this.#candidates().map(agrees))).filter(Boolean);
    return agreeing.length * 2 > members().filter(({ isLearner }) => !isLearner).length;
  }

  /** @returns the voters that this manager hears, in the order of their turns. The former leader comes last. */
  #candidates(): string[] {
    const { nodeId: own, peers, electionMs, members } = this.#options;
    const isFormer = (nodeId: string) => Number(nodeId === this.#leader);
    return members()
      .filter(({ nodeId, isLearner }) => !isLearner && (nodeId === own || peers.heard(nodeId, electionMs)))
      .map(({ nodeId }) => nodeId)
      .sort((a, b) => isFormer(a) - isFormer(b) || a.localeCompare(b));
  }

  async #campaign(): Promise<void> {
    const { nodeId, sockets, logger } = this.#options;
    const status = this.#status;
    // etcd 3.4 would campaign even with changes of membership that it has not applied yet.
    if (!this.#isNeeded || !status || status.raftAppliedIndex < status.raftIndex) return;
    logger.warn({ leader: this.#leader }, 'the managers have lost their leader: this one calls an election');
    const signal = AbortSignal.any([this.#ended.signal, AbortSignal.timeout(answerMs)]);
    await campaign(sockets.socket(peerSocket(nodeId)), nodeId, status.raftTerm, signal).catch((error: unknown) =>
      logger.warn({ error: errorText(error) }, 'could not call an election: etcd will call one later'),
    );
  }

  async #hasNoLeader(nodeId: string, signal: AbortSignal): Promise<boolean> {
    const answer = (await this.#options.peers.ask(nodeId, { kind: 'leader' }, signal)) as LeaderAnswer;
    return !answer.hasLeader;
  }

  #pause(milliseconds: number): Promise<void> {
    return delay(systemClock, milliseconds, this.#ended.signal).catch(() => undefined);
  }
}

function isRefused(error: unknown): boolean {
  return error instanceof Error && ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED' || isRefused(error.cause));
}
