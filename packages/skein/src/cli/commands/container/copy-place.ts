/**
 * Determines where `cp` puts files, from what exists at both ends (docker/cli's rules: go-archive PrepareArchiveCopy).
 */
import { posix } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';

/** The source or destination of a copy, and what exists there. */
export interface End {
  /** Absolute. `/.` at the end stands for a directory's contents, `/` requires a directory. */
  readonly path: string;
  readonly kind: 'directory' | 'other' | 'none';
}

export interface CopyPlace {
  /** The directory to unpack the archive in. */
  readonly directory: string;
  /** The new name of the archive's top-level entry. */
  readonly name: string;
}

const assertsDirectory = (path: string): boolean => /\/\.?$/.test(path);
const bare = (path: string): string => posix.normalize(path.replace(/\/\.$/, '')).replace(/(.)\/+$/, '$1');

/** @returns the last part of a path; `.` for a directory's contents. */
export function lastName(path: string): string {
  return /(^|\/)\.$/.test(path) || bare(path) === '/' ? '.' : posix.basename(bare(path));
}

/** @throws CommandError in docker's words if the source cannot be copied to the destination. */
export function placeOf(source: End, destination: End): CopyPlace {
  if (source.kind !== 'directory' && assertsDirectory(source.path)) throw new CommandError('not a directory');
  const path = bare(destination.path);
  if (destination.kind === 'directory') return { directory: path, name: lastName(source.path) };
  if (destination.kind === 'other' && source.kind === 'directory') throw new CommandError('cannot copy directory');
  if (destination.kind === 'other' && assertsDirectory(destination.path)) throw new CommandError('not a directory');
  if (destination.kind === 'none' && source.kind === 'other' && assertsDirectory(destination.path)) {
    throw new CommandError('no such directory');
  }
  return { directory: posix.dirname(path), name: posix.basename(path) };
}

/** Replaces the top-level part of an entry's name; it is `.` for a directory's contents, and empty for the root. */
export function renamed(entry: string, name: string): string {
  const [, rest] = /^[^/]*(\/.*)?$/s.exec(entry) ?? [];
  return `${name}${rest ?? ''}`;
}
