/** Writes the files that describe a directory of packages and archives: apt's lists, the install script, and the checksums. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Signer } from './signing.ts';

const indexes = ['SHA256SUMS', 'SHA256SUMS.sig', 'Packages', 'Release', 'InRelease', 'skein.gpg', 'install.sh'];

interface File {
  readonly name: string;
  readonly size: number;
  readonly sum: string;
}

/** A build that is cut short then leaves no index that describes other files. */
export function removeIndexes(directory: string): void {
  for (const name of indexes) rmSync(join(directory, name), { force: true });
}

/**
 * The directory has no subdirectories, so that it fits any web server, and the files of a release on GitHub.
 * @param names of the packages and archives.
 */
export function writeIndexes(directory: string, names: readonly string[], url = '', signer?: Signer): void {
  const describe = (name: string): File => {
    const bytes = readFileSync(join(directory, name));
    return { name, size: bytes.length, sum: hash('sha256', bytes) };
  };
  const files = names.map(describe);
  const add = (name: string, contents: string | Buffer): File => {
    writeFileSync(join(directory, name), contents);
    const file = describe(name);
    files.push(file);
    return file;
  };
  const ending = (suffix: string): File[] => files.filter(({ name }) => name.endsWith(suffix));

  if (ending('.deb').length > 0) {
    const paragraphs = ending('.deb').map((file) => paragraphOf(directory, file));
    const release = releaseOf(add('Packages', paragraphs.join('\n')));
    add('Release', release);
    if (signer) add('InRelease', signer.clearSigned(release));
  }
  if (ending('.tar.gz').length > 0) {
    const script = readFileSync(join(import.meta.dirname, 'install.sh'), 'utf8');
    const archives = sumsOf(ending('.tar.gz'));
    add('install.sh', script.replace('@URL@', url).replace('@ARCHIVES@', archives));
  }
  if (signer) add('skein.gpg', signer.publicKey());
  const sums = sumsOf(files);
  if (signer) writeFileSync(join(directory, 'SHA256SUMS.sig'), signer.detachedSignature(sums));
  writeFileSync(join(directory, 'SHA256SUMS'), sums);
}

const sumsOf = (files: readonly File[]): string => files.map(({ sum, name }) => `${sum}  ${name}\n`).join('');

function paragraphOf(directory: string, { name, size, sum }: File): string {
  const control = execFileSync('dpkg-deb', ['--field', join(directory, name)], { encoding: 'utf8' });
  return `${control}Filename: ${name}\nSize: ${size}\nSHA256: ${sum}\n`;
}

const releaseOf = ({ name, size, sum }: File): string => `Origin: Skein
Label: Skein
Date: ${new Date().toUTCString().replace('GMT', '+0000')}
SHA256:
 ${sum} ${size} ${name}
`;
