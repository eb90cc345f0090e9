/** Reads a package from a file or a URL, and verifies it with the checksums of its release. */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import { inputLimits } from '../../../base/input/limited.ts';
import { readUserFile } from '../../client/settings.ts';
import type { Context } from '../../command/command.ts';
import { type Package, readPackage } from './deb.ts';
import { type Downloader, download, NotFound } from './download.ts';
import { isOrigin, isUrl, type Origin } from './origin.ts';
import { isSignedBy } from './signature.ts';

export const howToGet =
  'Download it from a release, or run "npm run package" in a checkout of Skein. Then give --package FILE, DIRECTORY or URL';
const distrustOf = (file: string): string =>
  isUrl(file)
    ? 'Try again, because a release may be under way. If the error stays, tell its publishers.'
    : "Copy the release's files again.";

export type Loader = Downloader & Pick<Context, 'out'> & { readonly origin: Origin };

interface Checksums {
  /** By the name of the file. */
  readonly sums: ReadonlyMap<string, string>;
  readonly isSigned: boolean;
}

export async function readChecksums(directory: string, loader: Loader): Promise<Checksums> {
  const text = await publishedContentOf(`${directory}SHA256SUMS`, loader);
  const lines = text.toString().matchAll(/^([\da-f]{64}) [ *](\S+)/gm);
  return {
    sums: new Map(lines.map(([, sum = '', name = '']) => [name, sum])),
    isSigned: await checkSignature(directory, text, loader),
  };
}

/** Says how far the package could be verified. @throws CommandError if it differs from its checksum. */
export async function checkedPackage(file: string, checksums: Checksums | undefined, loader: Loader): Promise<Package> {
  const name = basename(file);
  const sum = checksums?.sums.get(name);
  const bytes = await publishedContentOf(file, loader);
  if (sum !== undefined && hash('sha256', bytes) !== sum)
    throw new CommandError(`${file} does not match SHA256SUMS. Nothing was installed.\n${distrustOf(file)}`);
  const found = await readPackage(file, bytes);
  const match = checksums?.isSigned ? 'signed checksum' : 'checksum, whose signature was not checked';
  loader.out.write(
    `${name} ${sum === undefined ? 'has no checksum, so it is not verified' : `matches its ${match}`}\n`,
  );
  return found;
}

/** @returns whether the checksums are signed. Only a directory that the user has chosen may lack the signature. */
async function checkSignature(directory: string, sums: Buffer, loader: Loader): Promise<boolean> {
  const { key } = loader.origin;
  if (key === undefined) return false;
  const file = `${directory}SHA256SUMS.sig`;
  const signature = await contentOf(file, loader).catch((cause: unknown) => {
    if (!(cause instanceof CommandError)) throw cause;
    const isMissing = isUrl(file) ? cause instanceof NotFound : !existsSync(file);
    if (isMissing && !isOrigin(directory, loader.origin)) return undefined;
    const refusal = `Nothing was installed, because this command needs that signature.\n${distrustOf(file)}`;
    throw new CommandError(`${cause.message}\n${refusal}`, 1, { cause });
  });
  if (signature === undefined) return false;
  if (isSignedBy(key, sums, signature)) return true;
  throw new CommandError(
    `${file} is not a signature of SHA256SUMS by the key that came with this command. Nothing was installed.\n${distrustOf(file)} If the publishers have announced a new key, install the command again.`,
  );
}

/** The user has not typed the origin, so its errors say why the command looks there. */
function publishedContentOf(file: string, loader: Loader): Promise<Buffer> {
  return contentOf(file, loader).catch((cause: unknown) => {
    const directory = file.slice(0, -basename(file).length);
    if (!(cause instanceof CommandError) || !isOrigin(directory, loader.origin)) throw cause;
    throw new CommandError(`${cause.message}\nThis command was installed from there. ${howToGet}`, 1, { cause });
  });
}

async function contentOf(file: string, loader: Loader): Promise<Buffer> {
  if (!isUrl(file)) return readUserFile(file, inputLimits.package);
  if (!/SHA256SUMS(\.sig)?$/.test(file)) loader.out.write(`Downloading ${file}\n`);
  return await download(file, loader);
}
