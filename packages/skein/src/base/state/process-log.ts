/** The log of a process that outlives the daemon, and so cannot write to the daemon's own. */
import { openSync, rmSync, statSync } from 'node:fs';

const maximumBytes = 1024 * 1024;

/** @returns a descriptor for the output of a new process. A log that has grown too large begins anew. */
export function openProcessLog(path: string): number {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > maximumBytes) rmSync(path);
  return openSync(path, 'a', 0o600);
}
