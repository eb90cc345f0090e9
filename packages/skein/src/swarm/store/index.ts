/**
 * store: swarmkit's objects and Skein's own rows in synchronous transactions, kept in memory and in one SQLite file. A journal may
 * keep the stores of several managers equal.
 *
 * Owns that file, its format and the objects' `meta`. It checks identity, unique names and versions, but contains no rules for
 * scheduling, allocation or validation.
 */
export type { Sealer } from '../keys/index.ts';
export { beginWithTables, hasTables } from './conversion.ts';
export { NotLeader } from './errors.ts';
export type { StoredChange } from './file.ts';
export type { Commit, Journal, NoteChange, ReplicaChanges, ReplicaStore } from './journal.ts';
export { openStore, type StoreOptions } from './store.ts';
export { isSwarmkitTable, schemaOf, tableNames } from './tables.ts';
export type {
  Note,
  ReadTransaction,
  Store,
  StoreEvent,
  TableName,
  Tables,
  WriteTransaction,
} from './types.ts';
