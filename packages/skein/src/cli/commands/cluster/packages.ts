/** Finds the packages to install: in files, in directories, at URLs, or where this command came from. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import type { Context } from '../../command/command.ts';
import { type Checked, unsupported } from './checks.ts';
import { checkedPackage, howToGet, type Loader, readChecksums } from './checksums.ts';
import { compareVersions, type Package } from './deb.ts';
import { packageOn } from './install.ts';
import { directoryOf, isOrigin, isUrl, readOrigin } from './origin.ts';
import { refuse } from './report.ts';
import type { Surveyed } from './survey.ts';

const fileName = /^skein_[\w.+~-]+_([a-z\d]+)\.deb$/;

/** Architecture → package. */
export type Packages = ReadonlyMap<string, Package>;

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
    err.write(`Warning: taking the package in ${source}. For the published one, give --package ${origin.place}\n`);
  return source;
}

/** A forgotten package must not pass for the newest release. @returns a line for an upgrade that has nothing to do. */
export function originAdvice(sources: readonly string[], origin = readOrigin()): string {
  if (origin.place === undefined || sources.some((source) => isOrigin(source, origin))) return '';
  return `That is the version in ${sources.join(' and ')}. For the newest release, give --package ${origin.place}\n`;
}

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
    context.out.write(`${server.name}: has no intact copy\n`);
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
  if (isUrl(source) && /\.deb(\?|$)/.test(source)) return yield await checkedPackage(source, undefined, loader);
  if (/\.(tar\.gz|zip)$/.test(source) && !isDirectory(source))
    throw new CommandError(`${source} is an archive, but the servers need Skein's Debian package.\n${howToGet}`);
  if (isUrl(source) || isOrigin(source, loader.origin)) {
    const directory = directoryOf(source);
    const checksums = await readChecksums(directory, loader);
    for (const name of checksums.sums.keys().filter(isWanted))
      yield await checkedPackage(directory + name, checksums, loader);
    return;
  }
  if (!existsSync(source)) throw new CommandError(`--package "${source}" names no file or directory.\n${howToGet}`);
  const [directory, names] = isDirectory(source)
    ? [directoryOf(source), readdirSync(source).filter(isWanted)]
    : [directoryOf(dirname(source)), [basename(source)]];
  const checksums = existsSync(`${directory}SHA256SUMS`) ? await readChecksums(directory, loader) : undefined;
  for (const name of names) yield await checkedPackage(directory + name, checksums, loader);
}
