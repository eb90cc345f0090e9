/** `doctor`: checks all hosts, and prints what is wrong, who notices it, why, and what to do. */

import { writeFileSync } from 'node:fs';
import { CommandError } from '../../base/command-error.ts';
import { errorText, invalid, SkeinError } from '../../base/errors.ts';
import { inputLimits, readLimited } from '../../base/input/limited.ts';
import type { Value } from '../../base/template/index.ts';
import { jsonText } from '../../base/text/json-text.ts';
import { decodeText } from '../../base/text/text-file.ts';
import {
  type DoctorReport,
  type Finding,
  factsVersion,
  isProblem,
  kindOf,
  preventsPass,
  reportOn,
  type Snapshot,
  selectChecks,
} from '../../observe/doctor/index.ts';
import { askReport } from '../client/answers.ts';
import { type Context, command } from '../command/command.ts';
import { SilentExit } from '../command/errors.ts';
import type { Flags } from '../command/flags.ts';
import { Explainer } from '../output/explanation.ts';
import { printTemplate, readTemplate } from '../output/index.ts';
import { printableData } from '../output/terminal.ts';
import { wrap } from '../output/text.ts';

/** 0 = healthy, 1 = findings. */
const cannotCheckExitCode = 2;
const lineWidth = 80;
const markWidth = 6;
const labelWidth = 16;
const timeWidth = 9;
/** The text leaves out shorter round trips, which are usual within a region. */
const farMs = 5;
/** These are all pairs of four hosts. */
const shownPairs = 6;

export const doctor = command(
  'doctor [OPTIONS]',
  'Check services, connections and nodes, and say what to do',
  `
  --format string  Format output using a custom template: 'json' or a Go template
  --from string    Diagnose the facts in this file instead of the cluster
  --only list      Run only these checks
  --save string    Save the facts to this file, for a bug report
  --skip list      Skip these checks
  `,
  async (context, flags) => {
    const format = flags.text('format');
    const template = format && format !== 'json' ? readTemplate(format) : undefined;
    let report: DoctorReport;
    try {
      report = flags.text('from') ? diagnoseFile(flags) : await examine(context, flags);
    } catch (error) {
      if (error instanceof CommandError) throw new CommandError(error.message, cannotCheckExitCode, { cause: error });
      if (!(error instanceof SkeinError)) throw error;
      throw new CommandError(`skein: ${error.message}`, cannotCheckExitCode, { cause: error });
    }
    if (format === 'json') context.out.write(`${jsonText(report)}\n`);
    else if (template) printTemplate(context.out, template, withAllFields(report));
    else context.out.write(reportText(report));
    const { verdict } = report;
    if (verdict !== 'pass') throw new SilentExit(verdict === 'unknown' ? cannotCheckExitCode : 1);
  },
);

const emptyFields = {
  kind: '',
  affects: '',
  seen: '',
  tested: [],
  because: '',
  possible: [],
  cause: '',
  symptomOf: '',
  evidence: [],
  unchecked: [],
};

/** Templates fail at a missing field. */
const withAllFields = (report: DoctorReport): Value =>
  ({
    roundTrips: { pairs: 0, shortestMs: 0, medianMs: 0, longest: [] },
    ...report,
    findings: report.findings.map((finding) => ({ ...emptyFields, ...finding })),
  }) as unknown as Value;

const names = (flags: Flags, flag: string): string[] => flags.list(flag).flatMap((text) => text.split(','));

async function examine({ client }: Context, flags: Flags): Promise<DoctorReport> {
  const file = flags.text('save');
  const body = { Only: names(flags, 'only'), Skip: names(flags, 'skip'), Facts: file !== '' };
  const { snapshots, ...report } = await askReport(client, 'POST /skein/doctor', { body });
  if (file) writeFileSync(file, `${JSON.stringify({ skein: 'facts', snapshots })}\n`, { mode: 0o600 });
  return report;
}

function diagnoseFile(flags: Flags): DoctorReport {
  const file = flags.text('from');
  let snapshots: readonly Snapshot[] | undefined;
  try {
    ({ snapshots } = JSON.parse(decodeText(readLimited(file, inputLimits.facts))) as {
      snapshots?: readonly Snapshot[];
    });
  } catch (error) {
    throw invalid(`cannot read ${file}: ${errorText(error)}`, error);
  }
  if (!Array.isArray(snapshots) || snapshots.length === 0)
    throw invalid(`${file} has no facts: create it with "skein doctor --save ${file}"`);
  if (snapshots.some(({ version }) => version > factsVersion))
    throw invalid(`${file} comes from a newer version of Skein: use that version to read it`);
  return reportOn(snapshots, selectChecks(names(flags, 'only'), names(flags, 'skip')));
}

