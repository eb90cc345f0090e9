/** `docker diff`: what a container has added, changed and deleted in its image's files. */
import { type FileHandle, lstat } from 'node:fs/promises';
import { posix } from 'node:path';
import { ifCode, SkeinError } from '../../../base/index.ts';
import { isOpaque } from '../libc.ts';
import type { FileChange } from '../types.ts';
import { at, entriesOf, openDirectoryAt, type RootDirectory } from './root-directory.ts';

/** Docker's kinds of change. */
export const changeKind = { modified: 0, added: 1, deleted: 2 } as const;

/** Limits on what a container can make the daemon list. Each level of directories costs two open files. */
const maximumChanges = 100_000;
const maximumDepth = 500;

/**
 * @param own the container's layer, which a running container may change meanwhile.
 * @param image the layers below, merged.
 * @param mountPoints paths that exist only as mount points.
 */
export async function layerChanges(
  own: RootDirectory,
  image: RootDirectory | undefined,
  mountPoints: ReadonlySet<string>,
): Promise<FileChange[]> {
  const changes: FileChange[] = [];
  /** @param hides the directory, or one above, was removed and made again. @returns whether anything below has changed. */
  const walk = async (
    upper: FileHandle,
    lower: FileHandle | undefined,
    path: string,
    depth: number,
    hides: boolean,
  ): Promise<boolean> => {
    if (depth > maximumDepth)
      throw new SkeinError('ResourceExhausted', `${path}: more than ${maximumDepth} directories deep`);
    let any = false;
    for (const name of hides && lower ? await namesOf(lower, maximumChanges - changes.length) : []) {
      if (await statAt(upper, name)) continue;
      changes.push({ Path: posix.join(path, name), Kind: changeKind.deleted });
      any = true;
    }
    for (const name of await namesOf(upper, maximumChanges - changes.length)) {
      const inside = posix.join(path, name);
      const found = await statAt(upper, name);
      if (!found || mountPoints.has(inside) || changes.length >= maximumChanges) continue;
      if (isWhiteout(found)) {
        changes.push({ Path: inside, Kind: changeKind.deleted });
        any = true;
        continue;
      }
      const isInImage = lower !== undefined && (await statAt(lower, name)) !== undefined;
      const place = changes.push({ Path: inside, Kind: isInImage ? changeKind.modified : changeKind.added }) - 1;
      await using upperChild = await openDirectoryAt(upper, name);
      await using lowerChild = lower && (await openDirectoryAt(lower, name));
      const inner = upperChild
        ? await walk(upperChild, lowerChild, inside, depth + 1, hides || isOpaque(at(upper, name)))
        : true;
      const leadsToMounts = [...mountPoints].some((point) => point.startsWith(`${inside}/`));
      // A directory that contains nothing but mount points is not a change.
      if (!inner && leadsToMounts) changes.splice(place, 1);
      else any = true;
    }
    return any;
  };
  await using upper = await own.directory('/');
  await using lower = await image?.directory('/');
  await walk(upper, lower, '/', 0, false);
  return changes;
}

async function namesOf(directory: FileHandle, maximum: number): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of entriesOf(directory)) {
    if (names.length >= maximum) break;
    names.push(name);
  }
  return names.sort();
}

async function statAt(directory: FileHandle, name: string): Promise<Awaited<ReturnType<typeof lstat>> | undefined> {
  return await lstat(at(directory, name)).catch(ifCode('ENOENT'));
}

/** A character device 0:0 is overlayfs' whiteout (kernel Documentation/filesystems/overlayfs.rst). */
function isWhiteout(stat: Awaited<ReturnType<typeof lstat>>): boolean {
  return stat.isCharacterDevice() && Number(stat.rdev) === 0;
}
