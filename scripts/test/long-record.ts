/** The committed record of the long tests: with which inputs each passed or failed, and which are due. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Checkout } from './inputs.ts';

export const recordFile = 'scripts/test/long-record.txt';
const heading =
  '# Written by npm run test:long: FILE [passed INPUTS COMMIT SECONDS] [failed INPUTS SEED TIMES] [unexplained FAILURES]';

/** `inputs` is the digest of the test's inputs. */
export interface Entry {
  /** The last pass. Its commit only helps to name the inputs that have changed. */
  readonly passed?: { readonly inputs: string; readonly commit: string; readonly seconds: number } | undefined;
  /** Set until this seed passes. */
  readonly failed?: { readonly inputs: string; readonly seed: number; readonly times: number } | undefined;
  /** Failures whose seed passed later with the same inputs, so without a fix. */
  readonly unexplained?: number | undefined;
}

export type LongRecord = ReadonlyMap<string, Entry>;

const linePattern =
  /^(\S+)(?: passed ([0-9a-f]{12}) ([0-9a-f]{12}) (\d+))?(?: failed ([0-9a-f]{12}) (\d+) (\d+))?(?: unexplained (\d+))?$/;

export function readRecord(root: string): LongRecord {
  const lines = readFileSync(join(root, recordFile), 'utf8').split('\n');
  const entryOf = (line: string): [string, Entry] => {
    const [, file, good, commit = '', seconds, bad, seed, times, unexplained = 0] = linePattern.exec(line) ?? [];
    if (file === undefined) throw new Error(`${recordFile} has the line "${line}": restore or delete that line`);
    const passed = good === undefined ? undefined : { inputs: good, commit, seconds: Number(seconds) };
    const failed = bad === undefined ? undefined : { inputs: bad, seed: Number(seed), times: Number(times) };
    return [file, { passed, failed, unexplained: Number(unexplained) }];
  };
  return new Map(lines.filter((line) => line !== '' && !line.startsWith('#')).map(entryOf));
}

/** @param kept the long tests that still exist. */
export function writeEntry(root: string, file: string, entry: Entry, kept: readonly string[]): void {
  const lineOf = ([name, { passed, failed, unexplained }]: [string, Entry]): string =>
    name +
    (passed ? ` passed ${passed.inputs} ${passed.commit} ${passed.seconds}` : '') +
    (failed ? ` failed ${failed.inputs} ${failed.seed} ${failed.times}` : '') +
    (unexplained ? ` unexplained ${unexplained}` : '');
  const entries = [...new Map(readRecord(root)).set(file, entry)].filter(([name]) => kept.includes(name));
  const path = join(root, recordFile);
  writeFileSync(`${path}.new`, `${[heading, ...entries.map(lineOf).sort()].join('\n')}\n`);
  renameSync(`${path}.new`, path);
}

export interface Outcome {
  readonly inputs: string;
  readonly commit: string;
  readonly seconds: number;
  readonly passedSeeds: readonly number[];
  readonly failedSeed: number | undefined;
}

/** @returns the entry after a run. */
export function entryAfter(entry: Entry, { inputs, commit, seconds, passedSeeds, failedSeed }: Outcome): Entry {
  const { passed, failed, unexplained = 0 } = entry;
  const sameInputs = failed?.inputs === inputs ? failed : undefined;
  const count = unexplained + (sameInputs && passedSeeds.includes(sameInputs.seed) ? sameInputs.times : 0);
  if (failedSeed !== undefined) {
    const times = sameInputs?.seed === failedSeed ? sameInputs.times + 1 : 1;
    return { passed, failed: { inputs, seed: failedSeed, times }, unexplained: count };
  }
  // Another seed says nothing about the failure.
  if (failed !== undefined && !passedSeeds.includes(failed.seed)) return entry;
  return { passed: { inputs, commit, seconds }, unexplained: count };
}

export const namesOf = ([first, ...others]: readonly string[]): string =>
  others.length === 0 ? `${first}` : `${first} and ${others.length} more`;

/** @returns why a test has to run, or undefined if it has passed with its present inputs. */
export function whyDue(checkout: Checkout, file: string, { passed, failed }: Entry = {}): string | undefined {
  if (failed !== undefined) return `failed with SKEIN_SEED=${failed.seed}`;
  if (passed === undefined) return 'has never passed';
  if (passed.inputs === checkout.digestOf(file)) return undefined;
  const changed = checkout.has(passed.commit) ? checkout.changedInputs(file, passed.commit) : [];
  return changed.length === 0 ? 'its inputs have changed' : `changed: ${namesOf(changed)}`;
}
