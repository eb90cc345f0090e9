import { createInterface } from 'node:readline';
import { CommandError } from '../../base/command-error.ts';
import { parseAnswer } from '../../base/engine-api/common.ts';
import type { EngineEvent, Version, VersionDetails } from '../../base/engine-api/index.ts';
import { containerPath } from '../../base/engine-client/containers.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { jsonText } from '../../base/text/json-text.ts';
import { printable } from '../../base/text/printable.ts';
import { localTime } from '../../base/time/timestamps.ts';
import { currentContext } from '../client/target.ts';
import { type Context, command } from '../command/command.ts';
import { inspectAll, printTemplate, readTemplate, timestampOf } from '../output/index.ts';
import { printableData } from '../output/terminal.ts';
import { clientApiVersion, clientVersion } from '../version.ts';
import { diskUsage } from './disk-usage.ts';
import { doctor } from './doctor.ts';
import { filterFlag, inspectFlag } from './flags.ts';
import { infoText } from './info.ts';
import { prune } from './system-prune.ts';
import { timeline } from './timeline.ts';

const badTemplateExitCode = 64;

type ClientFacts = Awaited<ReturnType<typeof clientFacts>>;

async function clientFacts(context: Context, connected: boolean) {
  return {
    Version: clientVersion,
    ApiVersion: connected ? await context.client.version() : clientApiVersion,
    DefaultAPIVersion: clientApiVersion,
    NodeVersion: process.version.slice(1),
    Os: process.platform,
    Arch: process.arch === 'x64' ? 'amd64' : process.arch,
    Context: currentContext(context.environment),
  };
}

/** Requests optional data: on failure the client's own part is still shown. */
async function orFailure<T>(ask: () => Promise<T>): Promise<{ value: T | null; failure?: CommandError }> {
  try {
    return { value: await ask() };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { value: null, failure: error };
  }
}

const version = command(
  'version [OPTIONS]',
  'Show the Skein version information',
  inspectFlag,
  async (context, flags) => {
    const format = flags.text('format');
    const template =
      format && format !== 'json' ? readTemplate(format, 'template parsing error', badTemplateExitCode) : undefined;
    const { value: server, failure } = await orFailure(() => context.client.get('/version'));
    const client = await clientFacts(context, !failure);
    const data = { Client: client, Server: server };
    if (format === 'json') context.out.write(`${jsonText(data, true)}\n`);
    else if (template) printTemplate(context.out, template, data);
    else context.out.write(versionText(client, server));
    if (failure) throw failure;
  },
);

function versionText(client: ClientFacts, server: Version | null): string {
  const field = (name: string, value: string) => ` ${`${name}:`.padEnd(19)}${value}`;
  const { ApiVersion: own, DefaultAPIVersion: newest } = client;
  const lines = [
    'Client:',
    field('Version', client.Version),
    field('API version', own === newest ? own : `${own} (downgraded from ${newest})`),
    field('Node version', client.NodeVersion),
    field('OS/Arch', `${client.Os}/${client.Arch}`),
    field('Context', client.Context),
  ];
  if (server !== null) lines.push('', ...serverLines(server));
  return `${lines.join('\n')}\n`;
}

function serverLines(server: Version): string[] {
  const line = (name: string, value: string) => `  ${`${name}:`.padEnd(18)}${value}`;
  const components = server.Components ?? [{ Name: 'Engine', Version: server.Version, Details: null }];
  const lines = [server.Platform?.Name ? `Server: ${server.Platform.Name}` : 'Server:'];
  for (const { Name, Version, Details } of components) {
    lines.push(` ${Name ?? ''}:`, line('Version', Version ?? ''));
    if (Name === 'Engine') {
      const details: VersionDetails = Details ?? server;
      lines.push(
        line('API version', `${details.ApiVersion ?? ''} (minimum version ${details.MinAPIVersion ?? ''})`),
        ...(details.GoVersion ? [line('Go version', details.GoVersion)] : []),
        line('Git commit', details.GitCommit ?? ''),
        line('Built', builtText(details.BuildTime ?? '')),
        line('OS/Arch', `${details.Os ?? ''}/${details.Arch ?? ''}`),
        line('Experimental', String(details.Experimental || false)),
      );
    } else lines.push(...Object.entries(Details ?? {}).map(([name, value]) => line(name, value)));
  }
  return lines;
}

/** `2026-05-07T21:09:36.000000000+00:00` → `Thu May  7 21:09:36 2026` (Go's time.ANSIC). */
function builtText(iso: string): string {
  const date = new Date(iso);
  if (Number.isNaN(date.getTime())) return iso;
  const [weekday = '', day = '', month = '', year = '', time = ''] = date.toUTCString().replace(',', '').split(' ');
  return `${weekday} ${month} ${String(Number(day)).padStart(2)} ${time} ${year}`;
}

const info = command('info [OPTIONS]', 'Display system-wide information', inspectFlag, async (context, flags) => {
  const format = flags.text('format');
  const template =
    format && format !== 'json' ? readTemplate(format, 'template parsing error', badTemplateExitCode) : undefined;
  const { value, failure } = await orFailure(() => context.client.get('/info'));
  const client = { Version: clientVersion, Context: currentContext(context.environment), Debug: false };
  if (format === 'json') context.out.write(`${jsonText({ ...value, ClientInfo: client }, true)}\n`);
  else if (template) {
    if (failure) throw failure;
    printTemplate(context.out, template, { ...value, ClientInfo: client });
  } else {
    context.out.write(
      `Client:\n Version:    ${clientVersion}\n Context:    ${client.Context}\n Debug Mode: false\n\nServer:\n`,
    );
    if (!failure) context.out.write(`${infoText(printableData(value ?? {}))}\n`);
    for (const warning of value?.Warnings ?? []) context.err.write(`${warning}\n`);
  }
  if (failure) throw failure;
});

