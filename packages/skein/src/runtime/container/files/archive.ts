/** `docker cp`: reads and writes a container's files as tar archives. */
import { constants } from 'node:fs';
import { chmod, type FileHandle, lchown, link, lstat, lutimes, mkdir, open, symlink } from 'node:fs/promises';
import { posix } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract, type Header } from 'tar-stream';
import { invalid, SkeinError } from '../../../base/index.ts';
import { decompressed } from '../../images/archive.ts';
import { mknod } from '../libc.ts';
import type { PathStat, UnpackOptions } from '../types.ts';
import { padded } from './padding.ts';
import { at, holdAt, type RootDirectory, removeAt } from './root-directory.ts';
import { sendTar } from './tar.ts';

/** Bits of Go's fs.FileMode, which Docker uses in JSON. */
const goMode = {
  directory: 2 ** 31,
  link: 2 ** 27,
  device: 2 ** 26,
  pipe: 2 ** 25,
  socket: 2 ** 24,
  setUserId: 2 ** 23,
  setGroupId: 2 ** 22,
  characterDevice: 2 ** 21,
  sticky: 2 ** 20,
} as const;
const writeFlags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
/** Each write is a trip to another thread, so it takes all that has arrived meanwhile, up to this size. */
const writeBytes = 1024 * 1024;

const specialFiles = {
  fifo: constants.S_IFIFO,
  'character-device': constants.S_IFCHR,
  'block-device': constants.S_IFBLK,
} as const;

type Options = Pick<UnpackOptions, 'keepKinds'> & { readonly owner?: { uid: number; gid: number } | undefined };

/**
 * A path that ends in `/` or `/.` means a directory, also behind a link (moby: PreserveTrailingDotOrSeparator).
 * @returns an open directory, the path's name in it, and its name for the client.
 */
async function locate(root: RootDirectory, path: string): Promise<{ parent: FileHandle; name: string; shown: string }> {
  const clean = posix.resolve('/', path);
  const isInside = posix.basename(path) === '.';
  const shown = isInside ? '.' : posix.basename(clean) || '/';
  if (isInside || clean === '/' || path.endsWith('/')) return { parent: await root.directory(clean), name: '.', shown };
  return { parent: await root.directory(posix.dirname(clean)), name: shown, shown };
}

/** @throws SkeinError NotFound in Docker's words. */
export async function statPath(root: RootDirectory, container: string, path: string): Promise<PathStat> {
  const { parent, name, shown } = await locate(root, path).catch((error: unknown) => {
    if (isNoDirectory(error)) throw new SkeinError('Unknown', `lstat ${path}: not a directory`, { cause: error });
    throw notFound(container, path, error);
  });
  try {
    const stat = await lstat(at(parent, name)).catch((error: unknown) => {
      throw notFound(container, path, error);
    });
    const bits = [
      stat.isDirectory() && goMode.directory,
      stat.isSymbolicLink() && goMode.link,
      (stat.isBlockDevice() || stat.isCharacterDevice()) && goMode.device,
      stat.isCharacterDevice() && goMode.characterDevice,
      stat.isFIFO() && goMode.pipe,
      stat.isSocket() && goMode.socket,
      (stat.mode & 0o4000) !== 0 && goMode.setUserId,
      (stat.mode & 0o2000) !== 0 && goMode.setGroupId,
      (stat.mode & 0o1000) !== 0 && goMode.sticky,
    ].reduce<number>((sum, bit) => sum + (bit === false ? 0 : bit), stat.mode & 0o777);
    return {
      name: shown,
      size: stat.size,
      mode: bits,
      mtime: stat.mtime.toISOString(),
      linkTarget: stat.isSymbolicLink() ? await root.resolve(posix.resolve('/', path)) : '',
    };
  } finally {
    await parent.close();
  }
}

const isNoDirectory = (error: unknown): boolean =>
  error instanceof SkeinError && error.message.startsWith('not a directory');

/** @returns the error in Docker's words, if it is about a missing file. */
export function notFound(container: string, path: string, error: unknown): unknown {
  const code = error instanceof SkeinError ? error.code : (error as NodeJS.ErrnoException).code;
  if (!['NotFound', 'ENOENT', 'ENOTDIR'].includes(String(code))) return error;
  return new SkeinError('NotFound', `Could not find the file ${path} in container ${container}`, { cause: error });
}

/** Archives a path, including its last name, as `sendTar` does. */
export async function readArchive(
  root: RootDirectory,
  path: string,
  target: (archive: Readable) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { parent, name, shown } = await locate(root, path);
  try {
    const options = ['--no-unquote'];
    // Clients put the destination before the root's names, so these begin with a slash, as in dockerd's archives.
    if (shown === '/') options.push('--absolute-names', '--transform=s,^,/,S');
    else if (name === '.') options.push(`--transform=s,^\\.,${shown.replace(/[\\&,]/g, '\\$&')},S`);
    // As with dockerd, these are empty in a copy of the root. Many of their files cannot be read.
    if (posix.resolve('/', path) === '/') options.push('--anchored', '--exclude=./proc/*', '--exclude=./sys/*');
    await sendTar({ directory: parent, name, options }, target, signal);
  } finally {
    await parent.close();
  }
}

