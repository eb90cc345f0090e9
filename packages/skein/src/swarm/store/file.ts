import { closeSync, openSync } from 'node:fs';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { errorText, SkeinError } from '../../base/index.ts';
import { writeDurablySync } from '../../base/state/index.ts';
import type { Sealer } from '../keys/index.ts';
import { isSwarmkitTable } from './tables.ts';
import type { Note } from './types.ts';

/** `PRAGMA application_id`: identifies Skein's files ("Skei"). */
const applicationId = 0x536b6569;
/** `PRAGMA user_version`: the version of the layout below. */
const layoutVersion = 4;
/** The same layout, from the first commit with a table that 0.5.0 does not know. That release refuses the file from then on. */
const layoutWithTables = 5;
/** Earlier layouts. They are upgraded. */
const layoutWithoutNotes = 1;
const layoutWithoutEncryption = 2;
/** Encrypted, but free space in the file may still contain readable objects. */
const layoutWithRemnants = 3;
/** The file holds keys and secrets. */
const ownerOnly = 0o600;

const noteLayout = 'CREATE TABLE note (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;';

const layout = `
  CREATE TABLE object (
    place INTEGER PRIMARY KEY,
    kind  TEXT NOT NULL,
    id    TEXT NOT NULL,
    body  BLOB NOT NULL,
    crc   INTEGER NOT NULL,
    UNIQUE (kind, id)
  ) STRICT;
  CREATE TABLE counter (name TEXT PRIMARY KEY, value INTEGER NOT NULL) STRICT;
  INSERT INTO counter VALUES ('version', 0);
  PRAGMA application_id = ${applicationId};
  PRAGMA user_version = ${layoutVersion};
  ${noteLayout}
`;

/** An object as stored on disk. Without a body, the object is deleted. */
export interface StoredChange {
  /** It may be one of a later release. */
  readonly table: string;
  readonly id: string;
  readonly body: Uint8Array | undefined;
}

export interface StoredObject {
  readonly table: string;
  readonly id: string;
  readonly body: Uint8Array;
}

/**
 * The SQLite file of a store: write-ahead log, one fsync per commit, locked by this process. A commit is on disk when
 * it returns, or leaves no trace. Objects are encrypted. Their kinds and IDs, the notes and the version are not.
 */
export class StoreFile implements Disposable {
  readonly #database: DatabaseSync;
  readonly #sealer: Sealer;
  readonly #put: StatementSync;
  readonly #remove: StatementSync;
  readonly #setVersion: StatementSync;
  readonly #setRevision: StatementSync;
  readonly #note: StatementSync;
  readonly #unnote: StatementSync;
  #layout: number;

