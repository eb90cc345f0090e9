/** Moves a directory of user data, so that it is complete in one place or the other after any crash. */
import { execFile } from 'node:child_process';
import { existsSync, lstatSync, readlinkSync, statSync, symlinkSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { promisify } from 'node:util';
import { SkeinError } from '../../base/index.ts';
import { renameDurably } from '../../base/state/index.ts';
import { mountsBelow } from '../../runtime/container/index.ts';

const run = promisify(execFile);
const copyTimeoutMs = 48 * 3600_000;

/** Ends the name of a copy that may be incomplete. */
export const partialSuffix = '.partial';
/** Ends the name of a directory that has a complete copy on another file system. */
export const copiedSuffix = '.copied';

/** Also true for a link that leads nowhere. */
export const isPresent = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

export const existingPart = (path: string): string => (existsSync(path) ? path : existingPart(dirname(path)));
/** @returns the file system that has the path, or would get it. */
export const deviceOf = (path: string): number => statSync(existingPart(path)).dev;

/** @returns where a symbolic link leads; undefined for anything else. */
export const linkTarget = (path: string): string | undefined =>
  lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() ? resolve(dirname(path), readlinkSync(path)) : undefined;

/** Renames `from`. To another file system it is copied, and stays with `copiedSuffix`. Safe to repeat. */
export async function moveDirectory(from: string, to: string, copying: () => void): Promise<void> {
  const target = linkTarget(from);
  if (target !== undefined && !isPresent(to)) symlinkSync(target, to);
  if (target !== undefined && linkTarget(to) === target) await rm(from);
  if (!isPresent(from)) return completeCopy(from, to);
  if (isPresent(to))
    throw new SkeinError('Conflict', `cannot move ${from}, because ${to} exists: move one of them away`);
  await requireUnmounted(from);
  try {
    renameDurably(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
    copying();
    await copy(from, to + partialSuffix);
    renameDurably(from, from + copiedSuffix);
    completeCopy(from, to);
  }
}

/** Takes the last step of `moveDirectory`, if only that one is left. */
export function completeCopy(from: string, to: string): void {
  if (isPresent(from + copiedSuffix) && isPresent(to + partialSuffix) && !isPresent(to))
    renameDurably(to + partialSuffix, to);
}

async function copy(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  try {
    // A copy that outlived a killed command would write into the next attempt's copy.
    const cp = ['cp', '--archive', '--reflink=auto', '--no-target-directory', from, to];
    await run('setpriv', ['--pdeathsig', 'KILL', ...cp], { timeout: copyTimeoutMs });
    await run('sync', ['--file-system', to], { timeout: copyTimeoutMs });
  } catch (error) {
    await rm(to, { recursive: true, force: true });
    const [reason] = ((error as { stderr?: string }).stderr || String(error)).split('\n');
    throw new SkeinError('Unknown', `cannot copy ${from}, which is unchanged: ${reason}`, { cause: error });
  }
}

/** @returns a mount point at or below the path. */
export async function mountIn(path: string): Promise<string | undefined> {
  if (linkTarget(path) !== undefined) return undefined;
  return (await mountsBelow(dirname(path)))[0];
}

export async function requireUnmounted(path: string): Promise<void> {
  const mounted = await mountIn(path);
  if (mounted !== undefined) throw new SkeinError('Conflict', `${mounted} is a mount point: unmount it first`);
}
