/**
 * `npm run package [TARGET...]` fills dist with all that a release publishes, or with the named packages and archives.
 * docs/internals/releasing.md describes the files, and the variables that this reads.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { buildArchive } from './archive.ts';
import { buildDebianPackage } from './debian.ts';
import { removeIndexes, writeIndexes } from './indexes.ts';
import { build, nodePackages, type Origin, root, type System } from './program.ts';
import { Signer } from './signing.ts';

interface Target {
  readonly target: string;
  readonly file: string;
  readonly write: (origin: Origin, path: string) => Promise<void> | void;
}

/** The files are named after the release alone, so each build replaces the one before. */
const [release] = build.version.split('+');
const targets: readonly Target[] = [
  ...(['amd64', 'arm64'] as const).map(
    (target): Target => ({
      target,
      file: `skein_${release}_${target}.deb`,
      write: (origin, path) => buildDebianPackage(target, origin, path),
    }),
  ),
  ...(Object.keys(nodePackages) as System[]).map(
    (target): Target => ({
      target,
      file: `skein-${release}-${target}.${target.startsWith('windows-') ? 'zip' : 'tar.gz'}`,
      write: (origin, path) => buildArchive(target, origin, path),
    }),
  ),
];

function chosen(words: readonly string[]): readonly Target[] {
  const known = targets.map(({ target }) => target);
  const unknown = words.find((word) => !known.includes(word));
  if (unknown !== undefined) throw new Error(`unknown target ${unknown}: use ${known.join(', ')}`);
  return targets.filter(({ target }) => words.length === 0 || words.includes(target));
}

/** The install script has the URL between quotes, and the command downloads from no other kind. */
function checkedUrl(url: string): string {
  if (!/^(https:\/\/[\w.:[\]-]+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?)(\/[\w.~%+@/-]*)?$/.test(url))
    throw new Error(`invalid SKEIN_PACKAGE_URL ${url}: give a directory, such as https://example.com/skein`);
  return url.replace(/\/+$/, '');
}

async function main(): Promise<void> {
  const { SKEIN_PACKAGE_DIRECTORY, SKEIN_PACKAGE_URL, SKEIN_SIGNING_KEY } = process.env;
  // The programs that this starts have no use for it.
  delete process.env.SKEIN_SIGNING_KEY;
  const directory = resolve(SKEIN_PACKAGE_DIRECTORY || join(root, 'dist'));
  const wanted = chosen(process.argv.slice(2));
  const url = SKEIN_PACKAGE_URL ? checkedUrl(SKEIN_PACKAGE_URL) : undefined;
  using signer = SKEIN_SIGNING_KEY ? new Signer(SKEIN_SIGNING_KEY) : undefined;
  if (url && !signer) console.warn('SKEIN_SIGNING_KEY is not set, so nothing is signed');
  // The files of a package get their modes from it.
  process.umask(0o022);
  mkdirSync(directory, { recursive: true });
  removeIndexes(directory);
  for (const { file, write } of wanted) {
    const unfinished = join(directory, `.${file}`);
    // zip would add to it.
    rmSync(unfinished, { force: true });
    await write({ url, key: signer?.key }, unfinished);
    renameSync(unfinished, join(directory, file));
    console.log(join(directory, file));
  }
  const present = targets.map(({ file }) => file).filter((file) => existsSync(join(directory, file)));
  writeIndexes(directory, present, url, signer);
}

await main().catch((error: Error) => {
  console.error(`npm run package: ${error.message}`);
  process.exitCode = 1;
});
