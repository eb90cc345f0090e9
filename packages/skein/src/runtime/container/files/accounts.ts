/** The accounts of a container's own /etc/passwd and /etc/group. */
import { hasCode } from '../../../base/errors.ts';
import { PathCall, storageInside } from '../user-paths/index.ts';
import { notRunning, openRunningRoot } from './container-root.ts';
import { RootDirectory } from './root-directory.ts';

interface Accounts {
  passwd: string;
  group: string;
}

/**
 * @returns the text of both files, '' for a missing one.
 * @throws SkeinError InvalidArgument if one is not a regular file: runc opens them as well, and would wait forever for a
 * writer of a pipe, together with all containers of its shim.
 */
export async function readAccounts(root: RootDirectory): Promise<Accounts> {
  return { passwd: await root.readText('/etc/passwd'), group: await root.readText('/etc/group') };
}

export const accountsCall = new PathCall('accounts', async (rootPath: string) => {
  await using root = await RootDirectory.open(rootPath);
  return await readAccounts(root);
});

/** Like `readAccounts`. A running container may have the files from a mount. @throws SkeinError Conflict if it has exited. */
export async function readRunningAccounts(id: string, pid: number): Promise<Accounts> {
  await using root = await openRunningRoot(id, pid);
  const storage = await storageInside(pid, ['/etc/passwd', '/etc/group'], 'path').catch((cause: unknown) => {
    // The table of mounts ends with the process.
    throw hasCode(cause, 'ENOENT', 'EINVAL', 'ESRCH') ? notRunning(id, cause) : cause;
  });
  return await accountsCall.run(storage, [root.path]);
}
