/** Saves a download under the name that the user gave. */
import type { Stats } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { CommandError } from '../../base/command-error.ts';

/**
 * A file gets its name only when it is complete, so a failure leaves the earlier one. Devices and pipes are written in place.
 * @param mode by default that of the earlier file.
 */
export async function saveDownload(path: string, download: () => Promise<Readable>, mode?: number): Promise<void> {
  const cannotWrite = (cause: Error): never => {
    throw new CommandError(`cannot write ${path}: ${cause.message}`, 1, { cause });
  };
  const earlier = await stat(path).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? undefined : cannotWrite(error),
  );
  // /dev/stdout may stand for a file that the shell has opened.
  const isInPlace = earlier !== undefined && (!earlier.isFile() || /^\/(dev\/(std|fd\/)|proc\/)/.test(path));
  const target = earlier && !isInPlace ? await realpath(path) : path;
  const part = isInPlace ? undefined : await openPart(target, earlier, mode).catch(cannotWrite);
  await using file = part?.file ?? (await open(path, 'w').catch(cannotWrite));
  try {
    await pipeline(await download(), file.createWriteStream({ flush: part !== undefined }));
    if (part) await rename(part.path, target);
  } catch (error) {
    if (part) await rm(part.path, { force: true });
    throw error instanceof Error && 'syscall' in error && error.syscall === 'write' ? cannotWrite(error) : error;
  }
}

/** @returns undefined if the target cannot be replaced. */
async function openPart(target: string, earlier: Stats | undefined, mode: number | undefined) {
  const path = `${target}.${process.pid}.part`;
  try {
    return { path, file: await open(path, 'wx', mode ?? earlier?.mode) };
  } catch (error) {
    // The user may own the file, but not its directory.
    if (earlier && mode === undefined && (error as NodeJS.ErrnoException).code === 'EACCES') return undefined;
    throw error;
  }
}