/** @returns one line if everything is healthy, and the hosts are close together. */
export function reportText(report: DoctorReport): string {
  const { findings, checks, counted, worker, roundTrips, durationMs } = printableData(report);
  const problems = findings.filter(preventsPass);
  const advice = findings.filter((finding) => kindOf(finding)?.isAdvice);
  const notes = findings.filter((finding) => !preventsPass(finding) && !advice.includes(finding));
  const failed = new Set(findings.filter(isProblem).map(({ check }) => check));
  const unknown = new Set(findings.flatMap(({ unchecked = [] }) => unchecked)).difference(failed).size;
  const passed =
    problems.length === 0
      ? `${summary(counted)}: ${checks.length === 1 ? 'the check' : `all ${checks.length} checks`} passed.`
      : `${checks.length - failed.size - unknown} of ${checks.length} checks passed${unknown > 0 ? `; ${unknown} could not run everywhere` : ''}.`;
  const remarks = [
    ...(worker ? ['This node is a worker, so only this host was checked. A manager checks services and quorum.'] : []),
    // A note about a program says little without its cause, such as the output of a health check.
    ...notes.map(
      ({ check, subject, cause }) => `Note: ${subject}${check === 'programs' && cause ? ` (${cause})` : ''}.`,
    ),
  ];
  const seconds = durationMs > 0 ? `${(durationMs / 1000).toFixed(1)} s` : '';
  const lines = wrap([passed, ...remarks].join(' '), lineWidth - seconds.length - 2);
  const last = lines.pop() ?? '';
  const end = `${last.padEnd(lineWidth - seconds.length)}${seconds}`.trimEnd();
  const causes = problems.filter((each) => each.symptomOf === undefined);
  const linesOf = (each: Finding): string[] => findingLines(each, problems);
  return `${[...causes.flatMap(linesOf), ...lines, end, ...roundTripLines(roundTrips), ...advice.flatMap(linesOf)].join('\n')}\n`;
}

function roundTripLines(roundTrips: DoctorReport['roundTrips']): string[] {
  const far = roundTrips?.longest.filter(({ milliseconds }) => milliseconds >= farMs).slice(0, shownPairs) ?? [];
  if (roundTrips === undefined || far.length === 0) return [];
  const { pairs, shortestMs, medianMs } = roundTrips;
  const time = (milliseconds: number): string => `${milliseconds.toFixed(milliseconds < farMs ? 1 : 0)} ms`;
  const rows = far.map(({ nodes, milliseconds }) => ({ pair: nodes.join(' <-> '), text: time(milliseconds) }));
  const width = Math.max(...rows.map(({ pair }) => pair.length));
  const rest = `, the longest of ${pairs} (shortest ${time(shortestMs)}, median ${time(medianMs)})`;
  return [
    `Round trips between hosts${pairs > far.length ? rest : ''}:`,
    ...rows.map(({ pair, text }) => `  ${pair.padEnd(width)}${text.padStart(timeWidth)}`),
  ];
}

function summary({ nodes, services, tasks }: DoctorReport['counted']): string {
  const count = (number: number, noun: string) => `${number} ${noun}${number === 1 ? '' : 's'}`;
  return [
    count(nodes, 'node'),
    ...(services === undefined ? [] : [count(services, 'service')]),
    ...(tasks === undefined ? [] : [count(tasks, 'task')]),
  ].join(', ');
}

const explainer = new Explainer(markWidth, labelWidth);

function findingLines(finding: Finding, all: readonly Finding[]): string[] {
  const { check, severity, subject, affects, tested, because, possible, remedy } = finding;
  const mark = finding.unchecked && severity === 'note' ? '????' : severity.toUpperCase();
  return [
    `${mark.padEnd(markWidth)}${check.padEnd(labelWidth - markWidth)}${subject}`,
    ...explainer.text('affects', affects),
    ...explainer.text('seen', finding.seen),
    ...explainer.list('tested', tested),
    ...explainer.text('because', because),
    ...explainer.possible(possible),
    ...(remedy === possible?.[0]?.test ? [] : explainer.command('fix', remedy)),
    ...explainer.list('also', symptomsOf(finding, all)),
  ];
}

const symptomsOf = ({ subject }: Finding, all: readonly Finding[]): string[] =>
  all.filter(({ symptomOf }) => symptomOf === subject).map((each) => each.subject);
