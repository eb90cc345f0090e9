/** Builds the archive with the command for one system. It unpacks to the directory `skein`, and needs nothing else. */
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cache, type Origin, putProgram, root, type System, Tree } from './program.ts';

const debianArchitectures: Partial<Record<System, string>> = { 'linux-x64': 'amd64', 'linux-arm64': 'arm64' };

export function buildArchive(system: System, origin: Origin, file: string): void {
  using tree = new Tree();
  const architecture = debianArchitectures[system];
  const licences = [putProgram(tree, 'skein', system, origin), architecture && putLibatomic(tree, architecture)];
  tree.put('skein/THIRD-PARTY-LICENSES', licences.join('\n'));
  tree.put('skein/LICENSE', readFileSync(join(root, 'LICENSE')));
  if (file.endsWith('.zip')) execFileSync('zip', ['--quiet', '--recurse-paths', file, 'skein'], { cwd: tree.path });
  else execFileSync('tar', ['--owner=0', '--group=0', '--numeric-owner', '-czf', file, 'skein'], { cwd: tree.path });
}

/** Node links libatomic. A minimal system lacks it, and a user without root cannot install it. @returns its licence. */
function putLibatomic(tree: Tree, architecture: string): string {
  const unpacked = join(cache, `libatomic-${architecture}`);
  const unpack = ['unpack', `bookworm/${architecture}`, unpacked, 'libatomic1', 'gcc-12-base'];
  if (!existsSync(unpacked)) execFileSync('sh', [join(root, 'scripts/debian-archive.sh'), ...unpack]);
  const [library] = globSync('usr/lib/*/libatomic.so.1', { cwd: unpacked });
  if (library === undefined) throw new Error(`${unpacked} has no libatomic: remove that directory`);
  tree.put('skein/lib/libatomic.so.1', readFileSync(join(unpacked, library)));
  return [
    `${'='.repeat(79)}\nlibatomic of GCC 12 (GPL-3.0-or-later WITH GCC-exception-3.1)`,
    'From Debian 12, unchanged. Its source is the package gcc-12 there: https://snapshot.debian.org/package/gcc-12/',
    readFileSync(join(unpacked, 'usr/share/doc/gcc-12-base/copyright'), 'utf8'),
    readFileSync('/usr/share/common-licenses/GPL-3', 'utf8'),
  ].join('\n\n');
}
