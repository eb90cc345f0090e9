/** Paths of the hosts as data. Paths inside each other hold the same files. */
import { posix } from 'node:path';
import { isSystemPath } from '../../../base/host/system-path.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { type Claims, isCurrent, isPath, Kind, Role } from './claims.ts';

/** Users often bind these without `:ro`. Any other file may be a database, as with SQLite. */
const socketOrSettings = /\.(sock|socket|conf|cfg|cnf|ini|toml|ya?ml)$/;
const logs = /^\/var\/log(\/|$)/;

/** @returns whether a writable bind mount may hold an application's data. */
export const holdsData = (source: string, target: string): boolean =>
  !isSystemPath(source) && !socketOrSettings.test(source) && !logs.test(target);

export const asDirectory = (path: string): string => posix.normalize(`${path}/`);
export const contains = (outer: string, inner: string): boolean => asDirectory(inner).startsWith(asDirectory(outer));

const written = new WeakMap<Claims, VolumeClaim[]>();

/** @returns the claims of the slots that have written to a path on their node's own disks, to its parents, or below it. */
export function writtenAround(claims: Claims, path: string): VolumeClaim[] {
  const all = written.getOrInsertComputed(claims, () =>
    claims.all.filter(
      (claim) => isPath(claim.volume) && isCurrent(claim) && claim.kind !== Kind.FREE && claim.role !== Role.READER,
    ),
  );
  return all.filter(({ volume }) => contains(volume, path) || contains(path, volume));
}
