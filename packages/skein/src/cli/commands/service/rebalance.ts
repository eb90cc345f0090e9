import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { RebalanceProgress } from '../../../base/engine-api/index.ts';
import { type Context, command } from '../../command/command.ts';
import { patiently } from '../data/follow.ts';

const pollMs = 500;

export const rebalance = command(
  'rebalance [OPTIONS] [SERVICE...]',
  'Spread the tasks without data over the nodes, by the update rules of their services',
  `
  -d, --detach  Exit immediately instead of waiting for the services to converge
  --dry-run     Only show which tasks would be replaced, and which services would pause
  -q, --quiet   Suppress progress output
  `,
  async (context, flags, names) => {
    const { client, out, err } = context;
    const DryRun = flags.on('dry-run');
    const { Tasks, Skipped } = await client.post('/skein/rebalance', {
      body: { Services: names, DryRun, OneAtATime: true },
    });
    for (const { Name, Node, Pauses } of Tasks) {
      const pause = Pauses ? ': its service pauses, because that is its only task' : '';
      out.write(`${DryRun ? 'Would move' : 'Moving'} ${Name} away from ${Node}${pause}\n`);
    }
    if (Tasks.length === 0) out.write(Skipped.length > 0 ? 'No task moves\n' : 'No task has a better node\n');
    if (Tasks.length > 0 && !DryRun && !flags.on('detach')) {
      const read = () => patiently(context, () => client.get('/skein/rebalance'));
      await followRebalancing(context, read, flags.on('quiet'));
    }
    const skipped = Skipped.map(({ Service, Reason }) => `${Service} stays as it is: ${Reason}`);
    if (names.length > 0 && skipped.length > 0) throw new CommandError(skipped.join('\n'));
    for (const line of skipped) err.write(`${line}\n`);
  },
);

/** `web.1` → `web` */
export const serviceOf = (slotName: string): string => slotName.replace(/\.\d+$/, '');

/** Waits until the leader's queue is empty. The leader limits the time of each move. @throws CommandError if one fails. */
export async function followRebalancing(
  { out, err, signal }: Context,
  read: () => Promise<RebalanceProgress>,
  isQuiet: boolean,
): Promise<void> {
  try {
    for (let shown: string | undefined; ; await sleep(pollMs, undefined, { signal })) {
      const { Left, Error: failure } = await read();
      if (failure) throw new CommandError(failure);
      if (Left.length === 0) return;
      if (Left[0] !== shown && !isQuiet) out.write(`Waiting for ${Left[0]} (${Left.length} left)\n`);
      shown = Left[0];
    }
  } catch (error) {
    if (signal.aborted) err.write('The manager goes on with the rebalancing.\n');
    throw error;
  }
}
