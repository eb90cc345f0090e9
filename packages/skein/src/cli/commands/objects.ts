import { CommandError } from '../../base/command-error.ts';
import type { DataObject, DataSpec } from '../../base/engine-api/index.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { errorText } from '../../base/errors.ts';
import { readBytes, readStandardInput } from '../../base/input/files.ts';
import { type InputLimit, inputLimits, TooLarge } from '../../base/input/limited.ts';
import { keyValues } from '../../base/input/words.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import { type Command, type Context, command } from '../command/command.ts';
import { ago, goTime, inspectAll, type Listing, printList } from '../output/index.ts';
import { printableData, valueFilter, verbatim } from '../output/terminal.ts';
import { forEachName, labelText } from './each.ts';
import { filterFlag, formatFlag, inspectFlag } from './flags.ts';
import { warnOfLabels } from './label-warnings.ts';

const labelsOf = (item: DataObject) => item.Spec?.Labels ?? {};

function listingOf(kind: 'secret' | 'config'): Listing<DataObject> {
  const driver = {
    Driver: { header: 'DRIVER', value: (item: DataObject) => item.Spec?.Driver?.Name ?? '' },
  };
  return {
    goType: `*${kind}.${kind}Context`,
    table: ['ID', 'Name', ...(kind === 'secret' ? ['Driver'] : []), 'CreatedAt', 'UpdatedAt'],
    quiet: 'ID',
    columns: {
      ID: { header: 'ID', value: (item) => item.ID ?? '' },
      Name: { header: 'NAME', value: (item) => item.Spec?.Name ?? '' },
      ...(kind === 'secret' ? driver : {}),
      CreatedAt: { header: 'CREATED', value: (item) => ago(item.CreatedAt) },
      UpdatedAt: { header: 'UPDATED', value: (item) => ago(item.UpdatedAt) },
      Labels: { header: 'LABELS', value: (item) => labelText(labelsOf(item)) },
      Label: { header: 'LABEL', value: (item) => (key) => labelsOf(item)[String(key)] ?? '' },
    },
  };
}

async function readData(context: Context, file: string, limit: InputLimit): Promise<Buffer> {
  if (file === '-') return await readStandardInput(context, limit);
  try {
    return readBytes(file, limit);
  } catch (cause) {
    if (cause instanceof TooLarge) throw cause;
    throw new CommandError(`error reading content from ${JSON.stringify(file)}: ${errorText(cause)}`, 1, { cause });
  }
}

/** `skein secret …` and `skein config …`, which differ little but in name. */
export function objectCommands(kind: 'secret' | 'config'): Command[] {
  const NAME = kind.toUpperCase();
  const path = `/${kind}s` as const;
  const pathOf = (name: string) => `${path}/${encodeURIComponent(name)}` as const;
  const driverFlag = kind === 'secret' ? '-d, --driver string  Secret driver' : '';
  const create = command(
    `create [OPTIONS] ${NAME} ${kind === 'secret' ? '[file|-]' : 'file|-'}`,
    `Create a ${kind} from a file or STDIN`,
    `
    ${driverFlag}
    -l, --label list          Labels
    --template-driver string  Template driver
    `,
    async (context, flags, [name = '', file]) => {
      const driver = kind === 'secret' ? flags.text('driver') : '';
      if (!driver && file === undefined) throw new CommandError('either specify a file or - for STDIN');
      const body: DataSpec = {
        Name: name,
        Labels: keyValues(flags.list('label')),
        ...(file !== undefined && { Data: (await readData(context, file, inputLimits[kind])).toString('base64') }),
        ...(driver && { Driver: { Name: driver } }),
        ...(flags.text('template-driver') && { Templating: { Name: flags.text('template-driver') } }),
      };
      const { ID } = await context.client.post(`${path}/create`, { body });
      warnOfLabels(context, kind, name, body.Labels);
      context.out.write(`${ID ?? ''}\n`);
    },
  );
  const list = command(
    'ls [OPTIONS]',
    `List ${kind}s`,
    `
    ${filterFlag}
    ${formatFlag}
    -q, --quiet  Only display IDs
    `,
    async (context, flags) => {
      const rows = await context.client.list(path, { query: { filters: filterQuery(flags.list('filter')) } });
      rows.sort((left, right) => naturalOrder(left.Spec?.Name ?? '', right.Spec?.Name ?? ''));
      printList(context.out, listingOf(kind), rows, { format: flags.text('format'), quiet: flags.on('quiet') });
    },
    { aliases: ['list'] },
  );
  const inspect = command(
    `inspect [OPTIONS] ${NAME} [${NAME}...]`,
    `Display detailed information on one or more ${kind}s`,
    `
    ${inspectFlag}
    --pretty  Print the information in a human friendly format
    `,
    async (context, flags, names) => {
      const fetch = (name: string) => context.client.text('GET', pathOf(name));
      if (!flags.on('pretty')) return await inspectAll(context, names, flags.text('format'), fetch);
      for (const name of names) {
        const page = pretty(printableData(await context.client.get(pathOf(name))), kind);
        // The page ends with a config's contents.
        context.out.write(verbatim(valueFilter(context.out)(page)));
      }
    },
  );
  const remove = command(
    `rm ${NAME} [${NAME}...]`,
    `Remove one or more ${kind}s`,
    '',
    (context, _flags, names) =>
      forEachName(context, names, async (name) => {
        await context.client.text('DELETE', pathOf(name));
        return name;
      }),
    { aliases: ['remove'] },
  );
  return [create, inspect, list, remove];
}

function pretty(item: DataObject, kind: 'secret' | 'config'): string {
  const labels = Object.entries(labelsOf(item)).map(([key, value]) => ` - ${key}${value && `=${value}`}`);
  const time = (field: 'CreatedAt' | 'UpdatedAt') => goTime(item[field] ?? '').toLowerCase();
  const lines = [`ID:\t\t\t${item.ID ?? ''}`, `Name:\t\t\t${item.Spec?.Name ?? ''}`];
  lines.push(...(labels.length > 0 ? ['Labels:', ...labels] : []));
  lines.push(`Created at:            \t${time('CreatedAt')}`, `Updated at:            \t${time('UpdatedAt')}`);
  if (kind === 'config') lines.push('Data:', Buffer.from(item.Spec?.Data ?? '', 'base64').toString());
  return `${lines.join('\n')}\n`;
}
