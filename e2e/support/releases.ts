/** The released versions of Skein, built from this repository's history. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');
const cache = join(root, 'node_modules/.cache/releases');

export const commits = {
  preview: '1eadc96',
  '0.1.0': '6ed207d',
  '0.2.0': 'd81713e',
  '0.3.0': 'e557f58',
  '0.4.0': '13c20e8',
  '0.5.0': 'a797a0f',
} as const;
export type Release = keyof typeof commits;
/** The oldest first. */
export const releases = Object.keys(commits) as Release[];

/** Builds a part of a release, unless an earlier run did. @returns its path. */
function build(release: Release, part: 'bin/skein' | 'skein.deb'): string {
  const commit = commits[release];
  if (spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root }).status !== 0)
    throw new Error(`this test builds commit ${commit}, which this clone lacks: run "git fetch --unshallow"`);
  mkdirSync(cache, { recursive: true });
  const target = join(cache, commit);
  // Several test files may ask at once.
  const script = join(import.meta.dirname, 'build-release.sh');
  execFileSync('flock', [`${target}.lock`, 'sh', script, commit, target, part], { encoding: 'utf8' });
  return join(target, part);
}

/** @returns the command `skein` of a release. */
export const releaseBinary = (release: Release): string => build(release, 'bin/skein');

/** @returns the Debian package of a release. The preview had none. */
export const releasePackage = (release: Exclude<Release, 'preview'>): string => build(release, 'skein.deb');
