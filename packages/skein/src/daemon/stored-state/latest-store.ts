/**
 * Tells a moved data root from a restored one, although both are copies. A stopping daemon leaves a digest of its manager's store
 * in the exec root, and the next daemon takes it away. The exec root is in memory, so no backup brings an old digest back.
 */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifCode } from '../../base/errors.ts';
import { errorText, type Logger } from '../../base/index.ts';
import { layoutOf } from '../../base/state/index.ts';
import { managerDirectory } from '../../swarm/node/state.ts';
import { acceptMove, digestOfLatest } from '../../swarm/replication/index.ts';
import type { Paths } from '../paths.ts';

/** Hold the data root's lock from this call until the result is disposed of, and open the store only in between. */
export async function followLatestStore({ dataRoot, execRoot }: Paths, logger: Logger): Promise<AsyncDisposable> {
  const [directory, file] = [managerDirectory(layoutOf(dataRoot).swarm), join(execRoot, 'latest-store')];
  const latest = await readFile(file, 'utf8').catch(ifCode('ENOENT'));
  if (latest !== undefined) await acceptMove(directory, latest);
  await rm(file, { force: true });
  return {
    async [Symbol.asyncDispose]() {
      try {
        const digest = await digestOfLatest(directory);
        if (digest !== undefined) await writeFile(file, digest, { mode: 0o600 });
      } catch (error) {
        logger.warn({ error: errorText(error) }, 'a copy of the data root will count as a restored backup');
      }
    },
  };
}
