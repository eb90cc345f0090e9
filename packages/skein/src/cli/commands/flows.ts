/** `skein flows`: who talks to whom, worst first. */
import { createInterface } from 'node:readline';
import { CommandError } from '../../base/command-error.ts';
import { filterQuery } from '../../base/engine-client/filters.ts';
import { parseDuration } from '../../base/input/units.ts';
import { jsonText } from '../../base/text/json-text.ts';
import type { Denial, Flow, FlowsReport } from '../../observe/traffic/types.ts';
import { askReport, parseReport } from '../client/answers.ts';
import { type Context, command } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';
import { humanSize } from '../output/index.ts';
import { printableData } from '../output/terminal.ts';

const nanosecondsPerSecond = 1e9;
const percent = 100;
const waitWords = 'waits for a task';

export const flows = command(
  'flows [OPTIONS]',
  'Show which services talk to each other, worst first',
  `
  --failed         Show only pairs with over 5% failed connections or 2% repeated packets
  -f, --filter filter  Filter flows based on conditions provided ("service=web", "node=node1", "network=backend")
  --follow         Show what happens from now on, by task
  --format string  Format output: "json", or a table by default
  --since string=1m  Length of the time that is shown, up to 5m
  --tasks          Show tasks instead of services
`,
  async (context, flags) => {
    const format = flags.text('format');
    if (!['', 'json'].includes(format)) throw new CommandError(`invalid --format "${format}": use json`);
    if (flags.on('follow')) {
      if (flags.changed('since')) throw new CommandError('--since and --follow exclude each other');
      return await follow(context, flags);
    }
    const seconds = Math.round(parseDuration(flags.text('since')) / nanosecondsPerSecond);
    const { client, out, err } = context;
    const report = await askReport(client, 'GET /skein/flows', { query: { ...queryOf(flags), seconds } });
    out.write(
      format === 'json'
        ? `${jsonText(report, true)}\n`
        : flowsTable(printableData(report)) + waitsText(printableData(report)) + denialsText(printableData(report)),
    );
    if (format === '') err.write(missingText(printableData(report)));
  },
);

function queryOf(flags: Flags) {
  const by = flags.on('tasks') || flags.on('follow') ? 'task' : 'service';
  return { by, failed: flags.on('failed'), filters: filterQuery(flags.list('filter')) };
}

async function follow({ client, out, err }: Context, flags: Flags): Promise<void> {
  const query = { ...queryOf(flags), follow: true };
  const { body } = await client.call('GET', '/skein/flows', { query });
  let missing = '';
  for await (const line of createInterface({ input: body })) {
    const report = printableData(await parseReport('GET /skein/flows', line));
    if (missing !== missingText(report)) err.write(missingText(report));
    missing = missingText(report);
    if (flags.text('format') === 'json') out.write(`${line}\n`);
    else {
      const lines = [
        ...report.flows.map((flow) => eventLine(flow, report.seconds)),
        ...(report.denials ?? []).map(denialLine),
      ];
      out.write(lines.map((text) => `${text}\n`).join(''));
    }
  }
}

/** `14:31:02  web.1 -> db.3:5432  no reply  3 connections` */
function eventLine(flow: Flow, seconds: number): string {
  const { refusals, unanswered, otherErrors = 0, waits = 0 } = flow.connections;
  const time = new Date().toTimeString().slice(0, 8);
  const place = flow.clientNodes.length > 0 ? `, ${flow.clientNodes.join()} to ${flow.serverNodes.join() || '?'}` : '';
  const connections = (count: number): string => `${count} connection${count === 1 ? '' : 's'}${place}`;
  const failures = [
    ['no reply', unanswered],
    ['refused', refusals],
    ['failed', otherErrors],
  ] as const;
  const failure = failures.find(([, count]) => count > 0);
  const [what, detail] = failure
    ? [failure[0], connections(failure[1])]
    : flow.state === 'degraded'
      ? ['lost', `${flow.retransmits} packets were sent again${place}`]
      : waits > 0
        ? [waitWords, connections(waits)]
        : ['ok', `${rate(flow.toServer.bytes, seconds)} to server, ${rate(flow.toClient.bytes, seconds)} to client`];
  return `${time}  ${`${flow.client} -> ${serverOf(flow)}`.padEnd(32)}  ${what.padEnd(8)}  ${detail}`;
}

