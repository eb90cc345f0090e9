/** The backup before an upgrade. It never leaves its manager, which has the same secrets anyway. */
import { posix } from 'node:path';
// The folder's index would load native code, which a client lacks.
import { upgradeBackupFile } from '../../../base/state/layout.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { installedProgram, type Server, socketPath } from './server.ts';

const backupMs = 30 * 60_000;

/** Replaces the backup of the last upgrade. @returns its path on the manager. */
export async function backUpOn(server: Server): Promise<string> {
  const { DockerRootDir } = await server.daemon.ask((client) => client.get('/info'));
  const path = posix.join(DockerRootDir ?? '/var/lib/skein', 'swarm', upgradeBackupFile);
  await server.run(`${installedProgram} --host unix://${socketPath} swarm backup ${shellWord(path)}`, backupMs);
  return path;
}
