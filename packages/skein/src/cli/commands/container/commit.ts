import { CommandError } from '../../../base/command-error.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { copy } from '../../../base/engine-client/demultiplex.ts';
import { command } from '../../command/command.ts';
import { saveDownload } from '../output-file.ts';

export const commit = command(
  'commit [OPTIONS] CONTAINER [REPOSITORY[:TAG]]',
  "Create a new image from a container's changes",
  `
  -a, --author string    Author (e.g., "John Hannibal Smith <hannibal@a-team.com>")
  -c, --change list      Apply Dockerfile instruction to the created image
  -m, --message string   Commit message
  -p, --pause bool=true  Pause container during commit
  `,
  async (context, flags, [container = '', reference = '']) => {
    const [, repo = reference, tag] = /^(.+?)(?::([\w][\w.-]*))?$/.exec(reference) ?? [];
    const made = await context.client.post('/commit', {
      query: {
        container,
        repo,
        tag,
        author: flags.text('author'),
        changes: flags.list('change'),
        comment: flags.text('message'),
        pause: flags.on('pause') ? '1' : '0',
      },
    });
    context.out.write(`${made.Id ?? ''}\n`);
  },
);

export const exportFiles = command(
  'export [OPTIONS] CONTAINER',
  "Export a container's filesystem as a tar archive",
  '-o, --output string  Write to a file, instead of STDOUT',
  async (context, flags, [container = '']) => {
    const output = flags.text('output');
    if (!output && (context.out as NodeJS.WriteStream).isTTY)
      throw new CommandError('cowardly refusing to save to a terminal. Use the -o flag or redirect');
    const path = `${containerPath(container)}/export`;
    const download = async () => (await context.client.call('GET', path)).body;
    if (output) await saveDownload(output, download);
    else await copy(await download(), context.out);
  },
);
