/** Results and goals as tables, for a terminal or for Markdown. */

import { type Contestant, contestants } from '../contestants.ts';
import { goals, isReached } from '../goals.ts';
import {
  dockerdRelease,
  type Figure,
  median,
  medianOf,
  type Results,
  type Run,
  ratiosOf,
  spreadOf,
} from '../results.ts';
import { sections } from '../sections/index.ts';
import type { Measure } from '../types.ts';

export type Format = 'text' | 'markdown';

const notMeasured = '–';
const measures = new Map(sections.flatMap((section) => Object.entries(section.measures)));

/** The ratios of a table: Skein's against those of these that are shown. */
const divisors = ['dockerd', 'bare', 'bare-stateful', 'skein-variant'] as const;

/** One row for each measure that has values. */
export function resultTable(run: Run, format: Format): string {
  const all = Object.keys(contestants) as Contestant[];
  const ids = [...measures.keys()].filter((id) => all.some((each) => medianOf(run.sections, id, each) !== undefined));
  return measureTable(run, format, ids, all);
}

/**
 * The medians and Skein's ratios. Contestants without values get no column.
 * @throws Error for an unknown measure.
 */
export function measureTable(run: Run, format: Format, ids: readonly string[], wanted: readonly Contestant[]): string {
  const results = run.sections;
  const shown = wanted.filter((contestant) => ids.some((id) => medianOf(results, id, contestant) !== undefined));
  const others = divisors.filter((other) => shown.includes(other));
  const rows = ids.map((measure) => {
    const found = measures.get(measure);
    if (found === undefined) throw new Error(`no section has the measure ${measure}`);
    return [
      found.title,
      unitOf(found),
      ...shown.map((contestant) => number(medianOf(results, measure, contestant))),
      ...others.map((contestant) => ratioText(results, { measure, contestant: 'skein' }, { measure, contestant })),
    ];
  });
  return layOut(
    format,
    [
      '',
      'unit',
      ...shown.map((each) => titleOf(run, each)),
      ...others.map((other) => `Skein ÷ ${titleOf(run, other)}`),
    ],
    rows,
  );
}

/** The version comes from the run, so a page cannot show figures under the name of another one. */
export function titleOf({ variant, machine }: Run, contestant: Contestant): string {
  if (contestant === 'skein-variant') return `Skein ${variant}`;
  if (contestant === 'dockerd') return `${contestants.dockerd} ${dockerdRelease(machine)}`;
  return contestants[contestant];
}

/** The arrow shows which direction is better. */
const unitOf = ({ unit, better }: Measure): string => `${unit} ${better === 'higher' ? '↑' : '↓'}`.trim();

/** A ratio with its spread. */
export function ratioText(results: Results, over: Figure, under: Figure): string {
  const ratios = ratiosOf(results, over, under);
  if (ratios.length === 0) return notMeasured;
  const spread = spreadOf(ratios)?.map((value) => value.toFixed(2));
  return `${median(ratios).toFixed(2)} (${spread?.join('–') ?? 'once'})`;
}

/** The goals that were measured, for the terminal. */
export function goalTable(results: Results): string {
  const rows = goals.flatMap((goal) => {
    const reached = isReached(goal, results);
    if (reached === undefined) return [];
    const value = goal.value(results);
    const unit = goal.unit === '' ? '' : ` ${goal.unit}`;
    const verdict = reached ? 'reached' : `missed: ${shortfall(value, goal.goal)}`;
    const byCpu = goal.byCpu === undefined ? '' : number(goal.byCpu(results));
    return [
      [goal.what, `${goal.relation} ${goal.goal}${unit}`, `${number(value)}${unit}`, verdict, byCpu, goal.reference],
    ];
  });
  return layOut('text', ['goal', 'wanted', 'measured', '', 'by CPU cost', 'reference'], rows);
}

function shortfall(value: number, wanted: number): string {
  return wanted === 0 ? `by ${number(value)}` : `by ${Math.round(Math.abs(value / wanted - 1) * 100)} %`;
}

/** Three significant digits, and whole numbers above that. */
export function number(value: number | undefined): string {
  if (value === undefined) return notMeasured;
  const magnitude = Math.abs(value);
  if (magnitude >= 1000 || Number.isInteger(value)) return Math.round(value).toLocaleString('en');
  return value.toFixed(magnitude >= 100 ? 0 : magnitude >= 10 ? 1 : magnitude >= 0.1 ? 2 : 3);
}

export function layOut(format: Format, header: readonly string[], rows: readonly (readonly string[])[]): string {
  if (format === 'markdown') {
    const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
    const rule = header.map((_, index) => (index === 0 ? '---' : '---:'));
    return [line(header), line(rule), ...rows.map(line)].join('\n');
  }
  const widths = header.map((cell, index) => Math.max(cell.length, ...rows.map((row) => row[index]?.length ?? 0)));
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, index) => (index === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[index] ?? 0)))
      .join('  ')
      .trimEnd();
  return [line(header), ...rows.map(line)].join('\n');
}
