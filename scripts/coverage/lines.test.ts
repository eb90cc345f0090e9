import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { buildSync } from 'esbuild';
import { measureLines } from './lines.ts';

const program = `const way: string | undefined = process.argv[2];
async function serve(): Promise<void> {
  if (way === 'never') throw new Error('refused');
  await new Promise((done) => setTimeout(done, 1_100));
  process.on('never', () => {
    console.log('a callback after the first measurement');
  });
  setTimeout(process.kill, 1_100, process.pid, 'SIGKILL');
}
if (way === 'daemon') {
  void serve();
} else if (way === 'unit') {
  console.log('from the source');
} else {
  console.log('nobody');
}
`;

test('a killed bundle and the source count together, and what neither has run is listed', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-coverage-'));
  const at = (name: string) => join(directory.path, name);
  writeFileSync(at('a.mts'), program);
  mkdirSync(at('parts'));
  buildSync({ entryPoints: [at('a.mts')], outfile: at('dist/a.mjs'), sourcemap: true, minifyWhitespace: true });
  const env = { SKEIN_COVERAGE_FROM: directory.path, SKEIN_COVERAGE_TO: at('parts') };
  const run = (...words: string[]) =>
    spawnSync(process.execPath, [`--import=${import.meta.resolve('./collect.ts')}`, ...words], { env });
  assert.equal(run(at('dist/a.mjs'), 'daemon').signal, 'SIGKILL');
  assert.equal(run(at('a.mts'), 'unit').status, 0);
  const lines = measureLines(at('dist'), at('parts'), () => true).get(at('a.mts')) ?? [];
  assert.deepEqual(
    lines.filter(({ isWhole }) => !isWhole).map(({ number, isReached }) => [number, isReached]),
    [
      [3, true],
      [6, false],
      [15, false],
    ],
  );
});
