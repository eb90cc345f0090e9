/** Builds the archive with the command for one system. It unpacks to the directory `skein`, and needs nothing else. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Origin, putProgram, root, type System, Tree } from './program.ts';

export function buildArchive(system: System, origin: Origin, file: string): void {
  using tree = new Tree();
  tree.put('skein/THIRD-PARTY-LICENSES', putProgram(tree, 'skein', system, origin));
  tree.put('skein/LICENSE', readFileSync(join(root, 'LICENSE')));
  if (file.endsWith('.zip')) execFileSync('zip', ['--quiet', '--recurse-paths', file, 'skein'], { cwd: tree.path });
  else execFileSync('tar', ['--owner=0', '--group=0', '--numeric-owner', '-czf', file, 'skein'], { cwd: tree.path });
}
