/** Carries the logs of the driver `json-file`, which both engines store alike. Hard links need neither time nor space. */
import { copyFile, link, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectoryDurably, namesIn } from '../../base/state/index.ts';
import type { Transfer } from './move.ts';

/** @returns the directory with a container's log, and the beginning of the names of its files. */
export const logPlace = (root: string, id: string) => ({
  directory: join(root, 'containers', id),
  name: `${id}-json.log`,
});
type LogPlace = ReturnType<typeof logPlace>;

export const logFiles = ({ directory, name }: LogPlace): string[] =>
  namesIn(directory).filter((each) => each.startsWith(name));

/** Keeps a container's log, because the container may be gone when its successor is created. */
export async function keepLog({ directory, fromRoot }: Transfer, id: string): Promise<void> {
  await replaceLog(logPlace(fromRoot, id), logPlace(directory, id));
}

export async function deliverLog({ directory, toRoot }: Transfer, id: string, successor: string): Promise<void> {
  await replaceLog(logPlace(directory, id), logPlace(toRoot, successor));
}

async function replaceLog(from: LogPlace, to: LogPlace): Promise<void> {
  const suffixes = logFiles(from).map((name) => name.slice(from.name.length));
  if (suffixes.length === 0) return;
  makeDirectoryDurably(to.directory);
  const partial = join(to.directory, 'log.partial');
  for (const suffix of suffixes) {
    const source = join(from.directory, from.name + suffix);
    await rm(partial, { force: true });
    await link(source, partial).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EXDEV') throw error;
      return copyFile(source, partial);
    });
    await rename(partial, join(to.directory, to.name + suffix));
  }
  // rename(2) does nothing if both names are links to one file.
  const stale = logFiles(to).filter((name) => !suffixes.includes(name.slice(to.name.length)));
  for (const name of [...stale, 'log.partial']) await rm(join(to.directory, name), { force: true });
}
