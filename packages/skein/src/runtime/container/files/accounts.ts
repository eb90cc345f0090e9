/** The accounts of a container's own /etc/passwd and /etc/group. */
import type { RootDirectory } from './root-directory.ts';

/**
 * @returns the text of both files, '' for a missing one.
 * @throws SkeinError InvalidArgument if one is not a regular file: runc opens them as well, and would wait forever for a
 * writer of a pipe, together with all containers of its shim.
 */
export async function readAccounts(root: RootDirectory): Promise<{ passwd: string; group: string }> {
  return { passwd: await root.readText('/etc/passwd'), group: await root.readText('/etc/group') };
}
