/**
 * Runs the tests of the gate, and measures which lines of the product run in any of their processes: unit tests, daemons
 * and commands. Prints the share for each folder, and lists the other lines in `coverage/never-run.txt`.
 *
 * Usage: coverage.ts [arguments of test.ts]
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { type Line, measureLines } from './coverage/lines.ts';

const root = resolve(import.meta.dirname, '..');
const output = join(root, 'coverage');
const parts = join(output, 'parts');
const collector = join(output, 'collect.cjs');

rmSync(output, { recursive: true, force: true });
mkdirSync(parts, { recursive: true });
// Some tests run commands as other users.
chmodSync(parts, 0o1777);
// Stripping its types would take each process longer than most commands do.
buildSync({ entryPoints: [join(root, 'scripts/coverage/collect.ts')], outfile: collector, format: 'cjs' });
const { status } = spawnSync(process.execPath, ['scripts/test.ts', ...process.argv.slice(2)], {
  cwd: root,
  stdio: 'inherit',
  env: {
    ...process.env,
    NODE_OPTIONS: `--require=${JSON.stringify(collector)}`,
    // Cached code has no counters.
    NODE_DISABLE_COMPILE_CACHE: '1',
    SKEIN_COVERAGE_FROM: join(root, 'packages/'),
    SKEIN_COVERAGE_TO: parts,
  },
});

const isCounted = (file: string): boolean => /^packages\/\w+\/src\/(?!(.*\/)?gen\/).*\.ts$/.test(relative(root, file));
const folders = new Map<string, Line[]>();
const neverRun: string[] = [];
for (const [file, lines] of measureLines(join(root, 'packages/skein/dist'), parts, isCounted)) {
  const path = relative(root, file);
  const folder = /^packages\/(skein\/src\/[\w-]+(?=\/)|\w+)/.exec(path)?.[0] ?? path;
  folders.set(folder, [...(folders.get(folder) ?? []), ...lines]);
  for (const { number, text, isReached, isWhole } of lines)
    if (!isWhole) neverRun.push(`${path}:${number}:${isReached ? ' partly:' : ''} ${text.trim()}\n`);
}
writeFileSync(join(output, 'never-run.txt'), neverRun.join(''));
folders.set('all', [...folders.values()].flat());
const share = (lines: Line[], key: 'isReached' | 'isWhole'): number =>
  Math.round((1_000 * lines.filter((line) => line[key]).length) / lines.length) / 10;
const rowOf = (lines: Line[]): object => ({
  lines: lines.length,
  'reached, %': share(lines, 'isReached'),
  'run whole, %': share(lines, 'isWhole'),
});
console.table(Object.fromEntries([...folders].map(([folder, lines]) => [folder, rowOf(lines)])));
console.log('coverage/never-run.txt lists the other lines.');
process.exitCode = status ?? 1;
