/**
 * Resolves paths in a container's root file system with file descriptors. Each step opens one name without following links
 * (openat(2) with O_NOFOLLOW), and links are resolved inside the root. So no link leads out of the root, even if a running
 * container changes it at the same time.
 */
import { constants, type Dirent } from 'node:fs';
import { type FileHandle, mkdir, open, opendir, readlink, rmdir, unlink } from 'node:fs/promises';
import { posix } from 'node:path';
import { ifCode, invalid, SkeinError } from '../../../base/index.ts';

const directoryFlags = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;
/** asm-generic/fcntl.h; Node does not name it. */
export const openPath = 0o10000000;
/** Linux's own limit (path_resolution(7)). */
export const maximumSymlinks = 40;
/** Resolving a path needs one open file per level. */
const maximumDepth = 1_000;
/** Longer files are cut. Real images have a much shorter /etc/passwd. */
const maximumFileBytes = 1024 * 1024;
/** Directory entries per read. */
const entryBatch = 256;

/** @returns the path of a name in an open directory. */
export function at(directory: FileHandle, name: string): string {
  return `/proc/self/fd/${directory.fd}/${name}`;
}

/** Opens a subdirectory. @returns undefined for anything else, such as a link to a directory. */
export async function openDirectoryAt(parent: FileHandle, name: string): Promise<FileHandle | undefined> {
  return await open(at(parent, name), directoryFlags).catch(ifCode('ENOENT', 'ENOTDIR', 'ELOOP'));
}

/**
 * Holds a file of any kind, or a link itself, without opening it. Opening a pipe blocks, and opening a device can act on it.
 */
export async function holdAt(parent: FileHandle, name: string): Promise<FileHandle> {
  return await open(at(parent, name), openPath | constants.O_NOFOLLOW);
}

/** @yields the entries of an open directory in batches, because a container can make it huge. */
export async function* entriesOf(directory: FileHandle): AsyncGenerator<Dirent> {
  yield* await opendir(`/proc/self/fd/${directory.fd}`, { bufferSize: entryBatch });
}

export class RootDirectory implements AsyncDisposable {
  readonly #root: FileHandle;

  /** @param root owned by the new object. */
  constructor(root: FileHandle) {
    this.#root = root;
  }

  /** @param path of the root on this host. It may be a link, such as /proc/1/root. */
  static async open(path: string): Promise<RootDirectory> {
    return new RootDirectory(await open(path, constants.O_RDONLY | constants.O_DIRECTORY));
  }

  /** Leads this process and others to the root, while it is open. */
  get path(): string {
    return `/proc/${process.pid}/fd/${this.#root.fd}`;
  }

  /**
   * Opens a directory, which the caller closes. @param options.make creates missing directories.
   * @throws SkeinError NotFound, InvalidArgument when a part is not a directory.
   */
  async directory(path: string, options: { make?: boolean } = {}): Promise<FileHandle> {
    const rest = partsOf(path);
    const opened: FileHandle[] = [await reopen(this.#root)];
    let links = 0;
    try {
      for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
        if (name === '..') {
          if (opened.length > 1) await opened.pop()?.close();
          continue;
        }
        const current = opened.at(-1) ?? this.#root;
        const target = await linkAt(current, name);
        if (target === undefined) {
          if (opened.length > maximumDepth) throw invalid(`${path}: file name too long`);
          opened.push(await this.#step(current, name, path, options.make ?? false));
          continue;
        }
        links += 1;
        if (links > maximumSymlinks) throw tooManyLinks(path);
        if (target.startsWith('/')) for (const handle of opened.splice(1)) await handle.close();
        rest.unshift(...partsOf(target));
      }
      const found = opened.pop();
      if (found === undefined) throw new Error(`no directory at ${path}`);
      return found;
    } finally {
      for (const handle of opened) await handle.close();
    }
  }

  async #step(current: FileHandle, name: string, path: string, make: boolean): Promise<FileHandle> {
    try {
      return await open(at(current, name), directoryFlags);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT' && make) {
        await mkdir(at(current, name), { mode: 0o755 });
        return await open(at(current, name), directoryFlags);
      }
      if (code === 'ENOENT') throw new SkeinError('NotFound', `no such file or directory: ${path}`, { cause: error });
      if (code === 'ENOTDIR') throw invalid(`not a directory: ${path}`, error);
      throw error;
    }
  }

