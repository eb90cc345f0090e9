import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { test } from 'node:test';

// With --jitless, Node cannot strip the types itself.
const program = `${stripTypeScriptTypes(readFileSync(new URL('compilers.ts', import.meta.url), 'utf8'))}
  const hot = (value) => value + 1;
  const work = (title) => {
    writeSync(1, title);
    for (let count = 0; count < 300_000; count++) hot(count);
  };
  const { writeSync } = process.getBuiltinModule('node:fs');
  holdCompilers();
  work('held\\n');
  releaseCompilers();
  releaseCompilers();
  work('released\\n');`;

/** @returns the compilers that V8 says it has used for the hot function, before and after the release. */
function compilersUsed(...flags: string[]): string[][] {
  const atOnce = ['--no-concurrent-recompilation', '--no-baseline-batch-compilation'];
  const words = ['--trace-opt', '--trace-baseline', ...atOnce, ...flags, '--input-type=module', '--eval', program];
  const printed = execFileSync('stdbuf', ['-o0', process.execPath, ...words], {
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: 60_000,
  });
  const [, ...phases] = printed.split(/^(?:held|released)$/m);
  return phases.map((phase) => [...new Set(phase.match(/(?<=compiling.* hot\b.*\(target )[A-Z]+/g))]);
}

test('a function that was hot while the compilers were held gets all of them after the release', () => {
  assert.deepEqual(compilersUsed(), [[], ['BASELINE', 'MAGLEV', 'TURBOFAN']]);
});

test('a compiler that was off from the start stays off', () => {
  assert.deepEqual(compilersUsed('--no-maglev'), [[], ['BASELINE', 'TURBOFAN']]);
  assert.deepEqual(compilersUsed('--jitless'), [[], []]);
});
