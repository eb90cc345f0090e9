/** The steps of `docker cp` that touch a container's mounts. Each takes the path of the container's open root first. */
import { resolveUser } from '../oci/user.ts';
import { longQuietMs, PathCall } from '../user-paths/index.ts';
import { readAccounts } from './accounts.ts';
import { readArchive, statPath, writeArchive } from './archive.ts';
import { RootDirectory } from './root-directory.ts';

export const copyCalls = {
  stat: new PathCall('statPath', async (rootPath: string, container: string, path: string) => {
    await using root = await RootDirectory.open(rootPath);
    return await statPath(root, container, path);
  }),
  read: new PathCall(
    'readArchive',
    async function (rootPath: string, path: string) {
      await using root = await RootDirectory.open(rootPath);
      await readArchive(root, path, this.output, this.signal);
    },
    longQuietMs,
  ),
  /** `user` owns the files, unless it is ''. */
  write: new PathCall(
    'writeArchive',
    async function (rootPath: string, path: string, { keepKinds, user }: { keepKinds: boolean; user: string }) {
      await using root = await RootDirectory.open(rootPath);
      const owner = user === '' ? undefined : resolveUser(user, await readAccounts(root), []);
      await writeArchive(root, path, this.input, { keepKinds, owner });
    },
    longQuietMs,
  ),
};
