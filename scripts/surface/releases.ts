/** The records of releases. They are committed, so that the check needs no git history. */
import { execFileSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { declarationsOf, type ReleasedLibraries } from './libraries.ts';
import { namesOf } from './names.ts';

export interface Release extends ReleasedLibraries {
  readonly names: readonly string[];
}

export function readReleases(folder: string): Release[] {
  const files = globSync('*.json', { cwd: folder }).sort();
  if (files.length === 0) throw new Error(`${folder} has no releases: restore it from git`);
  return files.map((file) => JSON.parse(readFileSync(join(folder, file), 'utf8')) as Release);
}

/** Reads the commit itself, never the working tree. @returns the new file, which is named after the version. */
export async function recordRelease(root: string, revision: string, folder: string): Promise<string> {
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
  const commit = git('rev-parse', '--verify', '--short=7', `${revision}^{commit}`);
  const { version } = JSON.parse(git('show', `${commit}:packages/skein/package.json`)) as { version: string };
  if (version.endsWith('-dev'))
    throw new Error(`commit ${commit} has the version ${version}: record the commit of a release`);
  const tree = mkdtempSync(join(tmpdir(), 'skein-release-'));
  try {
    git('archive', '--output', join(tree, 'source.tar'), commit);
    execFileSync('tar', ['-xf', 'source.tar'], { cwd: tree });
    symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'));
    const release: Release = { commit, names: await namesOf(tree), declarations: declarationsOf(tree) };
    const file = join(folder, `${version}.json`);
    writeFileSync(file, `${JSON.stringify(release, undefined, 2)}\n`);
    return file;
  } finally {
    rmSync(tree, { recursive: true });
  }
}
