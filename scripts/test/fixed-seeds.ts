/** Seeds with which a test file once failed in a long run. The gate plays each of them again. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const fixedSeedsFile = 'scripts/test/fixed-seeds.txt';

/** A line has a file and a seed. */
const linesOf = (root: string): string[] =>
  readFileSync(join(root, fixedSeedsFile), 'utf8').split('\n').filter(Boolean);

export function readFixedSeeds(root: string): Readonly<Record<string, readonly number[]>> {
  const seeds: Record<string, number[]> = {};
  for (const line of linesOf(root)) {
    const [, file, seed] = /^(\S+) (\d+)$/.exec(line) ?? [];
    if (file === undefined) throw new Error(`${fixedSeedsFile} has the line "${line}": write a file and a seed`);
    seeds[file] = [...(seeds[file] ?? []), Number(seed)];
  }
  return seeds;
}

export function fixSeed(root: string, file: string, seed: number): void {
  const lines = new Set([...linesOf(root), `${file} ${seed}`]);
  writeFileSync(join(root, fixedSeedsFile), `${[...lines].sort().join('\n')}\n`);
}
