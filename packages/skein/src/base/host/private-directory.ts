import { chmodSync, mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';

const permissionBits = 0o777;

/** Creates a directory with `mode`. An existing one loses all permissions beyond `mode`; a stricter mode is kept. */
export function makePrivateDirectory(path: string, mode = 0o700): void {
  mkdirSync(dirname(path), { recursive: true });
  mkdirSync(path, { recursive: true, mode });
  const present = statSync(path).mode;
  if ((present & permissionBits & ~mode) !== 0) chmodSync(path, present & ~(permissionBits & ~mode));
}
