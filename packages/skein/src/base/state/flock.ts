/** Exclusive locks on files, which the kernel releases when their process ends. */
import { closeSync, constants, fchmodSync, fstatSync, openSync, statSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import koffi from 'koffi';

const flock = koffi.load(null).func('int flock(int descriptor, int operation)');
/** sys/file.h: LOCK_EX and LOCK_NB. */
const exclusiveAtOnce = 2 | 4;
/** Any process that can open a file can lock it. */
const privateMode = 0o600;

/**
 * Opens or creates a file, and locks it. Node opens files with O_CLOEXEC, so child processes do not inherit the lock.
 * @returns its descriptor; undefined if another process has the lock, or has just removed the file.
 */
export function openLocked(file: string): number | undefined {
  using cleanup = new DisposableStack();
  const descriptor = cleanup.adopt(openSync(file, constants.O_RDWR | constants.O_CREAT, privateMode), closeSync);
  if (flock(descriptor, exclusiveAtOnce) !== 0) {
    const code = getSystemErrorName(-koffi.errno());
    if (code === 'EAGAIN') return undefined;
    throw Object.assign(new Error(`cannot lock ${file}: ${code}`), { code });
  }
  const { ino, mode } = fstatSync(descriptor);
  if (statSync(file, { throwIfNoEntry: false })?.ino !== ino) return undefined;
  if ((mode & 0o777) !== privateMode) fchmodSync(descriptor, privateMode);
  cleanup.move();
  return descriptor;
}
