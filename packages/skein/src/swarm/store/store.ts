import { isDeepStrictEqual } from 'node:util';
import { errorText, type Logger, RpcError, SkeinError } from '../../base/index.ts';
import type { Sealer } from '../keys/index.ts';
import { hasTables, isConverted } from './conversion.ts';
import { decode, encode } from './encoding.ts';
import { type StoredChange, StoreFile } from './file.ts';
import type { Commit, Journal, NoteChange, ReplicaChanges, ReplicaStore } from './journal.ts';
import { withPackedRows } from './packed.ts';
import { isKnownTable, MemoryTables } from './tables.ts';
import { Transaction } from './transaction.ts';
import type { Note, ReadTransaction, StoreEvent, WriteTransaction } from './types.ts';

/** Objects that `rewrite` writes in one commit. */
const rewrittenTogether = 50;
/** Commits that listeners may cause in response to one commit. More count as an endless loop. */
const maxNestedCommits = 10_000;
/** The limits of one transaction of several managers. A single manager has the same limits, so that it can get company. */
const maxTransactionBytes = 7 * 1024 * 1024;
const maxTransactionChanges = 9_000;

interface CommonOptions {
  readonly logger: Logger;
  /** Milliseconds since the epoch, for `created_at` and `updated_at`. */
  readonly now?: () => number;
}

/** A file needs a sealer, which encrypts it. `:memory:` is a store that ends with the process. */
export type StoreOptions =
  | (CommonOptions & { readonly path: ':memory:'; readonly sealer?: undefined })
  | (CommonOptions & { readonly path: string; readonly sealer: Sealer });

/** Memory is not encrypted. */
const noSealer: Sealer = { seal: (plain) => plain, open: (sealed) => sealed };

/** Opens the cluster's store. @throws SkeinError Internal if the file is damaged, in use, or of another program. */
export function openStore(options: StoreOptions): ReplicaStore {
  const opened = new DisposableStack();
  try {
    const store = new FileStore(opened.use(new StoreFile(options.path, options.sealer ?? noSealer)), options);
    opened.move();
    return store;
  } catch (error) {
    opened.dispose();
    throw new SkeinError('Internal', `cannot open the cluster store ${options.path}: ${errorText(error)}`, {
      cause: error,
    });
  }
}

class FileStore implements ReplicaStore {
  readonly #file: StoreFile;
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #tables = new MemoryTables();
  readonly #listeners = new Set<(events: readonly StoreEvent[]) => void>();
  readonly #settledListeners = new Set<(events: readonly StoreEvent[]) => void>();
  readonly #annotators = new Set<(events: readonly StoreEvent[]) => readonly Note[]>();
  /** Commits that listeners have not seen yet. BOUNDED by maxNestedCommits. */
  readonly #untold: { readonly events: readonly StoreEvent[]; readonly settled: boolean }[] = [];
  /** BOUNDED by what the annotators keep. */
  readonly #notes: Map<string, string>;
  #journal: Journal | undefined;
  #losses = 0;
  #revision: bigint;
  #version: bigint;
  #writing = false;
  #telling = false;

  constructor(file: StoreFile, options: StoreOptions) {
    this.#file = file;
    this.#logger = options.logger;
    this.#now = options.now ?? Date.now;
    this.#version = file.version();
    this.#notes = file.notes();
    this.#revision = file.revision();
    for (const { table, id, body } of file.objects())
      if (isKnownTable(table)) this.#tables.replace(table, id, decode(table, id, body));
  }

  get version(): bigint {
    return this.#version;
  }

