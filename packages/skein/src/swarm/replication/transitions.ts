/** From one manager to several, and from what is left of several to one. */
import { type Clock, delay, errorText, retryMs, systemClock } from '../../base/index.ts';
import { campaign } from './campaign.ts';
import {
  ContentDigest,
  encodeChanges,
  encodeHead,
  formatAfter,
  type Head,
  inParts,
  type KeyChange,
} from './entries.ts';
import { EtcdClient, peerSocket } from './etcd-client.ts';
import { clientSocket, EtcdProcess, hasEtcdData, removeEtcdData } from './etcd-process.ts';
import { findEtcd } from './etcd-program.ts';
import { Group, type GroupOptions } from './group.ts';
import type { KeyValues } from './key-values.ts';
import { LeaderJournal } from './leader-journal.ts';
import { Replica } from './replica.ts';

/** Longest time for the first etcd to start and to take everything, in milliseconds. */
const growTimeoutMs = 30_000;
/** Longest time to read what a former member knew, after it has elected itself. */
const recoverTimeoutMs = 15_000;
/** Time for the only member to elect itself, before it is told again. */
const electedMs = 500;

/**
 * Starts an etcd for this manager alone and copies the store into it, while the store is in use. Commits wait only for the last
 * part. If anything fails, or the daemon dies before the new state is saved, the store's own file stays in charge.
 */
export async function growGroup(options: GroupOptions): Promise<Group> {
  const { store, sealer, directory, nodeId, save, logger } = options;
  const signal = AbortSignal.timeout(growTimeoutMs + options.electionMs);
  await removeEtcdData(directory);
  const group = new Group(options, { state: 'new', managers: [nodeId] });
  const digest = new ContentDigest();
  let format: Head['format'] = 1;
  const copy = async (): Promise<string> => {
    const difference = digest.difference(store.stored());
    format = formatAfter(format, difference);
    const next = digest.after(difference);
    await write(group.client, encodeChanges(difference, sealer), signal);
    next.keep();
    return next.digest;
  };
  const journal = new LeaderJournal({ store, keyValues: group.client, sealer, digest, clock: systemClock, logger });
  try {
    await electOnlyMember(options, group.client, signal);
    await copy();
    store.useJournal(journal);
    const [version, complete] = [store.version, await copy()];
    const head: Head = {
      format,
      epoch: 1,
      leader: nodeId,
      version: String(version),
      digest: complete,
      serial: 1,
      managers: [nodeId],
    };
    await write(group.client, [encodeHead(head)], signal);
    const entry = await group.client.readHead(signal);
    if (!entry) throw new Error('etcd has lost what it confirmed');
    store.settle({ version, revision: entry.revision, changes: [], notes: [] }, []);
    store.sync();
    save({ mode: 'replicated', managers: [nodeId] });
    journal.start({ head, revision: entry.revision });
    group.lead(journal);
    return group;
  } catch (error) {
    journal.release();
    await group[Symbol.asyncDispose]();
    throw error;
  }
}

/** Waits until a new etcd leads. By itself, it would wait for up to an election timeout, although it is the only member. */
async function electOnlyMember(options: GroupOptions, client: EtcdClient, signal: AbortSignal): Promise<void> {
  const { sockets, nodeId, logger } = options;
  await repeat(systemClock, signal, async () => {
    await campaign(sockets.socket(peerSocket(nodeId)), nodeId, 0n, signal).catch((error: unknown) =>
      logger.debug({ error: errorText(error) }, 'etcd cannot call an election yet'),
    );
    await client.status(signal, electedMs);
  });
}

/** Makes the changes in transactions of a moderate size. Repeats calls that fail, until the signal aborts. */
async function write(keyValues: KeyValues, changes: readonly KeyChange[], signal: AbortSignal): Promise<void> {
  for (const part of inParts(changes, ({ value }) => value?.length ?? 0))
    await repeat(systemClock, signal, () => keyValues.write(0n, part, signal));
}

/** Repeats a call until it succeeds. @throws its last error once the signal has aborted. */
async function repeat<T>(clock: Clock, signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (signal.aborted) throw error;
      await delay(clock, retryMs.immediate, signal).catch(() => undefined);
    }
  }
}

/**
 * Brings the store up to what this manager's etcd knew to be committed, with that etcd as the only member. Without usable data, the
 * store stays as it is.
 * @returns whether etcd's data is no longer needed.
 */
export async function recoverCommitted(options: GroupOptions): Promise<boolean> {
  const { store, sealer, sockets, directory, nodeId, logger } = options;
  const signal = AbortSignal.timeout(recoverTimeoutMs + 2 * options.electionMs);
  if (!hasEtcdData(directory)) return true;
  if (!findEtcd()) return false;
  const beginning = { state: 'new', managers: [nodeId], force: true } as const;
  await using _etcd = new EtcdProcess({ ...options, onExit: () => {} }, beginning);
  using client = new EtcdClient(sockets.socket(clientSocket));
  const replica = new Replica({
    store,
    keyValues: client,
    sealer,
    clock: systemClock,
    logger,
    onHead: () => {},
  });
  try {
    const head = await repeat(systemClock, signal, async () => {
      await client.readHead(signal);
      return await replica.readAll(signal);
    });
    logger.info({ version: head.version }, 'the store has everything that this manager knew to be committed');
    return true;
  } catch (error) {
    logger.warn({ error: errorText(error), directory }, 'etcd’s data cannot be read');
    return false;
  }
}
