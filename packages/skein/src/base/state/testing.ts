/** Damages stored files for tests, and puts them back. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const damages = ['removed', 'emptied', 'truncated'] as const;

/** @returns a function that restores the file. It keeps its inode, because containers mount some files. */
export function damage(path: string, how: (typeof damages)[number]): () => void {
  const content = readFileSync(path);
  if (how === 'removed') {
    renameSync(path, `${path}.bak`);
    return () => renameSync(`${path}.bak`, path);
  }
  truncateSync(path, how === 'emptied' ? 0 : Math.floor(content.length / 2));
  return () => writeFileSync(path, content);
}

/** @returns the regular files below a directory with their hashes, by relative path. */
export function filesIn(root: string, except: RegExp, below = ''): Map<string, string> {
  return new Map(
    readdirSync(join(root, below), { withFileTypes: true }).flatMap((entry): [string, string][] => {
      const name = join(below, entry.name);
      if (except.test(name)) return [];
      if (entry.isDirectory()) return [...filesIn(root, except, name)];
      return entry.isFile()
        ? [
            [
              name,
              createHash('sha256')
                .update(readFileSync(join(root, name)))
                .digest('hex'),
            ],
          ]
        : [];
    }),
  );
}
