/** `skein trace`: finds out why a container cannot reach another one. */

import { CommandError } from '../../base/command-error.ts';
import type { EngineClient } from '../../base/engine-api/index.ts';
import { jsonText } from '../../base/text/json-text.ts';
import type { Cause, TracedTask, TraceReport, TraceRequest } from '../../observe/model/trace.ts';
import { askReport } from '../client/answers.ts';
import { command } from '../command/command.ts';
import { SilentExit } from '../command/errors.ts';
import { Explainer } from '../output/explanation.ts';
import { printableData } from '../output/terminal.ts';
import { wrap } from '../output/text.ts';

/** As `skein doctor`: 1 = something fails, 2 = the trace could not run. */
const failedExitCode = 1;
const unableExitCode = 2;
const width = 80;
/** Indentation of the hops below a task. */
const indent = ' '.repeat(6);

export const trace = command(
  'trace [OPTIONS] SOURCE TARGET[:PORT]',
  'Find out why a container cannot reach another one',
  `
  --format string  Format output: "json", or a text for people by default
  --hops           Show each hop of working connections, too
  -6, --ipv6       Use IPv6 addresses
  -u, --udp        Ask for a UDP port
`,
  async ({ client, out }, flags, [source = '', target = '']) => {
    const format = flags.text('format');
    if (!['', 'json'].includes(format))
      throw new CommandError(`invalid --format "${format}": use json`, unableExitCode);
    const request: TraceRequest = {
      source,
      ...splitTarget(target),
      protocol: flags.on('udp') ? 'udp' : 'tcp',
      family: flags.on('ipv6') ? 'ipv6' : 'ipv4',
      hops: flags.on('hops'),
    };
    const report = await runTrace(client, request).catch(unable);
    out.write(format === 'json' ? `${jsonText(report, true)}\n` : reportText(report));
    if (report.state !== 'ok') throw new SilentExit(failedExitCode);
  },
);

/** @returns the parts of `web:80`, `10.0.1.3`, `[fd00::3]:80` or `:8080`. */
function splitTarget(text: string): { target: string; port: number } {
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:]*))(?::(\d{1,5}))?$/.exec(text) ?? [];
  if (port === undefined && bracketed === undefined && plain === undefined) {
    // An IPv6 address without a port.
    if (/^[0-9a-f:.]+$/i.test(text)) return { target: text, port: 0 };
    throw new CommandError(`invalid target "${text}": use NAME or NAME:PORT`, unableExitCode);
  }
  return { target: bracketed ?? plain ?? '', port: Number(port ?? 0) };
}

function unable(error: unknown): never {
  throw error instanceof CommandError ? new CommandError(error.message, unableExitCode, { cause: error }) : error;
}

export async function runTrace(
  client: EngineClient,
  body: Partial<TraceRequest>,
  signal?: AbortSignal,
): Promise<TraceReport> {
  return await askReport(client, 'POST /skein/trace', { body, signal });
}

export function reportText(answer: TraceReport): string {
  const report = printableData(answer);
  const { tasks } = report;
  const lines = [report.resolution, ...(report.cause ? failureLines('', report.cause) : [])];
  const working = tasks.filter(({ state }) => state === 'ok');
  if (working.length > 0 && report.source.address === undefined) lines.push(...tableLines(working));
  for (const task of tasks) {
    const head = [task.name, task.node, task.problem].join('   ');
    if (task.state !== 'ok') lines.push(...failureLines(head, task.cause ?? { hops: [] }));
    else if (task.problem !== '') {
      const note = [task.problem, task.cause?.because].filter(Boolean).join(', because ');
      lines.push(...noteLines(`${task.name}: ${note}`));
    } else if (task.cause) lines.push(`${indent}${task.name}`, ...hopLines(task.cause));
  }
  lines.push(summary(tasks, report));
  return `${lines.filter((line) => line !== '').join('\n')}\n`;
}

function summary(tasks: readonly TracedTask[], report: TraceReport): string {
  const failed = tasks.filter(({ state }) => state !== 'ok').length;
  if (tasks.length === 0) return '';
  const what = report.source.name === 'outside' ? 'nodes' : 'tasks';
  if (failed > 0 && tasks.every(({ state, cause }) => state === 'ok' || cause?.waitsMs !== undefined)) return '';
  if (failed > 0) return tasks.length > 1 ? `${failed} of ${tasks.length} ${what} cannot be reached.` : '';
  // A policy rule may allow a connection, but no probe.
  if (report.cause || report.source.address || tasks.some(({ replyUs, problem }) => replyUs === null && problem))
    return '';
  const noun = what === 'tasks' && tasks.every(({ path }) => path === 'outside') ? 'server' : 'task';
  const more = tasks.some(({ cause }) => cause) ? '' : ' Add --hops to see each hop.';
  return `${tasks.length === 1 ? `The ${noun}` : `All ${noun}s`} replied. No program saw the probes.${more}`;
}

function tableLines(tasks: readonly TracedTask[]): string[] {
  const time = (value: number | null): string => (typeof value === 'number' ? `${value} us` : '-');
  const rows = tasks.map((task) => ['ok', task.name, task.node, task.path, time(task.replyUs), time(task.fullSizeUs)]);
  const all = [['', 'TASK', 'NODE', 'PATH', 'REPLY', 'FULL SIZE'], ...rows];
  const widths = all[0]?.map((_, column) => Math.max(...all.map((row) => row[column]?.length ?? 0))) ?? [];
  const firstNumber = 4;
  return all.map((row) => {
    const cells = row.slice(1).map((cell, index) => {
      const size = widths[index + 1] ?? 0;
      return index + 1 >= firstNumber ? cell.padStart(size) : cell.padEnd(size);
    });
    return `${(row[0] ?? '').padEnd(indent.length)}${cells.join('   ')}`;
  });
}

function failureLines(head: string, cause: Cause): string[] {
  const [first = '', ...rest] = hopLines(cause);
  const mark = (cause.waitsMs === undefined ? 'FAIL' : 'WAIT').padEnd(indent.length);
  return head === ''
    ? [`${mark}${first.trimStart()}`, ...rest, ...remedyLines(cause)]
    : [`${mark}${head}`, first, ...rest, ...remedyLines(cause)].filter((line) => line !== '');
}

const noteLines = (text: string): string[] =>
  wrap(text, width - indent.length).map((line, index) => `${(index === 0 ? 'note' : '').padEnd(indent.length)}${line}`);

const explainer = new Explainer(0, 9);

const remedyLines = ({ tested, because, possible, fix = '' }: Cause): string[] => [
  ...explainer.list('tested', tested),
  ...explainer.text('because', because),
  ...explainer.possible(possible),
  // A command that sets a label can be long, and must survive copying.
  ...(/^skein \w+ update /.test(fix) ? explainer.command('fix', fix) : explainer.text('fix', fix)),
];

function hopLines({ hops }: Cause): string[] {
  const size = (name: 'node' | 'place'): number => Math.max(...hops.map((hop) => hop[name].length));
  const [node, place] = [size('node'), size('place')];
  const column = indent.length + node + place + 4;
  return hops.flatMap((hop) => {
    const state = hop.state === 'here' ? 'HERE' : hop.state;
    const [first = '', ...more] = wrap(hop.text, width - column - state.length - 1);
    const start = `${indent}${hop.node.padEnd(node)}  ${hop.place.padEnd(place)}  ${first}`;
    const details = [...more, ...(hop.details ?? []).flatMap((line) => wrap(line, width - column))];
    return [`${start.padEnd(width - state.length)}${state}`, ...details.map((line) => `${' '.repeat(column)}${line}`)];
  });
}
