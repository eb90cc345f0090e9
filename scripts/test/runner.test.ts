import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { readDurations } from './durations.ts';
import { longTests, planTests, type Tier } from './plan.ts';

const root = resolve(import.meta.dirname, '../..');

/** Runs one test file with this body. Node's runner does not start within a test, so another process has it. */
function runTest(body: string) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-runner-'));
  const header = `import { appendFileSync } from 'node:fs'; import { describe, test } from 'node:test';
    import * as fc from '${import.meta.resolve('fast-check')}'; appendFileSync('runs', 'x');`;
  writeFileSync(join(directory.path, 'a.test.mjs'), `${header}\n${body}`);
  const runner = `import { runFiles } from '${import.meta.resolve('./run-files.ts')}';
    import { closingLines, hasPassed } from '${import.meta.resolve('./results.ts')}';
    const results = await runFiles('.', { files: ['a.test.mjs'], atOnce: 1, timeoutMs: 60000 }, process.stderr);
    console.log(closingLines(results).join('\\n').trim());
    process.exitCode = hasPassed(results) ? 0 : 1;`;
  writeFileSync(join(directory.path, 'runner.mjs'), runner);
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, SKEIN_SEED: undefined };
  const { stdout, status } = spawnSync(process.execPath, ['runner.mjs'], {
    cwd: directory.path,
    encoding: 'utf8',
    env,
  });
  return { lines: stdout.trim().split('\n'), status, runs: readFileSync(join(directory.path, 'runs'), 'utf8').length };
}

test('the summary names the first error, not that of the cleanup', () => {
  const result = runTest(`test('a lab', () => {
    using lab = { [Symbol.dispose]() { throw new Error('the cleanup'); } };
    throw new Error('the first error');
  });`);
  assert.deepEqual(result.lines.slice(0, 2), ['FAILED a.test.mjs: a lab', '  the first error']);
});

test('a failed test runs once, and fails the run', () => {
  assert.deepEqual(runTest("test('good', () => {}); test('bad', () => { throw new Error('a reason'); });"), {
    lines: ['FAILED a.test.mjs: bad', '  a reason', '', '1 passed, 1 failed, 0 skipped'],
    status: 1,
    runs: 1,
  });
});

test('a file that dies after its tests have passed fails the run', () => {
  const { lines, status } = runTest("test('good', () => {}); process.on('exit', () => process.kill(process.pid, 9));");
  assert.match(lines.at(-1) ?? '', / 1 failed, 0 skipped$/);
  assert.equal(status, 1);
});

test('a skip that is not listed fails the run, in whatever way it is asked for', () => {
  const { lines, status } = runTest(`test('good', () => {});
    test('option', { skip: 'no tool' }, () => {}); test('call', (t) => t.skip());
    describe('suite', { skip: true }, () => {}); test.todo('later');`);
  assert.match(
    lines[0] ?? '',
    /^FAILED a.test.mjs: option: skipped \(no tool\), but not listed in scripts\/test\/skips.ts$/,
  );
  assert.equal(lines.at(-1), '1 passed, 4 failed, 0 skipped');
  assert.equal(status, 1);
});

test('a todo test that fails is a known fault, and fails no run', () => {
  const { lines, status } = runTest(
    "test('good', () => {}); test('known', { todo: true }, () => { throw new Error('not yet'); });",
  );
  assert.deepEqual({ lines, status }, { lines: ['1 passed, 0 failed, 0 skipped'], status: 0 });
});

test('property tests have a fixed seed', () => {
  const { lines, status } = runTest(
    "test('seed', () => { if (fc.readConfigureGlobal().seed !== 2026) throw new Error(); });",
  );
  assert.deepEqual({ lines, status }, { lines: ['1 passed, 0 failed, 0 skipped'], status: 0 });
});

const filesOf = (tier: Tier, ...parts: string[]) =>
  planTests(root, tier, parts).flatMap(({ files, seed }) => (seed === undefined ? files : []));

test('the gate runs each test file of the repository once', () => {
  const listing = ['ls-files', '--cached', '--others', '--exclude-standard', '*.test.ts', '*.test.tsx'];
  const all = execFileSync('git', listing, { cwd: root, encoding: 'utf8' }).trim().split('\n');
  assert.deepEqual([...filesOf('quick'), ...filesOf('full')].sort(), all.sort());
  assert.ok(filesOf('quick').includes('e2e/quick/walkthrough.test.ts'));
  assert.ok(filesOf('unit').includes('scripts/manual.test.ts'));
  assert.deepEqual(filesOf('unit', 'e2e/', '.host.', '.slow.'), []);
});

test('the long run has the long files, and the files of the gate that have a long form or a seed', () => {
  assert.deepEqual(longTests(root, ['vm/debian', 'core/hosts', 'walkthrough', 'faults/managers.alone', 'histories']), [
    { file: 'e2e/core/hosts.test.ts', isRepeated: false },
    { file: 'e2e/faults/managers.alone.test.ts', isRepeated: false },
    { file: 'e2e/vm/debian.long.ts', isRepeated: false },
    { file: 'packages/skein/src/swarm/manager/histories.slow.test.ts', isRepeated: true },
  ]);
});

test('no property test has a seed of its own, which a long run could not change', () => {
  const search = ['grep', '--untracked', '-nE', '[{,] seed: [0-9]', '--', '*.test.ts', '*.long.ts', '*testing*'];
  const { stdout, status } = spawnSync('git', search, { cwd: root, encoding: 'utf8' });
  assert.deepEqual({ stdout, status }, { stdout: '', status: 1 });
});

test('files with real deadlines have no neighbours', () => {
  const batches = planTests(root, 'full', []).filter(({ files }) => files.some((file) => file.includes('.alone.')));
  assert.ok(batches.length > 0);
  for (const { atOnce, beside } of batches) assert.deepEqual({ atOnce, beside }, { atOnce: 1, beside: undefined });
});

test('the longest files start first', () => {
  const durations = readDurations();
  const seconds = planTests(root, 'full', [])[0]?.files.map((file) => durations[file] ?? 0) ?? [];
  assert.ok(Number(seconds[0]) > Number(seconds.at(-1)));
  assert.deepEqual(
    seconds,
    seconds.toSorted((a, b) => b - a),
  );
});
