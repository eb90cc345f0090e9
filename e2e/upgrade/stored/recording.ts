/** A recording has the stored data of one host of a release, and what that release answered about it. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Release } from '../../support/releases.ts';

/** The entries of a recording's archive. */
export const entries = {
  /** As a power cut has left it. */
  dataRoot: 'data-root',
  /** A backup of the manager, made with autolock if the release had it. */
  backup: 'swarm.tar',
  answers: 'answers.json',
  /** For `docker load`. */
  image: 'image.tar',
  /** The stack files, and the files that they name. */
  project: 'project',
  keys: 'authorized_keys',
  /** As on a host that has missed the last grants. */
  earlierKeys: 'authorized_keys.earlier',
} as const;

export interface Answers {
  /** When the recording ended, as ISO 8601. */
  readonly date: string;
  /** The body for each path of the API. */
  readonly api: Readonly<Record<string, unknown>>;
  /** By container or service, and then by path. */
  readonly files: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** By container. */
  readonly logs: Readonly<Record<string, string>>;
  /** The backup's. */
  readonly unlockKey: string | undefined;
  /** The fingerprint of the certificate that the proxy showed. */
  readonly certificate: string | undefined;
}

/** The records have absolute paths, so a data root is opened in the lab that has made it. */
export const labOf = (release: Release): string => `stored-${release.replaceAll('.', '-')}`;

const archiveOf = (release: Release): string => join(import.meta.dirname, 'recordings', `${release}.tar.xz`);
/** Other attributes of overlayfs name inodes of the file system that had the layer. */
const tarFlags = ['--xz', '--numeric-owner', '--xattrs', '--xattrs-include=trusted.overlay.opaque'];

export function pack(release: Release, directory: string): void {
  const names = Object.values(entries).filter((name) => existsSync(join(directory, name)));
  execFileSync('tar', [...tarFlags, '--sparse', '--sort=name', '-cf', archiveOf(release), '-C', directory, ...names]);
}

export function unpack(release: Release, directory: string): void {
  execFileSync('tar', [...tarFlags, '-xf', archiveOf(release), '-C', directory]);
}
