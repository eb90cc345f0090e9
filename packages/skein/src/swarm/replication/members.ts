import { errorText, type Logger, RpcError, SkeinError } from '../../base/index.ts';
import type { ReplicaStore } from '../store/index.ts';
import { NotLeader } from '../store/index.ts';
import type { EtcdClient, EtcdMember } from './etcd-client.ts';
import type { LeaderJournal } from './leader-journal.ts';
import type { Peers } from './peers.ts';
import type { Invitation } from './types.ts';

/** Longest time for a new manager to become a full member, in milliseconds. */
export const joinTimeoutMs = 60_000;
/** How far a new manager's store may be behind when it starts to vote, in revisions. */
const maxLag = 100n;
/** A manager that is silent for this long cannot be relied on for a majority, in milliseconds. */
const leaderSilenceMs = 2_000;

export interface MembersOptions {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly store: ReplicaStore;
  readonly client: EtcdClient;
  readonly peers: Peers;
  readonly logger: Logger;
  /** @returns the journal, if this manager leads. */
  readonly journal: () => LeaderJournal | undefined;
  /** Stores the managers whose connections this one accepts, also after a restart. */
  readonly meet: (managers: readonly string[]) => void;
}

/** The managers as etcd knows them. The leader adds and removes them here. */
export class Members {
  readonly #options: MembersOptions;
  #list: readonly EtcdMember[] = [];
  /** When this manager first saw a member that does not vote yet. */
  #joining: { readonly nodeId: string; readonly since: number } | undefined;

  constructor(options: MembersOptions) {
    this.#options = options;
  }

  get list(): readonly EtcdMember[] {
    return this.#list;
  }

  /** Reads the members again. */
  async refresh(signal: AbortSignal, timeoutMs?: number): Promise<readonly EtcdMember[]> {
    this.#list = await this.#options.client.members(signal, timeoutMs);
    const nodeId = this.#list.find(({ isLearner }) => isLearner)?.nodeId;
    if (nodeId !== this.#joining?.nodeId) this.#joining = nodeId ? { nodeId, since: performance.now() } : undefined;
    return this.#list;
  }

  /** Adds a manager that does not vote before `welcome`. One that is a member already begins again. */
  async add(nodeId: string, signal: AbortSignal): Promise<Invitation> {
    const { client, incarnation, meet, peers } = this.#options;
    const journal = this.#leaderJournal();
    const members = await this.refresh(signal);
    const joining = members.find((member) => member.isLearner && member.nodeId !== nodeId);
    if (joining)
      throw new SkeinError('Unavailable', `the manager ${joining.nodeId} is still joining: try again in a minute`);
    const former = members.find((member) => member.nodeId === nodeId);
    if (former) await client.remove(former.id, signal);
    const managers = [...new Set([...members.map((member) => member.nodeId), nodeId])];
    peers.setManagers(managers);
    await journal.writeHead({ managers });
    // After a crash, this manager may need the new one's vote before it can read the head.
    meet(managers);
    await client.addLearner(nodeId, signal);
    await this.refresh(signal);
    return { incarnation, managers };
  }

  /** Lets a member begin again that has lost its data. */
  async replace(nodeId: string, signal: AbortSignal): Promise<Invitation> {
    if ((await this.refresh(signal)).some((member) => member.nodeId === nodeId)) return await this.add(nodeId, signal);
    throw new SkeinError('FailedPrecondition', `${nodeId} is not a manager of this swarm`);
  }

  /** Lets a new manager vote. @throws SkeinError FailedPrecondition while it lacks more than a little. */
  async welcome(nodeId: string, revision: bigint, signal: AbortSignal): Promise<void> {
    const { client, store, logger } = this.#options;
    this.#leaderJournal();
    const member = (await this.refresh(signal)).find((each) => each.nodeId === nodeId);
    if (!member) throw new SkeinError('FailedPrecondition', `${nodeId} is not a manager of this swarm`);
    if (!member.isLearner) return;
    if (revision + maxLag < store.revision)
      throw new SkeinError('FailedPrecondition', `${nodeId} has revision ${revision} of ${store.revision}`);
    await client.promote(member.id, signal);
    await this.refresh(signal);
    logger.info({ nodeId }, 'a manager has joined');
  }

  /** Removes another manager. @throws RpcError FailedPrecondition if the rest has no majority. */
  async remove(nodeId: string, signal: AbortSignal): Promise<void> {
    const { client, peers, logger, nodeId: own } = this.#options;
    const journal = this.#leaderJournal();
    const members = await this.refresh(signal);
    const member = members.find((each) => each.nodeId === nodeId);
    if (nodeId === own || !member) throw new SkeinError('NotFound', `${nodeId} is not another manager of this swarm`);
    const rest = members.filter((each) => each !== member && !each.isLearner);
    const reachable = rest.filter((each) => each.nodeId === own || peers.heard(each.nodeId, leaderSilenceMs));
    if (!member.isLearner && reachable.length <= rest.length / 2)
      throw new RpcError(
        'FailedPrecondition',
        "can't remove member from the raft: this would result in a loss of quorum",
      );
    await client.remove(member.id, signal);
    const managers = (await this.refresh(signal)).map((each) => each.nodeId);
    await journal.writeHead({ managers });
    logger.info({ nodeId }, 'a manager was removed');
  }

  /** On the leader: removes a new manager that did not become ready in time. */
  async removeLate(signal: AbortSignal): Promise<void> {
    if (!this.#joining || performance.now() - this.#joining.since < joinTimeoutMs) return;
    const { nodeId } = this.#joining;
    this.#options.logger.warn({ nodeId }, 'a new manager did not become ready and is removed');
    await this.remove(nodeId, signal).catch((error: unknown) =>
      this.#options.logger.error({ nodeId, error: errorText(error) }, 'could not remove it'),
    );
  }

  #leaderJournal(): LeaderJournal {
    const journal = this.#options.journal();
    if (!journal) throw new NotLeader();
    return journal;
  }
}
