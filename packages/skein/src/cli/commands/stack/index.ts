import { CommandError } from '../../../base/command-error.ts';
import { naturalOrder } from '../../../base/text/natural-order.ts';
import { removeStack, tasksGone } from '../../../compose/deploy/remove.ts';
import { checkedName, labelled, stackOf } from '../../../compose/stack-objects.ts';
import { command } from '../../command/command.ts';
import { type Listing, printList } from '../../output/index.ts';
import { filterFlag, formatFlag } from '../flags.ts';
import { printServices } from '../service/list.ts';
import { printTasks, taskFlags } from '../tasks.ts';
import { configCommand } from './config.ts';
import { deployCommand } from './deploy.ts';
import { targetOf, timeoutFlag, timeoutMsOf } from './flags.ts';

interface Stack {
  readonly name: string;
  readonly services: number;
}

const listing: Listing<Stack> = {
  goType: '*stack.stackContext',
  table: ['Name', 'Services'],
  quiet: 'Name',
  columns: {
    Name: { header: 'NAME', value: ({ name }) => name },
    Services: { header: 'SERVICES', value: ({ services }) => String(services) },
  },
};

const rollback = command(
  'rollback [OPTIONS] STACK',
  'Revert the services that the latest deployment changed',
  `
  -d, --detach  Exit immediately instead of waiting for the services to converge
  --dry-run     Show what would change, and leave the stack as it is
  -q, --quiet   Suppress progress output
  ${timeoutFlag}
  `,
  async (context, flags, [name = '']) => {
    const { rollBackStack } = await import('../../../compose/deploy/rollback.ts');
    const target = targetOf(context, name, { isQuiet: flags.on('quiet'), isDryRun: flags.on('dry-run') });
    await rollBackStack(target, { detach: flags.on('detach'), timeoutMs: timeoutMsOf(flags) });
  },
);

const list = command(
  'ls [OPTIONS]',
  'List stacks',
  formatFlag,
  async (context, flags) => {
    const stacks = Map.groupBy(await labelled(context.client, '/services'), stackOf);
    const rows = [...stacks].map(([name, { length }]) => ({ name, services: length }));
    rows.sort((left, right) => naturalOrder(left.name, right.name));
    printList(context.out, listing, rows, { format: flags.text('format') });
  },
  { aliases: ['list'] },
);

export const stackPs = command(
  'ps [OPTIONS] STACK',
  'List the tasks in the stack',
  taskFlags,
  async (context, flags, [name = '']) => {
    const tasks = labelled(context.client, '/tasks', checkedName(name), flags.list('filter')).then((found) => {
      if (found.length === 0) throw new CommandError(`nothing found in stack: ${name}`);
      return found;
    });
    await printTasks(context, flags, { tasks, services: () => labelled(context.client, '/services', name) });
  },
);

const services = command(
  'services [OPTIONS] STACK',
  'List the services in the stack',
  `
  ${filterFlag}
  ${formatFlag}
  -q, --quiet  Only display IDs
  `,
  async (context, flags, [name = '']) => {
    const found = await labelled(context.client, '/services', checkedName(name), flags.list('filter'), {
      status: 'true',
    });
    if (found.length === 0) context.err.write(`Nothing found in stack: ${name}\n`);
    else printServices(context, flags, found);
  },
);

export const stackRemove = command(
  'rm [OPTIONS] STACK [STACK...]',
  'Remove one or more stacks',
  '-d, --detach bool=true  Do not wait for stack removal',
  async (context, flags, names) => {
    const failures: string[] = [];
    const going: string[] = [];
    for (const name of names) {
      const failed = await removeStack(targetOf(context, name));
      failures.push(...failed);
      if (failed.length === 0) going.push(name);
    }
    // Do not wait for the tasks of services that could not be removed.
    if (!flags.on('detach')) for (const name of going) await tasksGone(targetOf(context, name));
    if (failures.length > 0) throw new CommandError(failures.join('\n'));
  },
  { aliases: ['remove', 'down'] },
);

/** `skein stack …`. */
export const stackCommands = [configCommand, deployCommand, list, stackPs, stackRemove, rollback, services];
