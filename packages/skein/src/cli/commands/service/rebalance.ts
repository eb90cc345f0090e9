import { CommandError } from '../../../base/command-error.ts';
import { command } from '../../command/command.ts';
import { waitForService } from './progress.ts';

export const rebalance = command(
  'rebalance [OPTIONS] [SERVICE...]',
  'Spread the tasks without data over the nodes, by the update rules of their services',
  `
  -d, --detach  Exit immediately instead of waiting for the services to converge
  --dry-run     Only show which tasks would be replaced
  -q, --quiet   Suppress progress output
  `,
  async (context, flags, names) => {
    const { client, out, err } = context;
    const DryRun = flags.on('dry-run');
    const { Tasks, Skipped } = await client.post('/skein/rebalance', {
      body: { Services: names, DryRun },
    });
    for (const { Name, Node } of Tasks) out.write(`${DryRun ? 'Would move' : 'Moving'} ${Name} away from ${Node}\n`);
    if (Tasks.length === 0) out.write('No task has a better node\n');
    if (!DryRun && !flags.on('detach'))
      for (const service of new Set(Tasks.map(({ Name }) => Name.replace(/\.\d+$/, ''))))
        await waitForService(context, service, flags.on('quiet'));
    const skipped = Skipped.map(({ Service, Reason }) => `${Service} stays as it is: ${Reason}`);
    if (names.length > 0 && skipped.length > 0) throw new CommandError(skipped.join('\n'));
    for (const line of skipped) err.write(`${line}\n`);
  },
);