const events = command(
  'events [OPTIONS]',
  'Get real time events from the server',
  `
  ${filterFlag}
  --format string  Format output using a custom template: 'json' or a Go template
  --since string   Show all events created since timestamp
  --until string   Stream events until this timestamp
  `,
  async (context, flags) => {
    const format = flags.text('format');
    const template =
      format && format !== 'json' ? readTemplate(format, 'template parsing error', badTemplateExitCode) : undefined;
    const time = (flag: string) => (flags.text(flag) ? timestampOf(flags.text(flag)) : undefined);
    const query = { since: time('since'), until: time('until'), filters: filterQuery(flags.list('filter')) };
    const { body } = await context.client.call('GET', '/events', { query });
    try {
      for await (const line of createInterface({ input: body })) {
        if (line.trim() === '') continue;
        const event = parseAnswer<EngineEvent>(line);
        if (format === 'json') context.out.write(`${jsonText(event, true)}\n`);
        else if (template) printTemplate(context.out, template, event);
        else context.out.write(`${printable(eventText(event ?? {}))}\n`);
      }
    } catch (error) {
      // Ctrl-C is the normal way to end this command.
      if (!context.signal.aborted) throw error;
    }
  },
);

const nanosPerSecond = 1_000_000_000n;

/** `2026-11-25T04:04:52.583137018Z container start <id> (image=…, name=…)`. */
function eventText(event: EngineEvent): string {
  const time = localTime(BigInt(event.timeNano ?? 0) || BigInt(event.time ?? 0) * nanosPerSecond);
  const stamp = time.toString({ fractionalSecondDigits: 9, timeZoneName: 'never' }).replace('+00:00', 'Z');
  const attributes = Object.entries(event.Actor?.Attributes ?? {}).sort(([left], [right]) => (left < right ? -1 : 1));
  const shown = attributes.map(([key, value]) => `${key}=${value}`).join(', ');
  const words = [event.Type, event.Action, event.Actor?.ID].filter(Boolean);
  return `${stamp} ${words.join(' ')}${shown && ` (${shown})`}`;
}

/** Kinds of objects that `inspect` tries, in docker's order. */
const kinds: readonly (readonly [string, (name: string) => string])[] = [
  ['container', (name) => `${containerPath(name)}/json`],
  ['image', (name) => `/images/${name.split('/').map(encodeURIComponent).join('/')}/json`],
  ['network', (name) => `/networks/${encodeURIComponent(name)}`],
  ['volume', (name) => `/volumes/${encodeURIComponent(name)}`],
  ['service', (name) => `/services/${encodeURIComponent(name)}`],
  ['task', (name) => `/tasks/${encodeURIComponent(name)}`],
  ['node', (name) => `/nodes/${encodeURIComponent(name)}`],
  ['plugin', (name) => `/plugins/${encodeURIComponent(name)}/json`],
  ['secret', (name) => `/secrets/${encodeURIComponent(name)}`],
  ['config', (name) => `/configs/${encodeURIComponent(name)}`],
];
/**
 * Kinds that may not be available, either because this node is not a manager or because Skein does not support them.
 */
const optionalKinds = new Set(['volume', 'service', 'task', 'node', 'plugin', 'secret', 'config']);
const elsewhereStatuses = new Set([404, 406, 500, 501, 503]);

const inspect = command(
  'inspect [OPTIONS] NAME|ID [NAME|ID...]',
  'Return low-level information on Skein objects',
  `
  ${inspectFlag}
  -s, --size     Display total file sizes if the type is container
  --type string  Only inspect objects of the given type
  `,
  async (context, flags, names) => {
    const type = flags.text('type');
    const wanted = type ? kinds.filter(([kind]) => kind === type) : kinds;
    if (flags.changed('type') && (type === '' || wanted.length === 0)) {
      const known = kinds
        .map(([kind]) => JSON.stringify(kind))
        .sort()
        .join(', ');
      throw new CommandError(
        `${type ? `unknown type: ${JSON.stringify(type)}` : 'type is empty'}: must be one of ${known}`,
      );
    }
    await inspectAll(context, names, flags.text('format'), (name) =>
      findAny(context, wanted, name, type, flags.on('size')),
    );
  },
);

async function findAny(
  context: Context,
  wanted: typeof kinds,
  name: string,
  type: string,
  size: boolean,
): Promise<string> {
  for (const [kind, path] of wanted) {
    try {
      return await context.client.text('GET', path(name), {
        query: { size: size && kind === 'container', insertDefaults: kind === 'service' ? 'true' : undefined },
      });
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      const elsewhere = error.status === 404 || (optionalKinds.has(kind) && elsewhereStatuses.has(error.status));
      if (type || !elsewhere) throw error;
    }
  }
  const missing = new EngineError(404, '');
  missing.message = `Error: No such object: ${name}`;
  throw missing;
}

/** `skein system …`; `doctor`, `version` and `inspect` exist only at the top level. */
export const systemCommands = [diskUsage, doctor, events, info, inspect, prune, timeline, version];
