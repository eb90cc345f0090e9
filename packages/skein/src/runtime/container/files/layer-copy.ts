/** Saves the layer of a stopped container as ordinary files. */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';
import type { DataPlace } from '../../../base/containers/rescue-facts.ts';
import { errorText, SkeinError } from '../../../base/index.ts';
import { humanSize } from '../../../base/text/size.ts';
import type { RootDirectory } from './root-directory.ts';

/** Whiteouts are character devices. */
const dropped = '( -path ./tmp -o -path ./var/tmp -o -path ./var/cache -o -type c )'.split(' ');

/** @param root the container's files with those of its image. @param target an empty directory. */
export async function copyLayer(
  upper: string,
  root: RootDirectory,
  places: readonly DataPlace[],
  target: string,
  signal: AbortSignal,
): Promise<void> {
  const run = (file: string, ...words: string[]) =>
    promisify(execFile)(file, words, { cwd: target, env: { PATH: process.env.PATH, LC_ALL: 'C' }, signal });
  try {
    // Hard links take neither time nor space.
    await run('cp', '--archive', '--link', `${upper}/.`, '.');
  } catch (error) {
    if (!`${(error as { stderr?: string }).stderr}${errorText(error)}`.includes('cross-device')) throw error;
    const { bavail, bsize } = await statfs(target);
    const bytes = places.reduce((sum, place) => sum + place.bytes, 0);
    if (bavail * bsize < bytes)
      throw new SkeinError('ResourceExhausted', `the disk of the volumes lacks ${humanSize(bytes)} for them`);
    await run('cp', '--archive', '--reflink=auto', `${upper}/.`, '.');
  }
  await run('find', '.', ...dropped, '-prune', '-exec', 'rm', '-rf', '{}', '+');
  // A database that came with the image has only its changed files in the layer.
  for (const { path } of places.filter(({ hasImageFiles }) => hasImageFiles))
    await run('cp', '--archive', '--update', `${root.path}${path}/.`, `.${path}`);
}
