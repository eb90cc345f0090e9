/** Builds the Debian package, once for each build of the program. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');
const ownArchitecture = process.arch === 'arm64' ? 'arm64' : 'amd64';

/** `$0` is the package, and `$2` its architecture. The rename lets another test go on reading the one before. */
const script = `
if [ -e "$0" ] && [ -z "$(find packaging packages/skein/bin packages/skein/dist -newer "$0")" ]; then exit; fi
built=$(DPKG_DEB_COMPRESSOR_TYPE=none SKEIN_PACKAGE_DIRECTORY="$0.new" "$1" --conditions=source packaging/build.ts "$2")
mv "$(echo "$built" | tail -n 1)" "$0"`;

/** @returns the package's file. */
export function buildPackage(architecture: 'amd64' | 'arm64' = ownArchitecture): string {
  const folder = join(root, 'dist/test');
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `skein_${architecture}.deb`);
  // Several test files may ask at once.
  execFileSync('flock', [`${file}.lock`, 'sh', '-ec', script, file, process.execPath, architecture], {
    cwd: root,
    encoding: 'utf8',
  });
  return file;
}
