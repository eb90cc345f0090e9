import { delay, errorText, type Logger, retryMs, SkeinError, systemClock } from '../../base/index.ts';
import type { ReplicaStore } from '../store/index.ts';
import type { Head } from './entries.ts';
import { type EtcdBeginning, EtcdProcess, removeEtcdData } from './etcd-process.ts';
import { etcdVersion, hasWrongMembers, isTooOld, mayBeDamaged, releaseBefore36 } from './etcd-program.ts';
import type { MembershipAnswer, Peers } from './peers.ts';
import type { SavedState } from './saved-state.ts';
import type { SocketDirectory } from './sockets.ts';
import { heartbeatFor } from './timing.ts';
import type { Invitation } from './types.ts';

/** Without a leader for this long, a manager asks the others whether it still belongs to them. In milliseconds. */
const doubtMs = 3_000;
/** etcd has ended this often in a row when its data counts as damaged. */
const damagedAfter = 3;
const damaged =
  'etcd cannot start with its data, so this manager needs a copy from the others. If they have no majority without it, run ' +
  '"docker swarm init --force-new-cluster" on one that works';

const tooOld = (): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `this host's etcd ${etcdVersion() ?? 'release'} is older than that of the other managers: install the version that "etcd --version" shows there`,
  );

const tooNew = (): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `this host's etcd ${etcdVersion() ?? 'release'} cannot start with the records of an early etcd 3.5: first run etcd ${releaseBefore36} or a later 3.5 on all managers`,
  );

/** @returns why etcd cannot run with the others, whatever its data. @param reason from its log. */
function refusalOf(reason: string): SkeinError | undefined {
  if (isTooOld(reason)) return tooOld();
  return hasWrongMembers(reason) ? tooNew() : undefined;
}

export interface OwnMemberOptions {
  readonly nodeId: string;
  /** For etcd's files. */
  readonly directory: string;
  readonly electionMs: number;
  readonly quotaBytes: number;
  readonly store: ReplicaStore;
  readonly peers: Peers;
  readonly sockets: SocketDirectory;
  readonly logger: Logger;
  readonly save: (state: Pick<SavedState, 'mode' | 'managers'>) => void;
  readonly onExpelled: (reason: string) => void;
  /** Called when one of etcd's files may lack space to grow. */
  readonly onNewFile: () => void;
  /** Called when etcd has found, changed or lost its leader, or has ended. */
  readonly onNewLeader?: () => void;
}

/** This manager's own membership: its etcd, what it knows of the other managers, and whether it still belongs to them. */
export class OwnMember implements AsyncDisposable {
  readonly #options: OwnMemberOptions;
  readonly #ended = new AbortController();
  #etcd: EtcdProcess;
  #isDamaged = false;
  #isStarting = true;
  /** Why etcd cannot run with the others, whatever its data. */
  #refusal: SkeinError | undefined;
  #mode: SavedState['mode'] = 'replicated';
  #managers: readonly string[];
  /** `head` as this manager read it last. */
  #head: Head | undefined;
  /** Since when this manager has not known that it belongs to the others. Infinity while it has a leader. */
  #uncertainSince = performance.now();
  #doubt: Promise<void> | undefined;

  constructor(options: OwnMemberOptions, beginning: EtcdBeginning) {
    this.#options = options;
    this.#managers = beginning.managers;
    options.peers.setManagers(beginning.managers);
    this.#etcd = this.#startEtcd(beginning);
  }

  get managers(): readonly string[] {
    return this.#managers;
  }

  get head(): Head | undefined {
    return this.#head;
  }

  /** Whether etcd has not answered since its start. It answers nothing before it has had a leader. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  get etcd(): Pick<EtcdProcess, 'pid' | 'failure'> {
    return this.#etcd;
  }

  get others(): readonly string[] {
    return this.#managers.filter((nodeId) => nodeId !== this.#options.nodeId);
  }

  /** Connects to the managers that the leader has named. */
  follow(head: Head): void {
    this.#head = head;
    this.meet(head.managers);
  }

  save(mode: SavedState['mode'], managers = this.#managers): void {
    this.#options.save({ mode, managers });
    this.#mode = mode;
    this.#managers = managers;
  }