export const verdictWords = { allow: 'allowed', audit: 'would be denied', deny: 'denied' } as const;

const targetOf = ({ server, port }: Denial): string => `${server}:${port.replace(/\/tcp$/, '')}`;
const remedyOf = ({ label, reason }: Denial): string =>
  label === undefined ? reason : `add "${label.entry}" to ${label.key} of ${label.kind} ${label.name}`;

function denialLine(denial: Denial): string {
  const time = new Date().toTimeString().slice(0, 8);
  const ends = `${denial.client} -> ${targetOf(denial)}`.padEnd(32);
  return `${time}  ${ends}  ${verdictWords[denial.verdict].padEnd(8)}  ${remedyOf(denial)}`;
}

export const denialHeaders = ['CLIENT', 'SERVER', 'POLICY', 'COUNT', 'TO ALLOW IT'];
export const denialCells = (denial: Denial): string[] => [
  denial.client,
  targetOf(denial),
  verdictWords[denial.verdict],
  `${denial.count}`,
  remedyOf(denial),
];

/** @returns a second table, if policy rules have denied something. */
const denialsText = ({ denials = [] }: FlowsReport): string =>
  denials.length === 0 ? '' : `\n${alignColumns([denialHeaders, ...denials.map(denialCells)], denialHeaders.length)}`;

/** @returns a line for each flow whose connections have waited. */
function waitsText({ flows: all, seconds }: FlowsReport): string {
  const lines = all.flatMap((flow) => {
    const { waits = 0 } = flow.connections;
    return waits === 0
      ? []
      : `${flow.client} -> ${serverOf(flow)} ${waitWords}: ${waits} connection${waits === 1 ? '' : 's'} in the last ${Math.round(seconds)} s\n`;
  });
  return lines.length === 0 ? '' : `\n${lines.join('')}`;
}

const missingText = ({ missing }: FlowsReport): string =>
  missing.map(({ node, reason }) => `Not counted: ${node} (${reason})\n`).join('');

/** `db:5432`, `dns:53/udp`, `outside:443 (192.0.2.1)` */
export function serverOf({ server, ports, addresses }: Flow): string {
  const texts = ports.map((port) => port.replace(/\/tcp$/, ''));
  const name = texts.length === 0 ? server : `${server}:${texts.join()}`;
  return addresses ? `${name} (${addresses.join()})` : name;
}

export const rate = (bytes: number, seconds: number): string => `${humanSize(bytes / Math.max(seconds, 1), 3)}/s`;
/** @returns `3.1%`, or `-` for none. */
export const share = (value: number | null): string =>
  value === null || value === 0 ? '-' : `${(value * percent).toFixed(1)}%`;

/** The columns after names. They are numbers, so they are aligned to the right. */
export const numberColumns: readonly (readonly [header: string, value: (flow: Flow, seconds: number) => string])[] = [
  ['CONN/S', ({ connections }, seconds) => (connections.attempts / Math.max(seconds, 1)).toFixed(1)],
  ['FAILED', ({ failedShare }) => share(failedShare)],
  ['RETRANS', ({ retransmitShare }) => share(retransmitShare)],
  ['TO SERVER', ({ toServer }, seconds) => rate(toServer.bytes, seconds)],
  ['TO CLIENT', ({ toClient }, seconds) => rate(toClient.bytes, seconds)],
];

/** @returns a table with one line for each flow. */
export function flowsTable({ flows: all, seconds }: FlowsReport): string {
  const rows = [
    ['CLIENT', 'SERVER', ...numberColumns.map(([header]) => header)],
    ...all.map((flow) => [flow.client, serverOf(flow), ...numberColumns.map(([, value]) => value(flow, seconds))]),
  ];
  return alignColumns(rows, 2);
}

/** @param texts columns that are aligned to the left. */
export function alignColumns(rows: readonly (readonly string[])[], texts: number): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]): string =>
    row
      .map((cell, column) => (column < texts ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0)))
      .join('   ')
      .trimEnd();
  return rows.map((row) => `${line(row)}\n`).join('');
}
