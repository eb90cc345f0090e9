/** Packs the directory of a service's `build` for the daemon. */

import { createHash } from 'node:crypto';
import { createReadStream, type Stats } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { IgnoreRules } from '../../base/archive/ignore-rules.ts';
import { addFile, headerOf, packWith } from '../../base/archive/tar.ts';
import { ignoring } from '../../base/errors.ts';
import { readRecipe } from '../../base/input/files.ts';

/** The Dockerfile travels under this name, because it may be ignored, outside the directory, or in the Compose file. */
export const dockerfileName = '.skein.dockerfile';
const ignoreName = '.dockerignore';

interface Source {
  readonly context: string;
  readonly dockerfile?: string | undefined;
  readonly dockerfile_inline?: string | undefined;
}

interface Entry {
  readonly name: string;
  readonly stat: Stats;
}

export interface PackedContext {
  /** The Dockerfile's text. */
  readonly dockerfile: string;
  /** @returns a tar archive without the ignored files. */
  open(): Readable;
  /** The same for BuildKit, which removes nothing from an archive: the files are in `subdirectory`, beside the Dockerfile. */
  openNested(): Readable;
  /** @returns a hash of the files' names, modes and contents. Their times do not count. */
  digest(): Promise<string>;
}

export const subdirectory = 'context';

/** @throws Error of the file system. */
export async function packContext(source: Source): Promise<PackedContext> {
  const { context, dockerfile_inline: inline } = source;
  const path = resolve(context, source.dockerfile || 'Dockerfile');
  const lowerCase = source.dockerfile ? undefined : readIfPresent(join(context, 'dockerfile'));
  const dockerfile = inline ?? readIfPresent(path) ?? lowerCase;
  if (dockerfile === undefined) throw new Error(`${path} does not exist`);
  // As with BuildKit, a Dockerfile may have a list of its own.
  const own = inline === undefined ? readIfPresent(`${path}${ignoreName}`) : undefined;
  const ignored = own ?? readIfPresent(join(context, ignoreName)) ?? '';
  const entries = await listEntries(context, '', new IgnoreRules(ignored), -1);
  const hidden = entries.some(({ name }) => name === ignoreName) ? [dockerfileName] : [dockerfileName, ignoreName];
  const open = () =>
    packWith(async (tar) => {
      tar.entry({ name: dockerfileName }, dockerfile);
      tar.entry({ name: ignoreName }, [ignored, ...hidden, ''].join('\n'));
      for (const { name, stat } of entries)
        if (name !== ignoreName && name !== dockerfileName)
          await addFile(tar, join(context, name), stat, { ...headerOf(stat, name), uid: 0, gid: 0 });
    });
  const openNested = () =>
    packWith(async (tar) => {
      tar.entry({ name: dockerfileName }, dockerfile);
      tar.entry({ name: `${subdirectory}/`, type: 'directory' });
      for (const { name, stat } of entries)
        await addFile(tar, join(context, name), stat, { ...headerOf(stat, `${subdirectory}/${name}`), uid: 0, gid: 0 });
    });
  const digest = async (): Promise<string> => {
    const hash = createHash('sha256').update(JSON.stringify(ignored));
    for (const { name, stat } of entries) {
      const link = stat.isSymbolicLink() ? await readlink(join(context, name)) : '';
      hash.update(JSON.stringify([name, stat.mode, link, stat.isFile() ? stat.size : 0]));
      if (stat.isFile()) for await (const chunk of createReadStream(join(context, name))) hash.update(chunk);
    }
    return hash.digest('hex');
  };
  return { open, openNested, digest, dockerfile };
}

/** Ignored directories are not opened without need: they are often large, or belong to a database's user. */
async function listEntries(root: string, prefix: string, rules: IgnoreRules, inherited: number): Promise<Entry[]> {
  const lists: Entry[][] = [];
  for (const child of (await readdir(join(root, prefix))).sort()) {
    const name = prefix + child;
    const rule = rules.deciding(name, inherited);
    if (rules.ignores(rule) && !rules.mayKeepBelow(name, rule)) continue;
    const stat = await lstat(join(root, name));
    const contents = stat.isDirectory() ? await listEntries(root, `${name}/`, rules, rule) : [];
    const canTravel = stat.isDirectory() || stat.isFile() || stat.isSymbolicLink();
    if (contents.length > 0 || (canTravel && !rules.ignores(rule))) lists.push([{ name, stat }], contents);
  }
  return lists.flat();
}

const readIfPresent = (path: string): string | undefined => ignoring(['ENOENT'], () => readRecipe(path));
