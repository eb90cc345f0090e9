/** The *origin* is the directory of `npm run package` from which this command was installed. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import { productVersion } from '../../../base/version.ts';
import { readUserFile } from '../../client/settings.ts';
import { compareVersions } from './deb.ts';

export interface Origin {
  /** A URL or a path. Undefined in a checkout, after an installation with npm, and in a package that was built without a URL. */
  readonly place: string | undefined;
  /** The Ed25519 key that signs its checksums, in hexadecimal. Undefined if the command was built without a key. */
  readonly key: string | undefined;
}

/** @param home the directory with `bin` and `dist`. @throws CommandError if a file is damaged. */
export function readOrigin(home = resolve(import.meta.dirname, '..')): Origin {
  const read = (name: string, valid: RegExp): string | undefined => {
    const file = join(home, name);
    if (!existsSync(file)) return undefined;
    const text = readUserFile(file).toString().trim();
    if (!valid.test(text)) throw new CommandError(`${file} is damaged: install the command again`);
    return text;
  };
  return { place: read('origin', /^.+$/), key: read('signing-key', /^[\da-f]{64}$/) };
}

export const isUrl = (source: string): boolean => /^\w+:\/\//.test(source);
export const directoryOf = (source: string): string => (isUrl(source) ? source : resolve(source)).replace(/\/*$/, '/');
export const isOrigin = (source: string, { place }: Origin): boolean =>
  place !== undefined && directoryOf(source) === directoryOf(place);

/** @param version of a Debian package. @returns a line for the user if that is a later release than this command. */
export function updateAdvice(version: string, { place }: Origin = readOrigin(), own = productVersion.version): string {
  const release = (text: string): string => text.replace(/\+.*/, '').replace('-', '~');
  if (place === undefined || compareVersions(release(version), release(own)) <= 0) return '';
  return `This command is still version ${own}. To get the servers' version, install it again from ${place}\n`;
}
