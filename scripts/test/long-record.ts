/** The committed record of the long tests: when each last passed, and which are overdue. */
import { spawnSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const recordFile = 'scripts/test/long-record.txt';
const heading =
  '# Written by npm run test:long: file, last green commit, its time, seconds, and the seed of a later failure.';

/** A test is overdue if its last green run is further back than one of these. */
export const mostCommits = 200;
export const mostDays = 30;
const dayMs = 24 * 60 * 60_000;

export interface Green {
  readonly commit: string;
  /** In UTC, to the minute. */
  readonly time: string;
  readonly seconds: number;
}

export interface Entry {
  readonly green?: Green | undefined;
  /** Set if the last run failed. */
  readonly failedSeed?: number | undefined;
}

export type LongRecord = ReadonlyMap<string, Entry>;

const linePattern = /^(\S+)(?: ([0-9a-f]{12}) (\d{4}-\d\d-\d\dT\d\d:\d\dZ) (\d+))?(?: failed (\d+))?$/;

export function readRecord(root: string): LongRecord {
  const lines = readFileSync(join(root, recordFile), 'utf8').split('\n');
  const entryOf = (line: string): [string, Entry] => {
    const [, file, commit, time = '', seconds, seed] = linePattern.exec(line) ?? [];
    if (file === undefined) throw new Error(`${recordFile} has the line "${line}": restore or delete that line`);
    const green = commit === undefined ? undefined : { commit, time, seconds: Number(seconds) };
    return [file, { green, failedSeed: seed === undefined ? undefined : Number(seed) }];
  };
  return new Map(lines.filter((line) => line !== '' && !line.startsWith('#')).map(entryOf));
}

/** @param kept the long tests that still exist. */
export function writeEntry(root: string, file: string, entry: Entry, kept: readonly string[]): void {
  const lineOf = ([name, { green, failedSeed }]: [string, Entry]): string =>
    name +
    (green === undefined ? '' : ` ${green.commit} ${green.time} ${green.seconds}`) +
    (failedSeed === undefined ? '' : ` failed ${failedSeed}`);
  const entries = [...new Map(readRecord(root)).set(file, entry)].filter(([name]) => kept.includes(name));
  const path = join(root, recordFile);
  writeFileSync(`${path}.new`, `${[heading, ...entries.map(lineOf).sort()].join('\n')}\n`);
  renameSync(`${path}.new`, path);
}

/** @returns the files with the failed ones first, then those that never passed, then those that passed longest ago. */
export function byUrgency(record: LongRecord, files: readonly string[]): string[] {
  const keyOf = (file: string): string => {
    const { green, failedSeed } = record.get(file) ?? {};
    return failedSeed === undefined ? `1${green?.time ?? ''}` : '0';
  };
  return files.toSorted((a, b) => keyOf(a).localeCompare(keyOf(b)));
}

/** @returns the reason for each file that is overdue, the most urgent first. */
export function overdue(root: string, files: readonly string[], now = Date.now()): Map<string, string> {
  const record = readRecord(root);
  const log = spawnSync('git', ['rev-list', `--max-count=${mostCommits + 1}`, 'HEAD'], { cwd: root, encoding: 'utf8' });
  if (log.status !== 0) throw new Error(`git cannot list the commits of ${root}: ${log.error?.message ?? log.stderr}`);
  const recent = log.stdout.split('\n');
  const reasonOf = ({ green, failedSeed }: Entry): string | undefined => {
    if (failedSeed !== undefined) return `failed with SKEIN_SEED=${failedSeed}`;
    if (green === undefined) return 'has never passed';
    if (now - Date.parse(green.time) > mostDays * dayMs) return `last passed more than ${mostDays} days ago`;
    if (recent.some((commit) => commit.startsWith(green.commit))) return undefined;
    return `last passed on ${green.commit}, which is not among the last ${mostCommits} commits`;
  };
  return new Map(
    byUrgency(record, files).flatMap((file) => {
      const reason = reasonOf(record.get(file) ?? {});
      return reason === undefined ? [] : [[file, reason]];
    }),
  );
}
