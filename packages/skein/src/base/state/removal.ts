/** Ways to get rid of files that leave no doubt after a crash. */
import { cpSync, existsSync, lstatSync, renameSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { layoutOf } from './layout.ts';
import { namesIn } from './reader.ts';
import { makeDirectoryDurably, unfinishedSuffix } from './writer.ts';

/** Removes a directory. @param records files in it that explain the others. They go last. */
export async function removeDirectory(directory: string, records: readonly string[]): Promise<void> {
  const others = namesIn(directory).filter((name) => !records.includes(name));
  for (const name of [...others, ...records, '']) await rm(join(directory, name), { recursive: true, force: true });
}

/** @returns whether a directory has no complete file, as after a crash at the start or the very end of its life. */
export const isVacant = (directory: string, record: string): boolean =>
  namesIn(directory).every((name) => name === record + unfinishedSuffix);

/** @returns a function that moves a file or directory, if it exists, to `set-aside/<time>` in the data root. */
export function setAsideIn(dataRoot: string): (path: string) => void {
  const directory = join(layoutOf(dataRoot).setAside, new Date().toISOString());
  return (path) => {
    if (!existsSync(path)) return;
    const target = join(directory, relative(dataRoot, path));
    makeDirectoryDurably(dirname(target));
    try {
      renameSync(path, target);
    } catch (error) {
      // The file is on another file system, or a part of the directory was set aside before.
      if (!['EXDEV', 'ENOTEMPTY'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      cpSync(path, target, { recursive: true, filter: (source) => !lstatSync(source).isSocket() });
      rmSync(path, { recursive: true });
    }
  };
}
