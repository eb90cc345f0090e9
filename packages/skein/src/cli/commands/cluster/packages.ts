/** Finds the packages to install: in files, in directories, at URLs, or where this command came from. */
import { hash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import { inputLimits } from '../../../base/input/limited.ts';
import { readUserFile } from '../../client/settings.ts';
import type { Context } from '../../command/command.ts';
import { type Checked, unsupported } from './checks.ts';
import { compareVersions, type Package, readPackage } from './deb.ts';
import { type Downloader, download, NotFound } from './download.ts';
import { packageOn } from './install.ts';
import { type Origin, readOrigin } from './origin.ts';
import { refuse } from './report.ts';
import { isSignedBy } from './signature.ts';
import type { Surveyed } from './survey.ts';

const fileName = /^skein_[\w.+~-]+_([a-z\d]+)\.deb$/;
const howToGet =
  'Download it from a release, or run "npm run package" in a checkout of Skein. Then give --package FILE, DIRECTORY or URL';
const distrust = 'Try again, because a release may be under way. If the error stays, tell its publishers.';

/** Architecture → package. */
export type Packages = ReadonlyMap<string, Package>;

type Loader = Downloader & Pick<Context, 'out'> & { readonly origin: Origin };

/** @returns the first of the usual directories that has a package, or else the command's origin. @throws CommandError */
export function defaultSource({ err }: Pick<Context, 'err'>, directory = process.cwd(), origin = readOrigin()): string {
  // The bundle is in packages/skein/dist.
  const checkout = resolve(import.meta.dirname, '../../..');
  const built = existsSync(join(checkout, 'packaging/build.ts')) ? [join(checkout, 'dist')] : [];
  const places = [...new Set([directory, join(directory, 'dist'), ...built])];
  const found = places.find((place) => isDirectory(place) && readdirSync(place).some((name) => fileName.test(name)));
  const source = found ?? origin.place;
  if (source === undefined)
    throw new CommandError(`found no skein_VERSION_ARCHITECTURE.deb in ${places.join(' or ')}.\n${howToGet}`);
  if (origin.place !== undefined && !isOrigin(source, origin))
    err.write(
      `Warning: taking the package in ${source}, unverified. For the published one, give --package ${origin.place}\n`,
    );
  return source;
}

const isUrl = (source: string): boolean => /^\w+:\/\//.test(source);
const directoryOf = (source: string): string => (isUrl(source) ? source : resolve(source)).replace(/\/*$/, '/');
const isOrigin = (source: string, { place }: Origin): boolean =>
  place !== undefined && directoryOf(source) === directoryOf(place);

const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** @throws CommandError if a host can run no package, or if its package is missing. */
export function packagesFor(
  { environment, out, signal }: Context,
  hosts: readonly Checked[],
  sources: readonly string[],
): Promise<Packages> {
  refuse(hosts.flatMap(unsupported));
  return loadPackages(
    sources,
    hosts.map(({ facts }) => facts.architecture),
    { environment, out, signal, origin: readOrigin() },
  );
}

/** A new host needs the version that the managers run, but the origin may have a later one by now. So a manager's copy comes first. */
export async function packagesForNewcomer(
  context: Context,
  host: Checked,
  managers: readonly Surveyed[],
  sources: readonly string[],
): Promise<Packages> {
  refuse(unsupported(host));
  const { architecture } = host.facts;
  const origin = readOrigin();
  for (const { server, facts } of sources.every((source) => isOrigin(source, origin)) ? managers : []) {
    context.out.write(`${server.name}: reading its package\n`);
    const found = await packageOn(server, { version: facts.installed, architecture });
    if (found) return new Map([[architecture, found]]);
  }
  return await packagesFor(context, [host], sources);
}

export function packageFor({ server, facts }: Checked, packages: Packages): Package {
  const found = packages.get(facts.architecture);
  if (!found) throw new Error(`no package was loaded for ${server.name}`);
  return found;
}

/** @returns the newest version, for each architecture. @throws CommandError if one of them lacks it. */
export async function loadPackages(
  sources: readonly string[],
  architectures: readonly string[],
  loader: Loader,
): Promise<Packages> {
  const isWanted = (name: string): boolean => architectures.includes(fileName.exec(name)?.[1] ?? '');
  const newest = new Map<string, Package>();
  for (const source of sources) {
    for await (const each of packagesAt(source, isWanted, loader)) {
      const rival = newest.get(each.architecture);
      if (!architectures.includes(each.architecture)) continue;
      if (!rival || compareVersions(each.version, rival.version) > 0) newest.set(each.architecture, each);
    }
  }
  const missing = architectures.find((architecture) => !newest.has(architecture));
  if (missing) throw new CommandError(`found no package for ${missing} in ${sources.join(' or ')}.\n${howToGet}`);
  const chosen = [...newest.values()];
  if (new Set(chosen.map(({ version }) => version)).size > 1) {
    const versions = chosen.map(({ source, version }) => `${source} is ${version}`).join(', and ');
    throw new CommandError(`all hosts need the same version, but ${versions}`);
  }
  return newest;
}

/** @param source a package, or a directory with packages. At a URL, and at the origin, the directory needs checksums. */
async function* packagesAt(
  source: string,
  isWanted: (name: string) => boolean,
  loader: Loader,
): AsyncIterable<Package> {
  if (isUrl(source) ? !/\.deb(\?|$)/.test(source) : isOrigin(source, loader.origin))
    return yield* verifiedPackages(directoryOf(source), isWanted, loader);
  const files = isDirectory(source) ? readdirSync(source).filter(isWanted) : [''];
  for (const file of isUrl(source) ? [source] : files.map((name) => resolve(source, name)))
    yield await readPackage(file, await contentOf(file, loader));
}

async function* verifiedPackages(
  directory: string,
  isWanted: (name: string) => boolean,
  loader: Loader,
): AsyncIterable<Package> {
  const get = (file: string): Promise<Buffer> =>
    contentOf(file, loader).catch((cause: unknown) => {
      if (!(cause instanceof CommandError) || !isOrigin(directory, loader.origin)) throw cause;
      throw new CommandError(`${cause.message}\nThis command was installed from there. ${howToGet}`, 1, { cause });
    });
  const sums = await get(`${directory}SHA256SUMS`);
  const isSigned = await checkSignature(directory, sums, loader);
  for (const [, sum, name = ''] of sums.toString().matchAll(/^([\da-f]{64}) [ *](\S+)/gm)) {
    if (!isWanted(name)) continue;
    const file = directory + name;
    const bytes = await get(file);
    if (hash('sha256', bytes) !== sum)
      throw new CommandError(`${file} does not match SHA256SUMS. Nothing was installed.\n${distrust}`);
    loader.out.write(
      `${name} matches its ${isSigned ? 'signed checksum' : 'checksum, whose signature was not checked'}\n`,
    );
    yield await readPackage(file, bytes);
  }
}

/** @returns whether the checksums are signed. Only a directory that the user has chosen may lack the signature. */
async function checkSignature(directory: string, sums: Buffer, loader: Loader): Promise<boolean> {
  const { key } = loader.origin;
  if (key === undefined) return false;
  const file = `${directory}SHA256SUMS.sig`;
  const signature = await contentOf(file, loader).catch((cause: unknown) => {
    if (!(cause instanceof CommandError)) throw cause;
    // Release 0.4.0 has no signature.
    if (cause instanceof NotFound && !isOrigin(directory, loader.origin)) return undefined;
    throw new CommandError(`${cause.message}\nNothing was installed, because this command needs that signature.`, 1, {
      cause,
    });
  });
  if (signature === undefined) return false;
  if (isSignedBy(key, sums, signature)) return true;
  throw new CommandError(
    `${file} is not a signature of SHA256SUMS by the key that came with this command. Nothing was installed.\n${distrust} If they have announced a new key, install the command again.`,
  );
}

async function contentOf(file: string, loader: Loader): Promise<Buffer> {
  if (!isUrl(file)) return readUserFile(file, inputLimits.package);
  if (!/SHA256SUMS(\.sig)?$/.test(file)) loader.out.write(`Downloading ${file}\n`);
  return await download(file, loader);
}
