/** The one way to change a stored file. A crash, a power loss or a full disk leaves the old content or the new one. */
import {
  closeSync,
  existsSync,
  fchmodSync,
  fsync,
  fsyncSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';

type Content = string | Uint8Array;
/** The steps of a change. The caller flushes each file descriptor that they yield. */
type Steps = Generator<number, void>;

/** Ends the name of a file that is not complete yet. */
export const unfinishedSuffix = '.new';
const ownerOnly = { file: 0o600, directory: 0o700 } as const;
const flush = promisify(fsync);

/** Replaces a file. It is on the disk when this returns. */
export function writeDurablySync(path: string, content: Content, mode: number = ownerOnly.file): void {
  flushEach(replace(path, content, mode));
}

/** Like `writeDurablySync`, but waits for the disk outside the event loop. Writes to one path must not overlap. */
export async function writeDurably(path: string, content: Content, mode: number = ownerOnly.file): Promise<void> {
  for (const descriptor of replace(path, content, mode)) await flush(descriptor);
}

/** Replaces a file without waiting for the disk. A power loss may damage it, so its reader must work without it. */
export function writeCache(path: string, content: Content): void {
  Array.from(replace(path, content, ownerOnly.file));
}

/** Renames a file within its directory. */
export function renameDurably(from: string, to: string): void {
  renameSync(from, to);
  flushEach(directoryOf(to));
}

/** Removes a file, if it exists. */
export function removeDurably(path: string): void {
  if (!existsSync(path)) return;
  rmSync(path);
  flushEach(directoryOf(path));
}

/** Creates a directory and its parents, unless they exist. */
export function makeDirectoryDurably(path: string, mode: number = ownerOnly.directory): void {
  if (existsSync(path)) return;
  makeDirectoryDurably(dirname(path), mode);
  mkdirSync(path, { recursive: true, mode });
  flushEach(directoryOf(path));
}

function flushEach(steps: Steps): void {
  for (const descriptor of steps) fsyncSync(descriptor);
}

function* replace(path: string, content: Content, mode: number): Steps {
  const unfinished = path + unfinishedSuffix;
  const file = openSync(unfinished, 'w', mode);
  let isInPlace = false;
  try {
    // A crash may have left the file with another mode.
    fchmodSync(file, mode);
    writeFileSync(file, content);
    yield file;
    renameSync(unfinished, path);
    isInPlace = true;
  } finally {
    closeSync(file);
    if (!isInPlace) rmSync(unfinished, { force: true });
  }
  yield* directoryOf(path);
}

function* directoryOf(path: string): Steps {
  const directory = openSync(dirname(path), 'r');
  try {
    yield directory;
  } finally {
    closeSync(directory);
  }
}
