import { join } from 'node:path';
import { errorText, SerialQueue, SkeinError } from '../../base/index.ts';
import {
  damagedSuffix,
  databaseFiles,
  makeDirectoryDurably,
  removeDurably,
  renameDurably,
} from '../../base/state/index.ts';
import { hasTables, openStore, type ReplicaStore } from '../store/index.ts';
import { Converter } from './converter.ts';
import { tooOldToManage } from './errors.ts';
import { defaultQuotaBytes, growingFiles, killStray, removeEtcdData } from './etcd-process.ts';
import { findEtcd } from './etcd-program.ts';
import { Group, type GroupOptions } from './group.ts';
import { LeaderServices } from './leader-services.ts';
import { joinTimeoutMs } from './members.ts';
import { type MembershipAnswer, Peers, type Question } from './peers.ts';
import { Reserve } from './reserve.ts';
import { readSavedState, type SavedState, writeSavedState } from './saved-state.ts';
import { SocketDirectory } from './sockets.ts';
import { storeVersionPath, writeStoreVersion } from './store-version.ts';
import { defaultElectionMs } from './timing.ts';
import { growGroup, recoverCommitted } from './transitions.ts';
import type {
  CurrentOptions,
  EtcdCondition,
  Invitation,
  Replication,
  ReplicationMember,
  ReplicationOptions,
  ReplicationState,
} from './types.ts';

const never = new AbortController().signal;
/** Commits within this time share one note of the store's version. */
const versionDelayMs = 100;

/**
 * Opens a manager's store, alone or as one of several managers.
 * @throws SkeinError Internal if it is damaged or in use, Unavailable if joining takes more than a minute, FailedPrecondition if
 * the others remove this manager meanwhile.
 */
export async function openReplication(options: ReplicationOptions): Promise<Replication> {
  const { directory, nodeId, begin = { kind: 'resume' } } = options;
  makeDirectoryDurably(directory);
  if (begin.kind === 'join') {
    requireEtcd();
    await removeEtcdData(etcdDirectory(directory));
    const { incarnation, managers } = begin.invitation;
    writeSavedState(directory, { format: 1, mode: 'joining', incarnation, managers });
    for (const path of [storeVersionPath(directory), ...databaseFiles(storePath(directory))]) removeDurably(path);
    await begin.remember?.();
  }
  const saved = readSavedState(directory) ?? { format: 1, mode: 'alone', incarnation: 1, managers: [nodeId] };
  const replication = new StoreReplication(options, saved);
  try {
    if (begin.kind === 'force-new') await replication.forceNew();
    else await replication.start(begin.kind === 'join' ? (begin.signal ?? never) : undefined);
    return replication;
  } catch (error) {
    await replication[Symbol.asyncDispose]();
    throw error;
  }
}

/** Ends the etcd that a killed daemon left running. @param directory as in `ReplicationOptions`. */
export const killStrayEtcd = (directory: string): Promise<void> => killStray(etcdDirectory(directory));

export const storePath = (directory: string): string => join(directory, 'store.db');
export const etcdDirectory = (directory: string): string => join(directory, 'etcd');

class StoreReplication implements Replication {
  readonly store: ReplicaStore;
  readonly #options: ReplicationOptions;
  readonly #etcdDirectory: string;
  readonly #sockets: SocketDirectory;
  readonly #services: LeaderServices;
  readonly #peers: Peers;
  readonly #reserve: Reserve;
  readonly #listeners = new Set<() => void>();
  #saved: SavedState;
  #group: Group | undefined;
  /** Changes of membership wait for their turn. */
  readonly #queue = new SerialQueue('the group of managers');
  /** Aborts when this manager no longer belongs to the others. */
  readonly #expelled = new AbortController();
  #closed = false;
  #converter: Converter | undefined;
  #versionTimer: NodeJS.Timeout | undefined;

