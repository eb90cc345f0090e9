/** Converts between local files and tar archives for `cp`. */

import { createWriteStream } from 'node:fs';
import { chmod, link, lstat, lutimes, mkdir, readdir, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract, type Header, type Pack } from 'tar-stream';
import { addFile, headerOf, packWith, permissions } from '../../../base/archive/tar.ts';
import { CommandError } from '../../../base/command-error.ts';
import { renamed } from './copy-place.ts';

/** Packs a file or directory into an archive whose top-level entry is called `name`. */
export function packLocal(path: string, name: string): Readable {
  return packWith((archive) => addTree(archive, path, name));
}

async function addTree(archive: Pack, path: string, name: string): Promise<void> {
  const stat = await lstat(path);
  await addFile(archive, path, stat, headerOf(stat, name));
  if (stat.isDirectory())
    for (const child of await readdir(path)) await addTree(archive, join(path, child), `${name}/${child}`);
}

/** Unpacks an archive into a directory, with `name` for its top-level entry. Never writes outside the directory. */
export async function unpackLocal(archive: Readable, directory: string, name: string): Promise<void> {
  const unpack = extract();
  const feeding = pipeline(archive, unpack).catch((error: unknown) => {
    unpack.destroy(error instanceof Error ? error : new Error(String(error)));
  });
  const directories: { path: string; header: Header }[] = [];
  for await (const entry of unpack) {
    const inside = safeName(renamed(entry.header.name, name));
    const path = join(directory, inside);
    await checkParents(directory, inside);
    await writeEntry(path, directory, name, entry.header, entry as unknown as Readable);
    if (entry.header.type === 'directory') directories.push({ path, header: entry.header });
    entry.resume();
  }
  await feeding;
  // Set last, as a directory's permissions may prevent writing to it.
  for (const { path, header } of directories.reverse()) await setMode(path, header);
}

function safeName(name: string): string {
  const parts = name.split('/').filter((part) => part !== '' && part !== '.');
  if (parts.includes('..')) throw new CommandError(`invalid path in archive: ${name}`);
  return parts.join('/');
}

/** Links from the archive must not lead out of the directory. */
async function checkParents(directory: string, inside: string): Promise<void> {
  for (let parent = dirname(inside); parent !== '.'; parent = dirname(parent)) {
    const stat = await lstat(join(directory, parent)).catch(() => undefined);
    if (stat && !stat.isDirectory()) throw new CommandError(`not a directory: ${join(directory, parent)}`);
  }
}

async function writeEntry(
  path: string,
  directory: string,
  name: string,
  header: Header,
  contents: Readable,
): Promise<void> {
  const present = await lstat(path).catch(() => undefined);
  const isDirectory = header.type === 'directory';
  if (present?.isDirectory() === true && !isDirectory) {
    throw new CommandError(`cannot overwrite directory ${JSON.stringify(path)} with non-directory`);
  }
  if (present && !present.isDirectory()) {
    if (isDirectory) throw new CommandError(`cannot overwrite non-directory ${JSON.stringify(path)} with directory`);
    await rm(path);
  }
  switch (header.type) {
    case 'directory':
      await mkdir(path, { recursive: true, mode: 0o700 });
      return;
    case 'symlink':
      await symlink(header.linkname ?? '', path);
      return;
    case 'link': {
      const target = safeName(renamed(header.linkname ?? '', name));
      await checkParents(directory, target);
      await link(join(directory, target), path);
      return;
    }
    case 'file':
    case 'contiguous-file':
      await pipeline(contents, createWriteStream(path, { flags: 'wx', mode: 0o600 }));
      await setMode(path, header);
      return;
    default:
      throw new CommandError(
        `${header.name}: cannot copy ${header.type}: only files, directories and links are supported`,
      );
  }
}

async function setMode(path: string, header: Header): Promise<void> {
  await chmod(path, (header.mode ?? 0o644) & permissions);
  const time = header.mtime ?? new Date();
  await lutimes(path, time, time);
}
