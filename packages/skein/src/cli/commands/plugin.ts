/** `skein plugin …`. */
import { lstat, readdir } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { addFile, headerOf, packWith } from '../../base/archive/tar.ts';
import { CommandError } from '../../base/command-error.ts';
import type { Plugin, Query } from '../../base/engine-api/index.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import { printable } from '../../base/text/printable.ts';
import { type Context, command } from '../command/command.ts';
import { ellipsis, inspectAll, type Listing, printList, shortId } from '../output/index.ts';
import { confirm } from './confirm.ts';
import { forEachName } from './each.ts';
import { filterFlag, formatFlag, inspectFlag } from './flags.ts';
import { showMessages } from './messages.ts';
import { credentialHeaders } from './service/image.ts';

const grantFlag = '--grant-all-permissions  Grant all permissions necessary to run the plugin';
const path = (name: string, action = ''): string => `/plugins/${encodeURIComponent(name)}${action && `/${action}`}`;

/** Asks the user about the plugin's privileges, and downloads it. @returns its name on the host. */
async function download(context: Context, route: string, query: { remote: string; name?: string }, isGranted: boolean) {
  const { client, out } = context;
  const headers = credentialHeaders(context, query.remote);
  const body = await client.list('/plugins/privileges', { query: { remote: query.remote }, headers });
  const lines = body.map(({ Name, Value }) => printable(` - ${Name}: [${Value?.join(' ')}]`));
  const asked = [`Plugin "${query.remote}" is requesting the following privileges:`, ...lines].join('\n');
  if (!isGranted && body.length > 0 && !(await confirm(context, asked, 'Do you grant the above permissions?')))
    throw new CommandError(`Permission denied while installing plugin ${query.remote}`);
  const reply = await client.call('POST', route, { query, headers, body });
  await showMessages(reply.body, out);
  return String(reply.headers['docker-plugin-name']);
}

const install = command(
  'install [OPTIONS] PLUGIN [KEY=VALUE...]',
  'Install a plugin',
  `
  --alias string  Local name for plugin
  --disable       Do not enable the plugin on install
  ${grantFlag}
  `,
  async (context, flags, [remote = '', ...settings]) => {
    const { client, out } = context;
    const query = { remote, name: flags.text('alias') };
    const name = await download(context, '/plugins/pull', query, flags.on('grant-all-permissions'));
    try {
      if (settings.length > 0) await client.text('POST', path(name, 'set'), { body: settings });
      if (!flags.on('disable')) await client.text('POST', path(name, 'enable'), { query: { timeout: 0 } });
    } catch (error) {
      // As with Docker, the same command can then be tried again.
      await client.text('DELETE', path(name), { query: { force: true } });
      throw error;
    }
    out.write(`Installed plugin ${remote}\n`);
  },
  { arity: { min: 1 } },
);

const upgrade = command(
  'upgrade [OPTIONS] PLUGIN [REMOTE]',
  'Upgrade a disabled plugin',
  grantFlag,
  async (context, flags, [name = '', given]) => {
    const { PluginReference = name } = JSON.parse(await context.client.text('GET', path(name, 'json'))) as Plugin;
    const remote = given ?? PluginReference ?? name;
    await download(context, path(name, 'upgrade'), { remote }, flags.on('grant-all-permissions'));
    context.out.write(`Upgraded plugin ${name} to ${remote}\n`);
  },
);

const create = command(
  'create PLUGIN PLUGIN-DATA-DIR',
  'Create a plugin from a directory with config.json and rootfs',
  '',
  async ({ client, out }, _flags, [name = '', directory = '']) => {
    const files = await readdir(directory, { recursive: true, withFileTypes: true }).catch((cause: unknown) => {
      throw new CommandError(`cannot read ${directory}: name a directory with config.json and rootfs`, 1, { cause });
    });
    const stream = packWith(async (archive) => {
      for (const place of files.map((file) => join(file.parentPath, file.name))) {
        const stat = await lstat(place);
        await addFile(archive, place, stat, headerOf(stat, relative(directory, place)));
      }
    });
    await client.text('POST', '/plugins/create', { query: { name }, stream });
    out.write(`${name}\n`);
  },
);

const listing = (isWhole: boolean): Listing<Plugin> => ({
  goType: '*formatter.pluginContext',
  table: ['ID', 'Name', 'Description', 'Enabled'],
  quiet: 'ID',
  columns: {
    Description: {
      header: 'DESCRIPTION',
      value: ({ Config }) => ellipsis(Config?.Description ?? '', isWhole ? Infinity : 45),
    },
    Enabled: { header: 'ENABLED', value: ({ Enabled }) => Enabled ?? false },
    ID: { header: 'ID', value: ({ Id }) => (isWhole ? (Id ?? '') : shortId(Id ?? '')) },
    Name: { header: 'NAME', value: ({ Name }) => Name ?? '' },
    PluginReference: { header: 'IMAGE', value: ({ PluginReference }) => PluginReference ?? '' },
  },
});

const list = command(
  'ls [OPTIONS]',
  'List plugins',
  `
  ${filterFlag}
  ${formatFlag}
  --no-trunc   Don't truncate output
  -q, --quiet  Only display plugin IDs
  `,
  async ({ client, out }, flags) => {
    const plugins = await client.list('/plugins', { query: { filters: filterQuery(flags.list('filter')) } });
    plugins.sort((left, right) => naturalOrder(left.Name ?? '', right.Name ?? ''));
    printList(out, listing(flags.on('no-trunc')), plugins, { format: flags.text('format'), quiet: flags.on('quiet') });
  },
  { aliases: ['list'] },
);

const inspect = command(
  'inspect [OPTIONS] PLUGIN [PLUGIN...]',
  'Display detailed information on one or more plugins',
  inspectFlag,
  (context, flags, names) =>
    inspectAll(context, names, flags.text('format'), (name) => context.client.text('GET', path(name, 'json'))),
);

const set = command(
  'set PLUGIN KEY=VALUE [KEY=VALUE...]',
  'Change settings for a plugin',
  '',
  async ({ client }, _flags, [name = '', ...body]) => void (await client.text('POST', path(name, 'set'), { body })),
  { arity: { min: 2 } },
);

const each = (context: Context, names: readonly string[], method: string, action: string, query: Query) =>
  forEachName(context, names, (name) => context.client.text(method, path(name, action), { query }).then(() => name));

const enable = command(
  'enable [OPTIONS] PLUGIN',
  'Enable a plugin',
  '--timeout int  Timeout of calls to the plugin, in seconds. Without it, they get one or two minutes',
  (context, flags, names) => each(context, names, 'POST', 'enable', { timeout: flags.number('timeout') }),
);

const disable = command(
  'disable [OPTIONS] PLUGIN',
  'Disable a plugin',
  '-f, --force  Also if containers have its volumes mounted',
  (context, flags, names) => each(context, names, 'POST', 'disable', { force: flags.on('force') }),
);

const remove = command(
  'rm [OPTIONS] PLUGIN [PLUGIN...]',
  'Remove one or more plugins',
  '-f, --force  Also if it is enabled, or has volumes',
  (context, flags, names) => each(context, names, 'DELETE', '', { force: flags.on('force') }),
  { aliases: ['remove'] },
);

export const pluginCommands = [create, disable, enable, inspect, install, list, remove, set, upgrade];