  constructor(options: ReplicationOptions, saved: SavedState) {
    const { directory, logger, sealer, nodeId } = options;
    this.#options = options;
    this.#saved = saved;
    this.#etcdDirectory = etcdDirectory(directory);
    this.#services = new LeaderServices(logger);
    using opened = new DisposableStack();
    this.store = opened.use(openStore({ path: storePath(directory), logger, sealer }));
    const store = storePath(directory);
    const files = { store, log: `${store}-wal`, etcd: () => growingFiles(this.#etcdDirectory) };
    this.#reserve = opened.use(new Reserve(join(directory, 'reserve'), files, logger));
    this.#reserve.refill();
    this.#sockets = opened.use(new SocketDirectory(join(directory, 'sockets')));
    this.#peers = new Peers({
      nodeId,
      network: options.network,
      sockets: this.#sockets,
      logger,
      incarnation: () => this.#saved.incarnation,
      answer: (from, question) => this.#answer(from, question),
      onSuperseded: () => this.#expel('the swarm was restored without this manager'),
    });
    opened.move();
    this.store.watch(() => this.#noteVersionSoon());
    this.#noteVersionSoon();
  }

  #noteVersionSoon(): void {
    const { directory, logger } = this.#options;
    const note = async (): Promise<void> => {
      this.#versionTimer = undefined;
      // With etcd, and on the way there, the version in memory is ahead of the file.
      if (this.state === 'alone' && !this.#closed) writeStoreVersion(directory, this.store.version);
    };
    this.#versionTimer ??= setTimeout(() => {
      this.#queue
        .run(note)
        .catch((error: unknown) => logger.warn({ error: errorText(error) }, "could not note the store's version"));
    }, versionDelayMs).unref();
  }

  get state(): ReplicationState {
    return this.#group?.state ?? (this.#saved.mode === 'alone' ? 'alone' : 'leaderless');
  }

  get leaderId(): string | undefined {
    if (this.#group) return this.#group.leaderId;
    return this.#saved.mode === 'alone' ? this.#options.nodeId : undefined;
  }

  /** Continues with the saved state. @param joining makes it wait until this manager is a full member or the signal aborts. */
  async start(joining: AbortSignal | undefined): Promise<void> {
    const { mode, managers } = this.#saved;
    if (mode === 'alone') return;
    // Without etcd, the node still runs its tasks, and tells the doctor.
    const group = new Group(this.#groupOptions(), { state: 'existing', managers });
    this.#group = group;
    group.follow();
    if (mode === 'replicated') return;
    const stop = AbortSignal.any([joining ?? never, this.#expelled.signal]);
    const joined = group.own.becomeVoter(AbortSignal.any([stop, AbortSignal.timeout(joinTimeoutMs)]));
    if (joining)
      await joined.catch((cause: unknown) => {
        stop.throwIfAborted();
        if (cause instanceof SkeinError && cause.code === 'FailedPrecondition') throw cause;
        const text = `this manager could not get a copy of the cluster's state within ${joinTimeoutMs / 1000} s`;
        throw new SkeinError('Unavailable', text, { cause });
      });
    else joined.catch((error: unknown) => this.#options.logger.error({ err: error }, 'this manager could not join'));
  }

  /** Makes this the only manager of a new incarnation. */
  async forceNew(): Promise<void> {
    const { nodeId, logger } = this.#options;
    const { mode } = this.#saved;
    const hasTakenPart = mode === 'replicated' || (mode === 'joining' && this.store.version > 0n);
    const isRecovered = !hasTakenPart || (await recoverCommitted(this.#groupOptions()));
    // The other managers would give way to the new incarnation, and delete the only copies.
    if (this.store.version === 0n)
      throw new SkeinError(
        'FailedPrecondition',
        "this manager has no copy of the swarm's state: force a new cluster on another manager, or restore a backup",
      );
    this.store.sync();
    // With the time, two clusters that were restored from one backup differ, and the later one wins.
    const incarnation = Math.max(this.#saved.incarnation + 1, Math.floor(Date.now() / 1_000));
    this.#save({ mode: 'alone', incarnation, managers: [nodeId] });
    if (isRecovered) return await removeEtcdData(this.#etcdDirectory);
    const keptAs = this.#etcdDirectory + damagedSuffix;
    await removeEtcdData(keptAs);
    await killStray(this.#etcdDirectory);
    renameDurably(this.#etcdDirectory, keptAs);
    const details = { version: String(this.store.version), keptAs };
    logger.warn(details, 'continuing without etcd’s data: the last changes before the outage may be missing');
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async whileLeading(lead: () => Promise<AsyncDisposable>): Promise<void> {
    this.#services.use(lead);
    if (this.state === 'alone' || this.state === 'leading') await this.#services.open();
    // Not earlier: if this release cannot even start, the way back stays open.
    if (this.#closed || this.store.view(hasTables)) return;
    this.#converter = new Converter({
      store: this.store,
      peers: this.#peers,
      logger: this.#options.logger,
      others: () => this.#followers(),
      exclusively: (action) => this.#queue.run(action),
    });
  }

  #followers(): string[] | undefined {
    if (this.#closed || (this.state !== 'alone' && this.state !== 'leading')) return undefined;
    const managers = new Set([...this.#saved.managers, ...this.members().map(({ nodeId }) => nodeId)]);
    return [...managers].filter((nodeId) => nodeId !== this.#options.nodeId);
  }

  async current(signal: AbortSignal, options?: CurrentOptions): Promise<void> {
    signal.throwIfAborted();
    await this.#group?.current(signal, options).catch((error: unknown) => {
      // The last other manager may have gone meanwhile.
      if (this.#saved.mode !== 'alone') throw error;
    });
  }

  async etcdCondition(): Promise<EtcdCondition | undefined> {
    return await this.#group?.condition();
  }

  members(): readonly ReplicationMember[] {
    return this.#group?.members() ?? [{ nodeId: this.#options.nodeId, reachable: true, leader: true }];
  }

  add(nodeId: string, signal: AbortSignal, knowsTables = true): Promise<Invitation> {
    return this.#queue.run(async () => {
      if (!knowsTables && this.store.view(hasTables)) throw tooOldToManage('this host');
      if (!this.#group) {
        requireEtcd();
        // etcd's data without this file would look like damage.
        this.#save(this.#saved);
        this.#group = await growGroup(this.#groupOptions());
      }
      try {
        return await this.#group.membership.add(nodeId, signal);
      } catch (error) {
        await this.#retireGroup();
        throw error;
      }
    });
  }

  remove(nodeId: string, signal: AbortSignal): Promise<void> {
    return this.#queue.run(async () => {
      if (!this.#group) throw new SkeinError('NotFound', `${nodeId} is not another manager of this swarm`);
      await this.#group.membership.remove(nodeId, signal);
      await this.#retireGroup();
    });
  }

  async transfer(): Promise<void> {
    if (!this.#group) throw new SkeinError('FailedPrecondition', 'no other manager could lead the swarm');
    await this.#group.transfer();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed = true;
    this.#converter?.[Symbol.dispose]();
    await this.#queue.settled();
    await this.#group?.[Symbol.asyncDispose]();
    await this.#services.close();
    this.#peers[Symbol.dispose]();
    this.#sockets[Symbol.dispose]();
    this.store[Symbol.dispose]();
    this.#reserve[Symbol.dispose]();
    clearTimeout(this.#versionTimer);
    removeDurably(storeVersionPath(this.#options.directory));
  }

  #groupOptions(): GroupOptions {
    return {
      ...this.#options,
      directory: this.#etcdDirectory,
      electionMs: this.#options.electionMs ?? defaultElectionMs,
      quotaBytes: this.#options.quotaBytes ?? defaultQuotaBytes,
      incarnation: this.#saved.incarnation,
      store: this.store,
      services: this.#services,
      peers: this.#peers,
      sockets: this.#sockets,
      save: (state) => this.#save({ incarnation: this.#saved.incarnation, ...state }),
      onChange: () => this.#noticeChange(),
      onExpelled: (reason) => this.#expel(reason),
      onNewFile: () => this.#reserve.refill(),
    };
  }

  #save({ mode, incarnation, managers }: Pick<SavedState, 'mode' | 'incarnation' | 'managers'>): void {
    const state: SavedState = { format: 1, mode, incarnation, managers };
    writeSavedState(this.#options.directory, state);
    this.#saved = state;
  }

  #noticeChange(): void {
    for (const listener of [...this.#listeners]) listener();
    // A new manager may have been removed because it was late.
    if (!this.#closed && this.#group?.isAlone)
      this.#queue
        .run(() => this.#retireGroup())
        .catch((error: unknown) =>
          this.#options.logger.error({ error: errorText(error) }, 'a single manager still uses etcd'),
        );
  }

  /** Without other managers, the store's own file is enough. */
  async #retireGroup(): Promise<void> {
    if (this.#closed || !this.#group?.isAlone) return;
    await this.#group.retire();
    this.#group = undefined;
    await removeEtcdData(this.#etcdDirectory);
    for (const listener of [...this.#listeners]) listener();
  }

  async #answer(nodeId: string, question: Question): Promise<unknown> {
    if (this.#group) return await this.#group.answer(nodeId, question);
    if (this.#saved.mode === 'alone' && question.kind === 'membership')
      return { managers: this.#saved.managers } satisfies MembershipAnswer;
    throw new SkeinError('Unavailable', 'this manager cannot answer now');
  }

  #expel(reason: string): void {
    if (this.#expelled.signal.aborted) return;
    this.#expelled.abort(new SkeinError('FailedPrecondition', reason));
    this.#options.logger.warn({ reason }, 'this node is no longer a manager');
    this.#options.onExpelled?.(reason);
  }
}

function requireEtcd(): void {
  if (findEtcd()) return;
  const remedy = 'install the package etcd-server, and switch its own service off';
  throw new SkeinError('FailedPrecondition', `several managers need etcd, which this host does not have: ${remedy}`);
}
