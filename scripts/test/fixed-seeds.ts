/**
 * Seeds that have once failed. The gate plays those of a test file again. A search has its own under the name of the module that
 * plays them, and begins with these.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const fixedSeedsFile = 'scripts/test/fixed-seeds.txt';
/** For each file. The oldest seeds go first, because a seed loses its meaning as the code changes. */
export const mostFixedSeeds = 16;

/** @returns the seeds of each file, oldest first. A line has a file and a seed. */
export function readFixedSeeds(root: string): Readonly<Record<string, readonly number[]>> {
  const seeds: Record<string, number[]> = {};
  for (const line of readFileSync(join(root, fixedSeedsFile), 'utf8').split('\n').filter(Boolean)) {
    const [, file, seed] = /^(\S+) (\d+)$/.exec(line) ?? [];
    if (file === undefined) throw new Error(`${fixedSeedsFile} has the line "${line}": write a file and a seed`);
    seeds[file] = [...(seeds[file] ?? []), Number(seed)];
  }
  return seeds;
}

export function fixSeed(root: string, file: string, seed: number): void {
  const all = { ...readFixedSeeds(root) };
  all[file] = [...(all[file] ?? []).filter((each) => each !== seed), seed].slice(-mostFixedSeeds);
  const lines = Object.keys(all)
    .sort()
    .flatMap((name) => all[name]?.map((each) => `${name} ${each}\n`));
  writeFileSync(join(root, fixedSeedsFile), lines.join(''));
}
