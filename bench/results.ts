/** The results of a run, and the statistics over them. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, release, totalmem } from 'node:os';
import { join } from 'node:path';
import type { Contestant } from './contestants.ts';
import { engineVersions, nomadVersion } from './stage/versions.ts';

export interface Origin {
  readonly date: string;
  readonly commit: string;
  readonly machine: Machine;
}

export interface Run extends Origin {
  /** How the contestant `skein-variant` differs from Skein, or ''. */
  readonly variant: string;
  readonly sections: Results;
}

export interface SectionResult {
  /** Only if the section was measured later than the rest of its run. */
  readonly origin?: Origin;
  /** Duration in seconds. */
  readonly seconds: number;
  /** Failed steps, with the reason. */
  readonly failures: string[];
  /** Every value in the order of measurement, by measure and contestant. */
  readonly values: Record<string, Partial<Record<Contestant, number[]>>>;
}

export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly kernel: string;
  readonly dockerd: string;
  /** Skein's. */
  readonly containerd: string;
  readonly runc?: string;
  readonly nomad?: string;
  readonly node: string;
  /** Load average of the minute before. The benchmark needs an idle machine. */
  readonly loadBefore: number;
}

export type Results = Record<string, SectionResult>;

const fileName = 'latest.json';

/** @throws Error if the directory has no run. */
export function readRun(directory: string): Run {
  const file = join(directory, fileName);
  const run = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Partial<Run>) : {};
  if (run.sections === undefined) throw new Error(`${file} has no run of the benchmark`);
  return run as Run;
}

/** Replaces the run in a directory, all or nothing. */
export function writeRun(directory: string, run: Run): void {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, fileName);
  writeFileSync(`${file}.new`, `${JSON.stringify(run, null, 1)}\n`);
  renameSync(`${file}.new`, file);
}

/** The version that names dockerd's column, such as `28.5`. */
export const dockerdRelease = ({ dockerd }: Machine): string => dockerd.split('.', 2).join('.');

/** @returns the run with the sections of a later one, which keep their origin. @throws Error if their dockerds differ. */
export function amended(run: Run, { date, commit, machine, sections }: Run): Run {
  if (dockerdRelease(machine) !== dockerdRelease(run.machine))
    throw new Error(`the published run has dockerd ${run.machine.dockerd}, not ${machine.dockerd}: run all sections`);
  const later = Object.entries(sections).map(([name, own]) => [name, { ...own, origin: { date, commit, machine } }]);
  return { ...run, sections: { ...run.sections, ...Object.fromEntries(later) } };
}

/** @returns a description of the machine. */
export function describeMachine(): Machine {
  return {
    cpu: cpus()[0]?.model ?? 'unknown',
    cores: availableParallelism(),
    memoryGb: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    ...engineVersions(),
    ...nomadVersion(),
    node: process.version,
    loadBefore: Number(readFileSync('/proc/loadavg', 'utf8').split(' ')[0]),
  };
}

/** @returns the checkout's commit, with `-dirty` if files have changed or are new. */
export function commit(): string {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: import.meta.dirname, encoding: 'utf8' }).trim();
  try {
    return `${git('rev-parse', '--short', 'HEAD')}${git('status', '--porcelain') === '' ? '' : '-dirty'}`;
  } catch {
    return 'unknown-dirty'; // This is not a checkout, or git is missing.
  }
}

/** @returns the median, or NaN without values. */
export function median(values: readonly number[]): number {
  return quantile(values, 0.5);
}

/** @returns the quantile, interpolated between neighbours, or NaN without values. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  const position = (sorted.length - 1) * share;
  const [low, high] = [sorted[Math.floor(position)], sorted[Math.ceil(position)]];
  if (low === undefined || high === undefined) return Number.NaN;
  return low + (high - low) * (position - Math.floor(position));
}

/** A measure of one contestant. */
export interface Figure {
  readonly measure: string;
  readonly contestant: Contestant;
}

/** @returns the median of a contestant's measure over all sections, or undefined if it was not measured. */
export function medianOf(results: Results, measure: string, contestant: Contestant): number | undefined {
  const values = valuesOf(results, { measure, contestant });
  return values.length > 0 ? median(values) : undefined;
}

function valuesOf(results: Results, { measure, contestant }: Figure): readonly number[] {
  return (
    Object.values(results).find(({ values }) => values[measure]?.[contestant])?.values[measure]?.[contestant] ?? []
  );
}

/**
 * @returns the ratios of values that were measured one after the other, so that a temporary slowdown of the machine affects both.
 * If the values do not pair up, there is only the ratio of the medians. The list is empty if one was not measured.
 */
export function ratiosOf(results: Results, over: Figure, under: Figure): number[] {
  const [above, below] = [valuesOf(results, over), valuesOf(results, under)];
  const isPaired = above.length === below.length;
  const ratios = isPaired ? above.map((value, index) => value / (below[index] ?? 0)) : [median(above) / median(below)];
  return ratios.filter(Number.isFinite);
}

/** @returns the median of {@link ratiosOf}, or NaN. */
export function ratioOf(results: Results, over: Figure, under: Figure): number {
  return median(ratiosOf(results, over, under));
}

/** @returns the quartiles of five or more values, the extremes of fewer, and nothing for a single one. */
export function spreadOf(values: readonly number[]): [number, number] | undefined {
  const share = values.length >= 5 ? 0.25 : 0;
  return values.length > 1 ? [quantile(values, share), quantile(values, 1 - share)] : undefined;
}
