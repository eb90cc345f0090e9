import { type Context, command } from '../../command/command.ts';
import { saveDownload } from '../output-file.ts';

const ownerOnly = 0o600;

export const backup = command(
  'backup FILE',
  "Save a running manager's state to a tar archive",
  '',
  (context, _flags, [file = '']) => saveBackup(context, file),
);

export async function saveBackup({ client, out }: Pick<Context, 'client' | 'out'>, file: string): Promise<void> {
  await saveDownload(file, async () => (await client.call('GET', '/skein/swarm/backup')).body, ownerOnly);
  out.write(`Saved the swarm's state to ${file}. The file contains the swarm's secrets and keys: protect it.\n`);
}