  /**
   * @returns the text of a regular file, '' if there is nothing at the path. @throws SkeinError InvalidArgument for anything
   * else.
   */
  async readText(path: string): Promise<string> {
    let target = path;
    for (let links = 0; links <= maximumSymlinks; links++) {
      const parent = await this.#directoryIfAny(posix.dirname(target));
      if (parent === undefined) return '';
      await using directory = parent;
      const name = posix.basename(target);
      const link = await linkAt(directory, name);
      if (link === undefined) return await readRegular(directory, name, path);
      // Not normalised: after a link, `..` means the parent of the directory that the link points to.
      target = link.startsWith('/') ? link : `${posix.dirname(target)}/${link}`;
    }
    throw tooManyLinks(path);
  }

  /** @returns the path without links. Names that do not exist stay as they are. @throws SkeinError InvalidArgument for a loop. */
  async resolve(path: string): Promise<string> {
    const rest = partsOf(path);
    let resolved = '/';
    let links = 0;
    for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
      await using parent = await this.#directoryIfAny(resolved);
      const target = parent && name !== '..' ? await linkAt(parent, name) : undefined;
      if (target === undefined) {
        resolved = posix.join(resolved, name);
        continue;
      }
      if (++links > maximumSymlinks) throw tooManyLinks(path);
      if (target.startsWith('/')) resolved = '/';
      rest.unshift(...partsOf(target));
    }
    return resolved;
  }

  #directoryIfAny(path: string): Promise<FileHandle | undefined> {
    return this.directory(path).catch((error: unknown) => {
      if (error instanceof SkeinError) return undefined;
      throw error;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#root.close();
  }
}

/**
 * Removes a name with everything below it. Unlike `rm`, it follows no link that a container puts there meanwhile.
 * @throws SkeinError InvalidArgument instead of emptying another file system.
 */
export async function removeAt(parent: FileHandle, name: string, depth = 0): Promise<void> {
  await using directory = await openDirectoryAt(parent, name);
  if (directory === undefined) return await unlink(at(parent, name));
  if (depth > maximumDepth) throw invalid(`${name}: file name too long`);
  if ((await directory.stat()).dev !== (await parent.stat()).dev)
    throw invalid(`cannot replace ${name}: a volume or another file system is mounted there`);
  for await (const entry of entriesOf(directory)) await removeAt(directory, entry.name, depth + 1);
  await rmdir(at(parent, name));
}

/** Opens exactly the file whose type was checked, so that nothing can replace it in between. */
async function readRegular(directory: FileHandle, name: string, path: string): Promise<string> {
  const found = await holdAt(directory, name).catch(ifCode('ENOENT'));
  if (found === undefined) return '';
  await using held = found;
  const status = await held.stat();
  if (!status.isFile()) throw invalid(`${path} is not a regular file`);
  await using file = await open(`/proc/self/fd/${held.fd}`, constants.O_RDONLY | constants.O_NONBLOCK);
  const length = Math.min(status.size, maximumFileBytes);
  const { bytesRead, buffer } = await file.read(Buffer.alloc(length), 0, length, 0);
  return buffer.toString('utf8', 0, bytesRead);
}

function tooManyLinks(path: string): SkeinError {
  return invalid(`${path}: too many levels of symbolic links`);
}

export function partsOf(path: string): string[] {
  return path.split('/').filter((part) => part !== '' && part !== '.');
}

async function reopen(directory: FileHandle): Promise<FileHandle> {
  return await open(`/proc/self/fd/${directory.fd}`, constants.O_RDONLY | constants.O_DIRECTORY);
}

/** @returns undefined if it is not a link, or a link in /proc without a target for this process. */
async function linkAt(directory: FileHandle, name: string): Promise<string | undefined> {
  return await readlink(at(directory, name)).catch(ifCode('ENOENT', 'EINVAL'));
}