  /** @param path a file, created if missing, or `:memory:`. @throws Error if it is damaged, in use, or not Skein's. */
  constructor(path: string, sealer: Sealer) {
    this.#sealer = sealer;
    this.#database = openDatabase(path, sealer);
    this.#layout = Number(this.#database.prepare('PRAGMA user_version').get()?.user_version);
    this.#put = this.#database.prepare(
      'INSERT INTO object (kind, id, body, crc) VALUES (?, ?, ?, ?) ' +
        'ON CONFLICT (kind, id) DO UPDATE SET body = excluded.body, crc = excluded.crc',
    );
    this.#remove = this.#database.prepare('DELETE FROM object WHERE kind = ? AND id = ?');
    this.#setVersion = this.#database.prepare("UPDATE counter SET value = ? WHERE name = 'version'");
    this.#setRevision = this.#database.prepare(
      "INSERT INTO counter VALUES ('revision', ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value",
    );
    this.#note = this.#database.prepare(
      'INSERT INTO note (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value',
    );
    this.#unnote = this.#database.prepare('DELETE FROM note WHERE key = ?');
  }

  /** @returns the number of committed transactions. */
  version(): bigint {
    const statement = this.#database.prepare("SELECT value FROM counter WHERE name = 'version'");
    statement.setReadBigInts(true);
    const value = statement.get()?.value;
    if (typeof value !== 'bigint') throw new SkeinError('Internal', 'the cluster store has no version counter');
    return value;
  }

  /** @returns all objects in the order of their creation. @throws SkeinError Internal for a damaged one. */
  *objects(): Iterable<StoredObject> {
    for (const row of this.#database.prepare('SELECT kind, id, body, crc FROM object ORDER BY place').iterate()) {
      const body = row.body as Uint8Array;
      if (crc32(body) !== row.crc) throw damaged(row.kind, row.id);
      yield {
        table: String(row.kind),
        id: String(row.id),
        body: this.#sealer.open(body, contextOf(String(row.kind), String(row.id))),
      };
    }
  }

  /** Encrypts all objects again, with the sealer's current key. */
  reseal(): void {
    const again = (body: Uint8Array, context: string) => this.#sealer.seal(this.#sealer.open(body, context), context);
    rewriteBodies(this.#database, again, this.#layout);
  }

  /** Writes a consistent copy to a new file. */
  copyTo(path: string): void {
    this.#database.prepare('VACUUM INTO ?').run(path);
  }

  notes(): Map<string, string> {
    const rows = this.#database.prepare('SELECT key, value FROM note').all();
    return new Map(rows.map(({ key, value }) => [String(key), String(value)]));
  }

  /** @returns the revision of the last `commit` that had one: how much of the managers' common journal the file contains. */
  revision(): bigint {
    const statement = this.#database.prepare("SELECT value FROM counter WHERE name = 'revision'");
    statement.setReadBigInts(true);
    return (statement.get()?.value as bigint | undefined) ?? 0n;
  }

  /** Whether each commit is synced to the disk. A crash may otherwise lose the last ones, but never a part of one. */
  syncEachCommit(enabled: boolean): void {
    this.#database.exec(`PRAGMA synchronous = ${enabled ? 'FULL' : 'NORMAL'}`);
  }

  /** Writes changes, notes and the new version, all or nothing. */
  commit(version: bigint, changes: readonly StoredChange[], notes: Iterable<Note> = [], revision?: bigint): void {
    const layout = changes.every(({ table }) => isSwarmkitTable(table)) ? this.#layout : layoutWithTables;
    this.#database.exec('BEGIN IMMEDIATE');
    try {
      for (const { table, id, body } of changes) {
        const sealed = body && this.#sealer.seal(body, contextOf(table, id));
        if (sealed) this.#put.run(table, id, sealed, crc32(sealed));
        else this.#remove.run(table, id);
      }
      for (const { key, value } of notes) {
        if (value === undefined) this.#unnote.run(key);
        else this.#note.run(key, value);
      }
      this.#setVersion.run(version);
      if (revision !== undefined) this.#setRevision.run(revision);
      if (layout !== this.#layout) this.#database.exec(`PRAGMA user_version = ${layout}`);
      this.#database.exec('COMMIT');
      this.#layout = layout;
    } catch (error) {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      throw new SkeinError('Internal', `cannot write the cluster store: ${errorText(error)}`, { cause: error });
    }
  }

  [Symbol.dispose](): void {
    if (this.#database.isOpen) this.#database.close();
  }
}

/** Binds an object's ciphertext to its place. */
const contextOf = (table: string, id: string): string => `${table}/${id}`;

function openDatabase(path: string, sealer: Sealer): DatabaseSync {
  let database: DatabaseSync | undefined;
  try {
    if (path !== ':memory:') closeSync(openSync(path, 'a', ownerOnly));
    database = new DatabaseSync(path);
    database.exec('PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;');
    prepareLayout(database, path, sealer);
    return database;
  } catch (error) {
    database?.close();
    throw error;
  }
}

/** Creates the layout in a new file, or checks the version and integrity of an existing one. */
function prepareLayout(database: DatabaseSync, path: string, sealer: Sealer): void {
  const pragma = (name: string) => Object.values(database.prepare(`PRAGMA ${name}`).get() ?? {})[0];
  const tables = database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()?.n;
  if (tables === 0) {
    database.exec(`BEGIN IMMEDIATE; ${layout} COMMIT;`);
    return;
  }
  if (pragma('application_id') !== applicationId) throw new Error('the file belongs to another program');
  const check = pragma('quick_check');
  if (check !== 'ok') throw new Error(`the file is damaged: ${check}`);
  if (pragma('user_version') === layoutWithoutNotes)
    database.exec(`BEGIN IMMEDIATE; ${noteLayout} PRAGMA user_version = ${layoutWithoutEncryption}; COMMIT;`);
  if (pragma('user_version') === layoutWithoutEncryption)
    rewriteBodies(database, (body, context) => sealer.seal(body, context), layoutWithRemnants);
  if (pragma('user_version') === layoutWithRemnants) {
    keepBackup(database, `${path}.backup`);
    removeRemnants(database);
  }
  if (pragma('user_version') !== layoutVersion && pragma('user_version') !== layoutWithTables)
    throw new Error(
      `the file has layout version ${pragma('user_version')}, but this program supports versions up to ${layoutWithTables}`,
    );
}

/** Replaces the bodies of all objects, and sets the file's layout version, in one transaction. */
function rewriteBodies(
  database: DatabaseSync,
  rewrite: (body: Uint8Array, context: string) => Uint8Array,
  version: number,
): void {
  const rows = database.prepare('SELECT place, kind, id, body, crc FROM object').all();
  const put = database.prepare('UPDATE object SET body = ?, crc = ? WHERE place = ?');
  database.exec('BEGIN IMMEDIATE');
  try {
    for (const { place, kind, id, body, crc } of rows) {
      if (crc32(body as Uint8Array) !== crc) throw damaged(kind, id);
      const next = rewrite(body as Uint8Array, contextOf(String(kind), String(id)));
      put.run(next, crc32(next), place ?? null);
    }
    database.exec(`PRAGMA user_version = ${version}; COMMIT;`);
  } finally {
    if (database.isTransaction) database.exec('ROLLBACK');
  }
}

/**
 * Keeps the objects as the earlier version wrote them, before this one changes any. The copy follows the encryption,
 * because an earlier one would leave all secrets readable.
 */
function keepBackup(database: DatabaseSync, path: string): void {
  // SQLite fills an empty file, and keeps its mode.
  writeDurablySync(path, '', ownerOnly);
  database.prepare('VACUUM INTO ?').run(path);
}

/** Rebuilds the file, and empties the log, so that both contain only what is stored now. */
function removeRemnants(database: DatabaseSync): void {
  database.exec(`
    PRAGMA temp_store = MEMORY;
    VACUUM;
    PRAGMA wal_checkpoint(TRUNCATE);
    PRAGMA user_version = ${layoutVersion};
  `);
}

const damaged = (kind: unknown, id: unknown): SkeinError =>
  new SkeinError('Internal', `the ${kind} ${id} is damaged: its checksum is wrong`);
