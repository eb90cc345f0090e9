/** Tells whether a manager's files have gone back in time. A restored manager starts and leads before `--force-new-cluster`. */
import { createHash } from 'node:crypto';
import { closeSync, createReadStream, existsSync, openSync, readSync, statSync, utimesSync } from 'node:fs';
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

/**
 * Call it when the manager has stopped. Keep the result where no backup and no image of the disk has it, and only until the next start.
 * @returns the digest of the store. A missing store has none, and neither has a copy that no manager has opened yet.
 */
export async function digestOfLatest(directory: string): Promise<string | undefined> {
  return existsSync(storePath(directory)) && !isUnpacked(directory) ? await digestOf(directory) : undefined;
}

/** A copy that equals the latest store has only moved. This takes the sign of a restore from it. */
export async function acceptMove(directory: string, latest: string): Promise<void> {
  if (!existsSync(storePath(directory)) || !isUnpacked(directory) || (await digestOf(directory)) !== latest) return;
  const now = new Date();
  utimesSync(directory, now, now);
}

/** After a crash, the last changes are only in the write-ahead log. */
async function digestOf(directory: string): Promise<string> {
  const hash = createHash('sha256');
  for (const path of [storePath(directory), `${storePath(directory)}-wal`].filter(existsSync))
    for await (const bytes of createReadStream(path)) hash.update(bytes);
  return hash.digest('hex');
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
