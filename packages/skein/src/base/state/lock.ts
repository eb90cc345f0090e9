/**
 * The lock of the data root: flock on a file with the daemon's process ID. Earlier releases take no flock, and know only that
 * number. An empty line after it, which they ignore, says that it counts only together with the flock.
 */

import { closeSync, ftruncateSync, readdirSync, readFileSync, rmSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { ignoring } from '../errors.ts';
import { isSkeinDaemon } from '../host/own-processes.ts';
import { errorText, isDiskFull } from '../index.ts';
import { openLocked } from './flock.ts';
import { layoutOf } from './layout.ts';

const flockMark = '\n\n';
/** A killed daemon keeps its flock until its last thread has ended. */
const exitWait = { attempts: 40, pauseMs: 50 } as const;

/**
 * Prevents two daemons from using the same data root.
 * @param execRoot gets the file if the data root is full, because users need the daemon to make room.
 * @returns an object that releases the lock. @throws Error that names the other daemon.
 */
export function lockDataRoot(dataRoot: string, execRoot = dataRoot): Disposable {
  using held = new DisposableStack();
  const hold = (file: string): void => {
    const descriptor = held.adopt(awaitLock(file, dataRoot, execRoot), closeSync);
    held.defer(() => rmSync(file, { force: true }));
    ftruncateSync(descriptor);
    writeSync(descriptor, `${process.pid}${flockMark}`);
  };
  const [usual, spare] = lockFiles(dataRoot, execRoot);
  try {
    hold(usual);
  } catch (error) {
    if (!isDiskFull(errorText(error))) throw error;
    hold(spare);
  }
  return held.move();
}

/** Takes no lock, so it cannot get in the way of a daemon that starts. @returns the process ID of another daemon that uses the data root. */
export function lockHolder(dataRoot: string, execRoot: string): number | undefined {
  for (const file of lockFiles(dataRoot, execRoot)) {
    const text = textOf(file);
    const pid = Number(text);
    if (pid > 0 && pid !== process.pid && (text.endsWith(flockMark) ? hasFlock(pid, file) : isSkeinDaemon(pid)))
      return pid;
  }
  return undefined;
}

const lockFiles = (dataRoot: string, execRoot: string) =>
  [layoutOf(dataRoot).lock, join(execRoot, 'data-root.pid')] as const;

function awaitLock(file: string, dataRoot: string, execRoot: string): number {
  for (let attempt = 0; ; attempt++) {
    const holder = lockHolder(dataRoot, execRoot);
    const descriptor = holder === undefined ? openLocked(file) : undefined;
    if (descriptor !== undefined) return descriptor;
    if (holder !== undefined || attempt === exitWait.attempts) {
      const name = holder === undefined ? 'skeind' : `skeind (pid ${holder})`;
      throw new Error(`another ${name} uses ${dataRoot}: stop it, or choose another --data-root`);
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, exitWait.pauseMs);
  }
}

/** proc_pid_fdinfo(5) lists a descriptor's locks, each with `major:minor:inode`. */
function hasFlock(pid: number, file: string): boolean {
  const inode = statSync(file, { bigint: true, throwIfNoEntry: false })?.ino;
  const lock = new RegExp(`^lock:.* FLOCK .*:${inode} `, 'm');
  const directory = `/proc/${pid}/fdinfo`;
  return unlessGone(() => readdirSync(directory), []).some((name) => lock.test(textOf(join(directory, name))));
}

const textOf = (file: string): string => unlessGone(() => readFileSync(file, 'utf8'), '');

/** @returns `otherwise` if the file is gone, or its process. */
const unlessGone = <T>(read: () => T, otherwise: T): T => ignoring(['ENOENT', 'ESRCH'], read) ?? otherwise;
