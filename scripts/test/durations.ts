/** How many seconds each test file took when `test:run -- --record` last ran it. They only decide the order. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FileResult } from './results.ts';

const path = join(import.meta.dirname, 'durations.json');
/** The order of quicker files does not matter. */
const shortestSeconds = 5;

export const readDurations = (): Readonly<Record<string, number>> => JSON.parse(readFileSync(path, 'utf8'));

export function recordDurations(root: string, results: readonly FileResult[]): void {
  const measured = results.map(({ file, milliseconds }) => [file, Math.round(milliseconds / 1_000)] as const);
  const all = Object.entries({ ...readDurations(), ...Object.fromEntries(measured) });
  const kept = all.filter(([file, seconds]) => existsSync(join(root, file)) && seconds >= shortestSeconds);
  writeFileSync(path, `${JSON.stringify(Object.fromEntries(kept.sort()), undefined, 2)}\n`);
}
