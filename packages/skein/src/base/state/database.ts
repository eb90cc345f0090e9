import { existsSync, linkSync, renameSync, rmSync, statSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { errorText, isDiskFull } from '../index.ts';
import { DamagedState } from './damage.ts';

/** @returns the files of an SQLite database in WAL mode. The main file is the last one. */
export const databaseFiles = (path: string): string[] => [`${path}-shm`, `${path}-wal`, path];

const sizeOf = (path: string): number | undefined => statSync(path, { throwIfNoEntry: false })?.size;

/**
 * Checks and reads an SQLite database that no process has open. It changes no file. An ordinary connection would need room on
 * the disk, delete the log of an empty file, and copy the log into a damaged one.
 * @returns undefined if the file does not exist. @throws DamagedState
 */
export function readDatabase<T>(path: string, read: (database: DatabaseSync) => T, remedy: string): T | undefined {
  if (sizeOf(path) === undefined) return undefined;
  using _log = keep(`${path}-wal`);
  try {
    if (sizeOf(path) === 0) throw new Error('it is empty');
    // Without locks and in exclusive mode, SQLite keeps the index of the log in memory.
    const access = sizeOf(`${path}-wal`) ? 'vfs=unix-none' : 'immutable=1';
    using database = new DatabaseSync(`${pathToFileURL(path)}?${access}`, { readOnly: true });
    database.exec('PRAGMA locking_mode = EXCLUSIVE');
    const verdict = database.prepare('PRAGMA quick_check(1)').get()?.quick_check;
    if (verdict !== 'ok') throw new Error(String(verdict).replaceAll('\n', ' '));
    return read(database);
  } catch (cause) {
    throw new DamagedState([{ path, problem: 'is damaged', reason: errorText(cause), remedy }], { cause });
  }
}

/** Even a reader deletes a log in which it finds no commit. A second name preserves the file until disposal. */
function keep(path: string): Disposable | undefined {
  if (!existsSync(path)) return undefined;
  const spare = `${path}.kept`;
  rmSync(spare, { force: true });
  try {
    linkSync(path, spare);
  } catch (error) {
    // The daemon must also start on a full disk, and on a file system without hard links.
    if (isDiskFull(errorText(error)) || (error as NodeJS.ErrnoException).code === 'EPERM') return undefined;
    throw error;
  }
  return { [Symbol.dispose]: () => (existsSync(path) ? rmSync(spare) : renameSync(spare, path)) };
}
