/** Tells whether a manager's files have gone back in time. A restored manager starts and leads before `--force-new-cluster`. */
import { closeSync, existsSync, openSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { removeDurably, unfinishedSuffix, writeDurablySync } from '../../base/state/index.ts';
import { storePath } from './replication.ts';

/** The byte of an SQLite file that names its kind of journal, and its value without a write-ahead log. */
const journalByte = { offset: 18, withoutLog: 1 } as const;

/**
 * Call it before the store is opened, which destroys the signs of a restore. A mark keeps them through a crash.
 * @param isForced the survivor of several managers may lack their last changes, too.
 * @returns undefined for an ordinary start. Call `forget` when the store has recorded the restore.
 */
export function noticeRestore(directory: string, isForced: boolean): { forget(): void } | undefined {
  if (!existsSync(storePath(directory))) return undefined;
  const mark = join(directory, 'restored');
  const isMarked = existsSync(mark) || existsSync(mark + unfinishedSuffix);
  if (!(isForced || isMarked || isBackup(storePath(directory)) || isUnpacked(directory))) return undefined;
  writeDurablySync(mark, '');
  return { forget: () => removeDurably(mark) };
}

/** A store that was opened has a write-ahead log. The copy in `skein swarm backup` has none, in all releases. */
function isBackup(path: string): boolean {
  using file = new DisposableStack();
  const byte = Buffer.alloc(1);
  readSync(file.adopt(openSync(path, 'r'), closeSync), byte, 0, 1, journalByte.offset);
  return byte[0] === journalByte.withoutLog;
}

/** tar, `cp -a` and `rsync -a` give a new directory an earlier time. A clock that was set back lowers its ctime as well. */
function isUnpacked(directory: string): boolean {
  const { birthtimeMs, ctimeMs, mtimeMs } = statSync(directory);
  return Math.min(birthtimeMs, ctimeMs) > mtimeMs;
}
