import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText, isDiskFull } from '../common/index.ts';
import { layoutOf } from './layout.ts';

/**
 * Prevents two daemons from using the same data root. The pid file counts only while its process is alive and is a skeind.
 * @param execRoot gets the file if the data root is full, because users need the daemon to make room.
 * @returns an object that releases the lock. @throws Error that names the other daemon.
 */
export function lockDataRoot(dataRoot: string, execRoot = dataRoot): Disposable {
  const holder = lockHolder(dataRoot, execRoot);
  if (holder !== undefined) {
    throw new Error(`another skeind (pid ${holder}) uses ${dataRoot}: stop it, or choose another --data-root`);
  }
  const [usual, spare] = lockFiles(dataRoot, execRoot);
  try {
    return hold(usual);
  } catch (error) {
    if (!isDiskFull(errorText(error))) throw error;
    return hold(spare);
  }
}

/** @returns the process ID of another daemon that uses the data root. */
export function lockHolder(dataRoot: string, execRoot: string): number | undefined {
  return lockFiles(dataRoot, execRoot)
    .map((file) => Number(textOf(file)))
    .find((pid) => pid > 0 && pid !== process.pid && isDaemon(pid));
}

const lockFiles = (dataRoot: string, execRoot: string) =>
  [layoutOf(dataRoot).lock, join(execRoot, 'data-root.pid')] as const;

function hold(file: string): Disposable {
  writeFileSync(file, `${process.pid}\n`, { mode: 0o644 });
  return { [Symbol.dispose]: () => rmSync(file, { force: true }) };
}

const isDaemon = (pid: number): boolean => textOf(`/proc/${pid}/cmdline`).split('\0').includes('daemon');

/** @returns '' if the file is gone, or its process. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return '';
    throw error;
  }
}
