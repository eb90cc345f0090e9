import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

const program = `
  import { collectAtSteadyGrowth, collectGarbage } from ${JSON.stringify(import.meta.resolve('./garbage.ts'))};
  globalThis.kept = Array.from({ length: 100 }, () => new Array(100_000).fill(0));
  collectAtSteadyGrowth();
  collectGarbage('major');`;

test('V8 lets a large heap grow by half before it collects again', () => {
  const words = ['--trace-gc-verbose', '--max-semi-space-size=1', '--input-type=module', '--eval', program];
  const printed = execFileSync(process.execPath, words, { encoding: 'utf8', timeout: 60_000 });
  const limits = [...printed.matchAll(/\[HeapController\] Limit: old size: (\d+) KB, new limit: (\d+) KB/g)];
  const [, size, limit] = limits.at(-1) ?? assert.fail(printed);
  assert.equal((Number(limit) / Number(size)).toFixed(1), '1.5');
});
