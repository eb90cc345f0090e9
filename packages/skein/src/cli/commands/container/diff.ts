import { containerPath } from '../../../base/engine-client/containers.ts';
import { command } from '../../command/command.ts';
import { printableData } from '../../output/terminal.ts';

/** Letters for the API's kinds of changes: modified, added, deleted (moby pkg/archive: ChangeType). */
const kinds = ['C', 'A', 'D'];

export const diff = command(
  'diff CONTAINER',
  "Inspect changes to files or directories on a container's filesystem",
  '',
  async (context, _flags, [name = '']) => {
    const changes = await context.client.list(`${containerPath(name)}/changes`);
    for (const change of printableData(changes)) {
      context.out.write(`${kinds[change.Kind ?? 0] ?? '?'} ${change.Path ?? ''}\n`);
    }
  },
);
