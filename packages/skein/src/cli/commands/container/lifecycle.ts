import type { ContainerAction, Pruned, Query } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { type Command, type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { forEachName } from '../each.ts';
import { printDeleted, pruneCommand } from '../prune.ts';

const stopFlags = `
  -s, --signal string  Signal to send to the container
  -t, --timeout int    Seconds to wait before killing the container
`;
const stopQuery = (flags: Flags): Query => ({
  signal: flags.text('signal'),
  t: flags.changed('timeout') ? flags.text('timeout') : undefined,
});

/** Defines a command that sends one request per container and prints its name. */
function verb(
  name: ContainerAction,
  summary: string,
  flags: string,
  query: (flags: Flags) => Query = () => ({}),
): Command {
  return command(`${name} ${flags && '[OPTIONS] '}CONTAINER [CONTAINER...]`, summary, flags, (context, line, names) =>
    forEachName(context, names, async (container) => {
      await context.client.send(`${containerPath(container)}/${name}`, { query: query(line) });
      return container;
    }),
  );
}

export const stop = verb('stop', 'Stop one or more running containers', stopFlags, stopQuery);
export const restart = verb('restart', 'Restart one or more containers', stopFlags, stopQuery);
export const pause = verb('pause', 'Pause all processes within one or more containers', '');
export const unpause = verb('unpause', 'Unpause all processes within one or more containers', '');
export const kill = verb(
  'kill',
  'Kill one or more running containers',
  '-s, --signal string  Signal to send to the container',
  (flags) => ({ signal: flags.text('signal') }),
);

export const remove = command(
  'rm [OPTIONS] CONTAINER [CONTAINER...]',
  'Remove one or more containers',
  `
  -f, --force    Force the removal of a running container (uses SIGKILL)
  -l, --link     Remove the specified link
  -v, --volumes  Remove anonymous volumes associated with the container
  `,
  (context, flags, names) =>
    forEachName(context, names, async (name) => {
      await context.client.text('DELETE', containerPath(name), {
        query: { v: flags.on('volumes'), link: flags.on('link'), force: flags.on('force') },
      });
      return name;
    }),
  { aliases: ['remove'] },
);

export const rename = command(
  'rename CONTAINER NEW_NAME',
  'Rename a container',
  '',
  async (context, _flags, [name = '', next = '']) => {
    await context.client.send(`${containerPath(name)}/rename`, { query: { name: next } });
  },
);

export const wait = command(
  'wait CONTAINER [CONTAINER...]',
  'Block until one or more containers stop, then print their exit codes',
  '',
  (context, _flags, names) =>
    forEachName(context, names, async (name) => {
      const ended = await context.client.post(`${containerPath(name)}/wait`);
      return String(ended.StatusCode ?? 0);
    }),
);

export const prune = pruneCommand({
  summary: 'Remove all stopped containers',
  filter: 'until=<timestamp>',
  what: () => 'all stopped containers',
  remove: pruneContainers,
});

/** Removes stopped containers and prints them. @returns the daemon's answer. */
export async function pruneContainers(context: Context, filters: readonly string[]): Promise<Pruned> {
  const pruned = await context.client.post('/containers/prune', { query: { filters: filterQuery(filters) } });
  printDeleted(context, 'Containers', pruned.ContainersDeleted ?? []);
  return pruned;
}