  /** Asks the leader for a vote as soon as the store is complete. @throws SkeinError FailedPrecondition if etcd is too old. */
  async becomeVoter(signal: AbortSignal): Promise<void> {
    const { peers, store, logger } = this.#options;
    const stop = AbortSignal.any([signal, this.#ended.signal]);
    this.#mode = 'joining';
    while (this.#isJoining) {
      if (this.#refusal) throw this.#refusal;
      for (const nodeId of this.#head ? this.others : []) {
        try {
          await peers.ask(nodeId, { kind: 'ready', revision: String(store.revision) }, stop);
          this.save('replicated');
          return;
        } catch (error) {
          logger.debug({ nodeId, error: errorText(error) }, 'not a full member yet');
        }
      }
      await delay(systemClock, retryMs.quick, stop);
    }
  }

  /** Takes note that this manager votes. After a crash, it may even lead before it has asked. */
  noteVote(): void {
    if (this.#isJoining) this.save('replicated');
  }

  /** Takes note of whether there is a leader. After some time without one, the manager asks the others about itself. */
  noteLeader(known: boolean): void {
    if (known && this.#isStarting) this.#options.onNewFile();
    if (known) [this.#isStarting, this.#isDamaged] = [false, false];
    this.#uncertainSince = known ? Infinity : Math.min(this.#uncertainSince, performance.now());
    if (performance.now() - this.#uncertainSince < doubtMs || this.#doubt || this.#ended.signal.aborted) return;
    this.#doubt = this.#askOthers()
      .catch((error: unknown) => this.#options.logger.error({ err: error }, 'cannot join the other managers again'))
      .finally(() => {
        this.#doubt = undefined;
        this.#uncertainSince = Infinity;
      });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    await this.#doubt;
    await this.#etcd[Symbol.asyncDispose]();
  }

  get #isJoining(): boolean {
    return this.#mode === 'joining';
  }

  #startEtcd(beginning: EtcdBeginning): EtcdProcess {
    const onExit = (times: number, reason: string) => {
      this.#refusal = refusalOf(reason);
      const wasDamaged = this.#isDamaged;
      // A new copy would not start either, and this manager would lose its vote.
      this.#isDamaged = !this.#refusal && times >= damagedAfter && mayBeDamaged(reason);
      if (this.#refusal) this.#options.logger.error(this.#refusal.message);
      // A new manager has no data yet.
      else if (this.#isDamaged && !wasDamaged && !this.#isJoining) this.#options.logger.error(damaged);
      this.#isStarting = true;
      this.#uncertainSince = -Infinity;
      this.#options.onNewLeader?.();
    };
    return new EtcdProcess(
      { ...this.#options, heartbeatMs: heartbeatFor(this.#options.electionMs), onExit },
      beginning,
    );
  }

  meet(managers: readonly string[]): void {
    if (managers.join() === this.#managers.join()) return;
    this.#options.peers.setManagers(managers);
    this.save(this.#mode, managers);
  }

  /**
   * Finds out whether this manager was removed, or must begin again because its etcd cannot start. It also meets managers that
   * joined while it was away: one of them may lead, and its connections are refused until then.
   */
  async #askOthers(): Promise<void> {
    const { peers, onExpelled, nodeId: own } = this.#options;
    for (const nodeId of this.others) {
      const answer = (await peers.ask(nodeId, { kind: 'membership' }, this.#ended.signal).catch(() => undefined)) as
        | MembershipAnswer
        | undefined;
      if (!answer) continue;
      if (!answer.managers.includes(own)) return onExpelled('this manager was removed from the swarm');
      this.meet(answer.managers);
      if (this.#isDamaged && (await this.#beginAgain(nodeId))) return;
    }
  }

  /** Replaces etcd's damaged data with a copy from the others. @returns whether the leader agreed. */
  async #beginAgain(nodeId: string): Promise<boolean> {
    const { peers, logger, directory } = this.#options;
    // This throws if the disk cannot take a copy.
    this.save(this.#mode);
    const invitation = (await peers.ask(nodeId, { kind: 'rejoin' }, this.#ended.signal).catch(() => undefined)) as
      | Invitation
      | undefined;
    if (!invitation || this.#ended.signal.aborted) return false;
    logger.warn('etcd cannot start with its data: this manager gets a copy from the others');
    await this.#etcd[Symbol.asyncDispose]();
    await removeEtcdData(directory);
    this.save('joining', invitation.managers);
    this.#isDamaged = false;
    this.#etcd = this.#startEtcd({ state: 'existing', managers: invitation.managers });
    this.becomeVoter(this.#ended.signal).catch((error: unknown) =>
      logger.debug({ error: errorText(error) }, 'stopped joining again'),
    );
    return true;
  }
}
