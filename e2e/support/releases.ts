/** The released versions of Skein, built from this repository's history. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');
const cache = join(root, 'node_modules/.cache/releases');

/** The commit of a release. */
export type Release = '1eadc96' | '6ed207d' | 'd81713e';

/** Builds a release, unless an earlier run did. @returns its directory. */
function buildRelease(release: Release): string {
  if (spawnSync('git', ['cat-file', '-e', `${release}^{commit}`], { cwd: root }).status !== 0)
    throw new Error(`this test builds commit ${release}, which this clone lacks: run "git fetch --unshallow"`);
  mkdirSync(cache, { recursive: true });
  const target = join(cache, release);
  // Several test files may ask at once.
  const script = join(import.meta.dirname, 'build-release.sh');
  execFileSync('flock', [`${target}.lock`, 'sh', script, release, target], { encoding: 'utf8' });
  return target;
}

/** @returns the command `skein` of a release. */
export const releaseBinary = (release: Release): string => join(buildRelease(release), 'bin/skein');

/** @returns the Debian package of a release. The first one had none. */
export const releasePackage = (release: Exclude<Release, '1eadc96'>): string =>
  join(buildRelease(release), 'skein.deb');
