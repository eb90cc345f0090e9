import { command } from '../../command/command.ts';
import { saveDownload } from '../output-file.ts';

const ownerOnly = 0o600;

export const backup = command(
  'backup FILE',
  "Save a running manager's state to a tar archive",
  '',
  async ({ client, out }, _flags, [file = '']) => {
    await saveDownload(file, async () => (await client.call('GET', '/skein/swarm/backup')).body, ownerOnly);
    out.write(`Saved the swarm's state to ${file}. The file contains the swarm's secrets and keys: protect it.\n`);
  },
);
