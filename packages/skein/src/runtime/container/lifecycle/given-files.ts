/** The secrets, configs and project files of a container. They are in memory, and mounted read-only. */
import type { Stats } from 'node:fs';
import { chmod, lchown, lstat, mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isPrivate, type TreeEntry } from '../../../base/archive/file-tree.ts';
import { filesPlace, makeMemoryDirectory } from '../mounts/mounts.ts';
import type { ContainerRecord } from '../state.ts';
import type { ContainerFile } from '../types.ts';

type Written = ContainerRecord['files'];

export async function writeContainerFiles(runDirectory: string, files: readonly ContainerFile[]): Promise<Written> {
  if (files.length === 0) return [];
  const directory = join(runDirectory, filesPlace);
  await makeMemoryDirectory(directory, 0o711);
  const written: Written = [];
  for (const [position, file] of files.entries()) {
    const source = join(directory, String(position));
    if ('tree' in file) {
      for (const entry of file.tree) await writeEntry(join(source, entry.path), entry);
      written.push({ path: file.path, source, isTree: true });
    } else {
      await writeEntry(source, file);
      written.push({ path: file.path, source, ...(file.isConfig && { isConfig: true }) });
    }
  }
  return written;
}

async function writeEntry(path: string, { link, contents, uid = 0, gid = 0, mode }: TreeEntry): Promise<void> {
  if (link !== undefined) return await symlink(link, path);
  if (contents) await writeFile(path, contents, { mode: 0o600 });
  else await mkdir(path, { mode: 0o700 });
  await lchown(path, uid, gid);
  await chmod(path, mode);
}

interface Found {
  readonly path: string;
  readonly stat: Stats;
  readonly isPrivate: boolean;
}

/** Follows no link. */
async function* walk(path: string): AsyncGenerator<Found> {
  const stat = await lstat(path);
  yield { path, stat, isPrivate: isPrivate(stat.mode) };
  if (stat.isDirectory()) for (const name of await readdir(path)) yield* walk(join(path, name));
}

/** A project's private files stay private, so the container's user has to own them. Root can read them as they are. */
export async function giveToUser(files: Written, { uid, gid }: { uid: number; gid: number }): Promise<void> {
  if (uid === 0) return;
  for (const { source } of files.filter(({ isTree }) => isTree))
    for await (const entry of walk(source)) if (entry.isPrivate) await lchown(entry.path, uid, gid);
}

/** Hiding the lines of a MiB blocks the daemon for about a second. */
const maxProjectBytes = 256 * 1024;

/** @returns the texts that an error must not quote. Of a project's files, the private and the small ones come first. */
export async function textsOf(files: Written): Promise<{ secrets: string[]; configs: string[] }> {
  const [secrets, configs, ofProject]: [string[], string[], Found[]] = [[], [], []];
  for (const { source, isConfig, isTree } of files)
    if (isTree) for await (const found of walk(source)) ofProject.push(found);
    else (isConfig ? configs : secrets).push(await readFile(source, 'utf8'));
  ofProject.sort((a, b) => Number(b.isPrivate) - Number(a.isPrivate) || a.stat.size - b.stat.size);
  let room = maxProjectBytes;
  for (const { path, stat, isPrivate } of ofProject) {
    if (!stat.isFile() || stat.size > room) continue;
    room -= stat.size;
    (isPrivate ? secrets : configs).push(await readFile(path, 'utf8'));
  }
  return { secrets, configs };
}