/**
 * Unpacks an archive into a directory. It may be compressed.
 * @param options.keepKinds refuses to replace a directory with a non-directory, and the reverse.
 * @throws SkeinError NotFound, InvalidArgument.
 */
export async function writeArchive(
  root: RootDirectory,
  path: string,
  archive: Readable,
  options: Options,
): Promise<void> {
  await using _destination = await root.directory(path).catch((error: unknown) => {
    throw isNoDirectory(error) ? invalid('extraction point is not a directory', error) : error;
  });
  const unpack = extract();
  const feeding = pipeline(padded(decompressed(archive)), unpack).catch((error: unknown) => {
    unpack.destroy(error instanceof Error ? error : new Error(String(error)));
  });
  const base = posix.resolve('/', path);
  /** The directories that lead to the current entry. Each file that is added changes their times. */
  const entered: Header[] = [];
  const leaveAllBut = async (name: string): Promise<void> => {
    for (let last = entered.at(-1); last && !name.startsWith(`${pathOf(base, last)}/`); last = entered.at(-1)) {
      entered.pop();
      await using directory = await root.directory(posix.dirname(pathOf(base, last)));
      await setTime(at(directory, posix.basename(pathOf(base, last))), last);
    }
  };
  for await (const entry of unpack) {
    const whole = pathOf(base, entry.header);
    await leaveAllBut(whole);
    if (entry.header.type === 'directory' && whole !== base) entered.push(entry.header);
    await writeEntry(root, base, entry.header, entry as AsyncIterable<Uint8Array>, options);
    entry.resume();
  }
  await feeding;
  await leaveAllBut('');
}

/** @returns where an entry goes. @throws SkeinError InvalidArgument if its name leads out of `base`. */
function pathOf(base: string, { name }: Header): string {
  const whole = posix.resolve(base, `./${name}`);
  if (posix.join(whole, '/').startsWith(posix.join(base, '/'))) return whole;
  throw invalid(`"${name.replace(/\/$/, '')}" is outside of "${base}"`);
}

function setTime(place: string, { mtime = new Date() }: Header): Promise<void> {
  return lutimes(place, mtime, mtime);
}

async function writeEntry(
  root: RootDirectory,
  base: string,
  header: Header,
  contents: AsyncIterable<Uint8Array>,
  options: Options,
): Promise<void> {
  const whole = pathOf(base, header);
  if (whole === base) return;
  await using parent = await root.directory(posix.dirname(whole), { make: true });
  const place = at(parent, posix.basename(whole));
  const present = await lstat(place).catch(() => undefined);
  const isDirectory = header.type === 'directory';
  if (options.keepKinds && present && present.isDirectory() !== isDirectory) {
    const [what, other] = isDirectory ? ['directory', 'non-directory'] : ['non-directory', 'directory'];
    throw invalid(`cannot overwrite ${other} "${whole}" with ${what}`);
  }
  if (present && !(isDirectory && present.isDirectory())) await removeAt(parent, posix.basename(whole));
  await makeEntry(root, base, place, header, contents, isDirectory && present?.isDirectory() === true);
  const { uid = 0, gid = 0 } = options.owner ?? header;
  await lchown(place, uid, gid);
  await changeMode(parent, posix.basename(whole), header.mode ?? 0o644);
  await setTime(place, header);
}

/**
 * chmod(2) follows links, and the name may be one: a hard link to a symbolic link, or a link that the container has just put
 * there. So the file is held first, and then changed.
 */
async function changeMode(parent: FileHandle, name: string, mode: number): Promise<void> {
  await using held = await holdAt(parent, name);
  if (!(await held.stat()).isSymbolicLink()) await chmod(`/proc/self/fd/${held.fd}`, mode);
}

async function makeEntry(
  root: RootDirectory,
  base: string,
  place: string,
  header: Header,
  contents: AsyncIterable<Uint8Array>,
  isThere: boolean,
): Promise<void> {
  switch (header.type) {
    case 'directory':
      if (!isThere) await mkdir(place);
      return;
    case 'symlink':
      await symlink(header.linkname ?? '', place);
      return;
    case 'link': {
      const target = posix.join(base, posix.normalize(`/${header.linkname ?? ''}`));
      await using directory = await root.directory(posix.dirname(target));
      await link(at(directory, posix.basename(target)), place);
      return;
    }
    case 'file':
    case 'contiguous-file': {
      const file = await open(place, writeFlags, 0o600);
      await pipeline(contents, file.createWriteStream({ highWaterMark: writeBytes }));
      return;
    }
    case 'fifo':
    case 'character-device':
    case 'block-device':
      mknod(place, specialFiles[header.type], header.devmajor ?? 0, header.devminor ?? 0);
      return;
    default:
      throw invalid(`${header.name}: cannot copy a ${header.type}, only files, directories, links, pipes and devices`);
  }
}
