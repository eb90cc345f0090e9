import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Evidence, evidenceIn, evidenceText, memoryLimitIn, withEvidence, withoutOutput } from './evidence.ts';

const exit = (code: number, rest: Partial<Evidence> = {}): string =>
  withEvidence(`task: non-zero exit (${code})`, evidenceText({ exit: { code, ranMs: 1 }, output: '', ...rest }));

test("the evidence follows dockerd's words", () => {
  assert.equal(exit(3), 'task: non-zero exit (3)');
  assert.equal(exit(134, { output: 'oh' }), 'task: non-zero exit (134): ended by SIGABRT; last output: oh');
  assert.equal(
    exit(137, { outOfMemory: { limit: 2 ** 24 } }),
    'task: non-zero exit (137): out of memory (limit 16MiB)',
  );
  assert.equal(
    withEvidence('unhealthy container', evidenceText({ health: { code: 1, output: '' }, output: '' })),
    'unhealthy container: health check: exit code 1, no output',
  );
  assert.equal(withoutOutput(exit(3, { output: 'a; last output: b' })), exit(3));
});

test('only the kernel can say that memory ran out', () => {
  const limitOf = (rest: Partial<Evidence>) => memoryLimitIn(evidenceIn(exit(137, rest)) ?? assert.fail());
  assert.equal(limitOf({ outOfMemory: { limit: 1.5 * 2 ** 30 } }), 1.5 * 2 ** 30);
  assert.equal(limitOf({ outOfMemory: { limit: 0 } }), 0);
  assert.equal(limitOf({ output: 'out of memory (limit 16MiB)' }), undefined);
});
