/** Builds the Debian package. */
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';

/** @returns the package's file. */
export function buildPackage(): string {
  const output = execFileSync(process.execPath, ['--conditions=source', 'packaging/build.ts', architecture], {
    cwd: root,
    encoding: 'utf8',
    env: { ...process.env, DPKG_DEB_COMPRESSOR_TYPE: 'none' },
  });
  return output.trim().split('\n').at(-1) ?? '';
}
