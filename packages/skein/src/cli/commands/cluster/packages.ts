/** Finds the packages to install: in files, in directories or at URLs. */

import { hash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';
import { inputLimits } from '../../../base/input/limited.ts';
import { withTimeout } from '../../../base/time/clock.ts';
import { readUserFile } from '../../client/settings.ts';
import type { Context } from '../../command/command.ts';
import { type Checked, unsupported } from './checks.ts';
import { compareVersions, type Package, readPackage } from './deb.ts';
import { refuse } from './report.ts';

const downloadMs = 30 * 60_000;
const maximumBytes = 512 * 1024 * 1024;
const fileName = /^skein_[\w.+~-]+_([a-z\d]+)\.deb$/;
const howToGet =
  'Download it from a release, or run "npm run package" in a checkout of Skein. Then give --package FILE, DIRECTORY or URL';

/** Architecture → package. */
export type Packages = ReadonlyMap<string, Package>;

/** @returns the first of the usual directories that has a package. @throws CommandError */
export function defaultSource(directory = process.cwd()): string {
  // The bundle is in packages/skein/dist.
  const checkout = resolve(import.meta.dirname, '../../..');
  const built = existsSync(join(checkout, 'packaging/build.ts')) ? [join(checkout, 'dist')] : [];
  const places = [...new Set([directory, join(directory, 'dist'), ...built])];
  const found = places.find((place) => isDirectory(place) && readdirSync(place).some((name) => fileName.test(name)));
  if (found === undefined)
    throw new CommandError(`found no skein_VERSION_ARCHITECTURE.deb in ${places.join(' or ')}.\n${howToGet}`);
  return found;
}

const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** @throws CommandError if a host can run no package, or if its package is missing. */
export function packagesFor(
  { signal }: Context,
  hosts: readonly Checked[],
  sources: readonly string[],
): Promise<Packages> {
  refuse(hosts.flatMap(unsupported));
  return loadPackages(
    sources,
    hosts.map(({ facts }) => facts.architecture),
    signal,
  );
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
  signal: AbortSignal,
): Promise<Packages> {
  const isWanted = (name: string): boolean => architectures.includes(fileName.exec(name)?.[1] ?? '');
  const newest = new Map<string, Package>();
  for (const source of sources) {
    const found = /^\w+:\/\//.test(source) ? downloadFrom(source, isWanted, signal) : readFrom(source, isWanted);
    for await (const each of found) {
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

async function* readFrom(path: string, isWanted: (name: string) => boolean): AsyncIterable<Package> {
  const names = isDirectory(path) ? readdirSync(path).filter(isWanted) : [''];
  for (const file of names.map((name) => resolve(path, name)))
    yield await readPackage(file, readUserFile(file, inputLimits.package));
}

/** @param url of a package, or of a directory with packages and their SHA256SUMS, as a release has them. */
async function* downloadFrom(
  url: string,
  isWanted: (name: string) => boolean,
  signal: AbortSignal,
): AsyncIterable<Package> {
  if (/\.deb(\?|$)/.test(url)) return yield await readPackage(url, await download(url, signal));
  const directory = url.replace(/\/*$/, '/');
  const sums = (await download(`${directory}SHA256SUMS`, signal)).toString();
  for (const [, sum, name = ''] of sums.matchAll(/^([\da-f]{64}) [ *](\S+)/gm)) {
    if (!isWanted(name)) continue;
    const bytes = await download(directory + name, signal);
    if (hash('sha256', bytes) !== sum) throw new CommandError(`${directory + name} does not match SHA256SUMS`);
    yield await readPackage(directory + name, bytes);
  }
}

async function download(url: string, signal: AbortSignal): Promise<Buffer> {
  try {
    requireTls(url);
    const response = await fetch(url, { signal: withTimeout(signal, downloadMs) });
    requireTls(response.url);
    if (!response.ok) throw new Error(`the server answered with status ${response.status}`);
    const chunks: Uint8Array[] = [];
    let size = 0;
    for await (const chunk of response.body ?? []) {
      size += chunk.length;
      if (size > maximumBytes) throw new Error('the file is too large for a package');
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  } catch (error) {
    signal.throwIfAborted();
    const reason = errorText((error instanceof Error && error.cause) || error);
    throw new CommandError(`cannot download ${url}: ${reason}`, 1, { cause: error });
  }
}

function requireTls(url: string): void {
  const { protocol, hostname } = new URL(url);
  const isLocal = protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(hostname);
  if (protocol !== 'https:' && !isLocal) throw new Error('use https://, because the package runs as root');
}