  view<R>(read: (transaction: ReadTransaction) => R): R {
    return read(this.#tables);
  }

  get losses(): number {
    return this.#losses;
  }

  get revision(): bigint {
    return this.#revision;
  }

  update<R>(change: (transaction: WriteTransaction) => R): R {
    if (hasTables(this.#tables)) this.convert();
    return this.#transact(change);
  }

  convert(): void {
    while (!isConverted(this.#tables)) this.#transact((transaction) => transaction.convertSome());
  }

  #transact<R>(change: (transaction: Transaction) => R): R {
    if (this.#writing) throw new SkeinError('Internal', 'a store transaction was started inside another one');
    this.#journal?.admit();
    this.#writing = true;
    const transaction = new Transaction(this.#tables, this.#version + 1n, this.#now());
    let result: R;
    let events: readonly StoreEvent[];
    try {
      result = change(transaction);
      transaction.pack();
      events = transaction.events();
      if (events.length > 0) this.#commit(events, transaction.changes());
    } catch (error) {
      transaction.undo();
      throw error;
    } finally {
      this.#writing = false;
    }
    if (events.length > 0) this.#tell(events, !this.#journal);
    return result;
  }

  async settled(since = this.#losses): Promise<void> {
    await this.#journal?.settled();
    if (since !== this.#losses) throw lostCommits();
  }

  watch(listener: (events: readonly StoreEvent[]) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  watchSettled(listener: (events: readonly StoreEvent[]) => void): () => void {
    this.#settledListeners.add(listener);
    return () => this.#settledListeners.delete(listener);
  }

  annotate(note: (events: readonly StoreEvent[]) => readonly Note[]): () => void {
    this.#annotators.add(note);
    return () => this.#annotators.delete(note);
  }

  notes(): ReadonlyMap<string, string> {
    return new Map(this.#notes);
  }

  useJournal(journal: Journal | undefined): void {
    this.#journal = journal;
    this.#file.syncEachCommit(journal === undefined);
  }

  apply({ version, revision, changes, notes }: ReplicaChanges): void {
    const decoded = changes.flatMap(({ table, id, body }) =>
      isKnownTable(table) ? [{ table, id, object: body && decode(table, id, body) }] : [],
    );
    this.#file.commit(version, changes, notes, revision);
    this.#revision = revision;
    const events: StoreEvent[] = [];
    for (const { table, id, object } of decoded) {
      const previous = this.#tables.item(table, id);
      this.#tables.replace(table, id, object);
      // Only encrypted again.
      if (object && previous && isUnchanged(previous, object)) continue;
      if (object) events.push({ action: previous ? 'update' : 'create', table, object, previous });
      else if (previous) events.push({ action: 'delete', table, object: previous, previous });
    }
    this.#setNotes(notes);
    this.#version = version;
    if (events.length > 0) this.#tell(events, true);
  }

  settle({ version, revision, changes, notes }: ReplicaChanges, commits: readonly Commit[]): void {
    this.#file.commit(version, changes, notes, revision);
    this.#revision = revision;
    for (const events of commits.map((commit) => withPackedRows(commit.events)))
      for (const listener of [...this.#settledListeners]) this.#call(listener, events);
  }

  sync(): void {
    this.#file.syncEachCommit(true);
    this.#file.commit(this.#file.version(), []);
    this.#file.syncEachCommit(this.#journal === undefined);
  }

  lose(commits: readonly Commit[]): void {
    if (commits.length > 0) this.#losses += 1;
    for (const { version, events, notes } of commits.toReversed()) {
      for (const { table, object, previous } of events.toReversed()) this.#tables.replace(table, object.id, previous);
      this.#setNotes(notes.map(({ key, previous }) => ({ key, value: previous })));
      this.#version = version - 1n;
      this.#tell(events.toReversed().map(reversed), false);
    }
  }

  stored(): { changes: readonly StoredChange[]; notes: readonly Note[] } {
    return {
      changes: [...this.#file.objects()],
      notes: [...this.#file.notes()].map(([key, value]) => ({ key, value })),
    };
  }

  reseal(): void {
    // The former key may be destroyed after this.
    this.#file.syncEachCommit(true);
    this.#file.reseal();
    this.#file.syncEachCommit(this.#journal === undefined);
  }

  async rewrite(): Promise<void> {
    if (!this.#journal) return;
    // The file then has everything that an earlier key has encrypted.
    await this.settled();
    const left = [...this.#file.objects()];
    while (this.#journal && left.length > 0) {
      this.#journal.admit();
      const changes = left.splice(0, rewrittenTogether).flatMap(({ table, id, body }) => {
        // This release never changes the tables of a later one.
        if (!isKnownTable(table)) return { table, id, body };
        const object = this.#tables.item(table, id);
        return object ? [{ table, id, body: encode(table, object) }] : [];
      });
      this.#version += 1n;
      this.#journal.append({ version: this.#version, events: [], changes, notes: [] });
      await this.settled();
    }
  }

  copyTo(path: string): void {
    this.#file.copyTo(path);
  }

  [Symbol.dispose](): void {
    this.#listeners.clear();
    this.#settledListeners.clear();
    this.#annotators.clear();
    this.#file[Symbol.dispose]();
  }

  /** Hands a transaction's events to the journal. */
  #commit(events: readonly StoreEvent[], changes: readonly StoredChange[]): void {
    const notes = [...this.#annotators].flatMap((note) => note(events));
    checkSize(changes, notes);
    const version = this.#version + 1n;
    if (this.#journal)
      this.#journal.append({ version, events, changes, notes: notes.map((note) => this.#withPrevious(note)) });
    else this.#file.commit(version, changes, notes);
    this.#setNotes(notes);
    this.#version = version;
  }

  #withPrevious(note: Note): NoteChange {
    return { ...note, previous: this.#notes.get(note.key) };
  }

  #setNotes(notes: readonly Note[]): void {
    for (const { key, value } of notes) {
      if (value === undefined) this.#notes.delete(key);
      else this.#notes.set(key, value);
    }
  }

  /** Calls all listeners with one commit before the next, even if a listener commits. */
  #tell(events: readonly StoreEvent[], settled: boolean): void {
    this.#untold.push({ events: withPackedRows(events), settled });
    if (this.#untold.length > maxNestedCommits)
      throw new SkeinError('Internal', 'the listeners of the cluster store cause an endless loop of changes');
    if (this.#telling) return;
    this.#telling = true;
    try {
      for (let next = this.#untold.shift(); next; next = this.#untold.shift()) {
        for (const listener of [...this.#listeners]) this.#call(listener, next.events);
        if (next.settled) for (const listener of [...this.#settledListeners]) this.#call(listener, next.events);
      }
    } finally {
      this.#telling = false;
    }
  }

  #call(listener: (events: readonly StoreEvent[]) => void, events: readonly StoreEvent[]): void {
    try {
      listener(events);
    } catch (error) {
      this.#logger.error({ err: error }, 'a listener of the cluster store failed');
    }
  }
}

const isUnchanged = (previous: StoreEvent['object'], object: StoreEvent['object']): boolean =>
  'value' in object || 'value' in previous
    ? isDeepStrictEqual(previous, object)
    : object.meta?.version?.index === previous.meta?.version?.index;

/** @returns the event that takes `event` back. */
function reversed({ action, table, object, previous }: StoreEvent): StoreEvent {
  if (action === 'create') return { action: 'delete', table, object, previous: object };
  if (action === 'delete' || !previous) return { action: 'create', table, object, previous: undefined };
  return { action: 'update', table, object: previous, previous: object };
}

function checkSize(changes: readonly StoredChange[], notes: readonly Note[]): void {
  const bytes = changes.reduce((sum, { body }) => sum + (body?.length ?? 0), 0);
  const count = changes.length + notes.length;
  if (bytes <= maxTransactionBytes && count <= maxTransactionChanges) return;
  throw new RpcError(
    'ResourceExhausted',
    `the change is too large for one transaction: ${count} objects with ${bytes} bytes ` +
      `(at most ${maxTransactionChanges} objects with ${maxTransactionBytes} bytes)`,
  );
}

function lostCommits(): RpcError {
  return new RpcError('Unavailable', 'raft: failed to process the request: node lost leader status');
}
