import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText, isDiskFull } from '../common/index.ts';
import { layoutOf } from '../state/index.ts';

/**
 * Prevents two daemons from using the same data root. The pid file counts only while its process is alive and is a skeind.
 * @param execRoot gets the file if the data root is full, because users need the daemon to make room.
 * @returns an object that releases the lock. @throws Error that names the other daemon.
 */
export function lockDataRoot(dataRoot: string, execRoot = dataRoot): Disposable {
  const usual = layoutOf(dataRoot).lock;
  const spare = join(execRoot, 'data-root.pid');
  for (const file of [usual, spare].filter(existsSync)) {
    const holder = readFileSync(file, 'utf8').trim();
    if (holder !== '' && Number(holder) !== process.pid && isDaemon(holder)) {
      throw new Error(`another skeind (pid ${holder}) uses ${dataRoot}: stop it, or choose another --data-root`);
    }
  }
  try {
    return hold(usual);
  } catch (error) {
    if (!isDiskFull(errorText(error))) throw error;
    return hold(spare);
  }
}

function hold(file: string): Disposable {
  writeFileSync(file, `${process.pid}\n`, { mode: 0o644 });
  return { [Symbol.dispose]: () => rmSync(file, { force: true }) };
}

function isDaemon(pid: string): boolean {
  const commandLine = `/proc/${pid}/cmdline`;
  return existsSync(commandLine) && readFileSync(commandLine, 'utf8').split('\0').includes('daemon');
}
