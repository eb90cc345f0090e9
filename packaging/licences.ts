/** Collects the licences of the npm packages whose code or fonts a bundle contains. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The build writes it beside the bundle, so each kind of package contains it. */
export const licencesFile = 'packages/skein/dist/THIRD-PARTY-LICENSES';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly author?: string | { readonly name: string };
}

/** @throws Error if the package names no licence. */
export function licenceOf(directory: string): string {
  const { name, version, license, author } = JSON.parse(
    readFileSync(join(directory, 'package.json'), 'utf8'),
  ) as Manifest;
  const texts = readdirSync(directory)
    .filter((file) => /^(?:licen[cs]e|copying|notice)/i.test(file))
    .map((file) => readFileSync(join(directory, file), 'utf8').trim());
  if (license === undefined && texts.length === 0) throw new Error(`${name} has no licence: do not ship it`);
  const by = typeof author === 'object' ? author.name : (author ?? 'its authors');
  const body = texts.join('\n\n') || `By ${by}. The package names its licence, but does not contain the text.`;
  return `${'='.repeat(79)}\n${name} ${version}${license ? ` (${license})` : ''}\n\n${body}\n`;
}

/** @param inputs the files that went into the bundles, relative to `root`. */
export function bundledLicences(root: string, inputs: readonly string[]): string {
  const packages = inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
  return [...new Set(packages.toSorted().map((directory) => licenceOf(join(root, directory))))].join('\n');
}
