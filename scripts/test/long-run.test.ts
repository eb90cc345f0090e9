import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { type Entry, entryAfter, readRecord, recordFile, writeEntry } from './long-record.ts';
import { planTests } from './plan.ts';
import { repository } from './testing.ts';

const [a, b, c] = ['e2e/a.long.ts', 'e2e/b.long.ts', 'e2e/c.long.ts'] as const;
const alone = 'e2e/d.alone.long.ts';
/** A record in which these tests took so many seconds, with other inputs. */
const recordOf = (seconds: Record<string, number>) => ({
  [recordFile]: Object.entries(seconds)
    .map(([file, each]) => `${file} passed ${'0'.repeat(12)} ${'0'.repeat(12)} ${each}\n`)
    .join(''),
});

test('a run begins with the longest, leaves out what does not fit, and the next one continues', () => {
  using here = repository({ [a]: '', [b]: '', [c]: '' }, recordOf({ [a]: 1, [b]: 900, [c]: 2 }));
  assert.deepEqual(here.run('--due --jobs 1 --minutes 10').files, [c, a]);
  assert.deepEqual(here.run('--due').files, [b]);
  const { files, status } = here.run('--due');
  assert.deepEqual({ files, status }, { files: [], status: 0 });
});

test('two files run at once and print in one piece, and a file with deadlines has no neighbour', () => {
  const meeting = (own: string, other: string) =>
    `console.log('${own} one'); note('${own}'); await awaitNote('${other}'); console.log('${own} two'); note('end');`;
  const tests = { [a]: meeting('A', 'B'), [b]: meeting('B', 'A'), [alone]: "note('alone');" };
  using here = repository(tests, recordOf({ [alone]: 100, [a]: 1, [b]: 1 }));
  const { stdout, notes, status } = here.run('');
  assert.equal(status, 0, stdout);
  assert.deepEqual(notes.slice(2), ['end', 'end', 'alone']);
  assert.match(stdout, /a\.long\.ts has passed after \d+ s\nA one\nA two\n/);
  assert.match(stdout, /b\.long\.ts has passed after \d+ s\nB one\nB two\n/);
  assert.match(stdout, /^0 of 3 long tests are due/m);
  assert.deepEqual(readdirSync(join(here.root, 'test-output')), []);
});

test('the list runs nothing, and has the time of the schedule', () => {
  const record = recordOf({ [a]: 600, [b]: 420, [c]: 300, [alone]: 120 });
  using here = repository({ [a]: '', [b]: '', [c]: '', [alone]: '', 'e2e/new.long.ts': '' }, record);
  const { stdout, files, status } = here.run('--overdue e2e/a e2e/b');
  assert.deepEqual(stdout.trim().split('\n'), [
    `${a} (600 s) its inputs have changed`,
    `${b} (420 s) its inputs have changed`,
    '2 of 2 long tests are due: 10 min. A full pass: 14 min and 1 of unknown duration. Unexplained failures: 0',
  ]);
  assert.deepEqual({ files, status }, { files: [], status: 1 });
  assert.match(here.run('--overdue --jobs 1').stdout, /A full pass: 24 min/);
  assert.match(here.run('--jobs 1.5').stderr, /--jobs is "1.5": use a whole number/);
});

test('--since selects the tests of a change, committed or not, while others are due', () => {
  using here = repository({ [a]: '', [b]: '', [c]: '' });
  here.git('branch', 'start');
  here.commit({ [a]: `${here.read(a)}\n` });
  here.write(b, `${here.read(b)}\n`);
  assert.match(here.run('--overdue --since HEAD').stdout, /^e2e\/b.long.ts \(\? s\) changed: e2e\/b.long.ts\n1 of 3 /);
  const { files, stdout } = here.run('--due --since start');
  assert.deepEqual(files.sort(), [a, b]);
  assert.match(stdout, /b.long.ts is not recorded, because an input is not committed: e2e\/b.long.ts/);
  assert.deepEqual([...readRecord(here.root).keys()], [a]);
  assert.match(here.run('--since nothing').stderr, /--since is "nothing": use a commit/);
});

test('a failing seed is printed, comes first until it passes, and stays a case of the gate', () => {
  const file = 'packages/p/src/a.test.ts';
  using here = repository({ [file]: "// 'fast-check'\nif (process.env.BREAKS) appendFileSync('broken', '');" });
  const failed = here.run('--seed-seconds 60', { BREAKS: '1' });
  const [first, seed] = failed.seeds;
  assert.equal(failed.seeds.length, 2);
  assert.notEqual(first, seed);
  assert.match(failed.stdout, new RegExp(`a reason[^]*SKEIN_SEED=${seed} npm run test:long ${file}`));
  assert.deepEqual(
    planTests(here.root, 'unit', []).map((batch) => batch.seed),
    [undefined, seed],
  );

  rmSync(join(here.root, 'broken'));
  assert.match(here.run('', { SKEIN_SEED: '1' }).stdout, /^1 of 1 long tests are due/m);
  const repeated = here.run('--due --seed-seconds 0.001');
  assert.deepEqual(repeated.seeds, [seed]);
  assert.match(repeated.stdout, /^0 of 1 long tests are due/m);
});

test('a later pass erases neither the output of a failure, nor its count', () => {
  using here = repository({ [a]: '' });
  here.write('broken', '');
  const { stdout, status } = here.run('');
  const [, path = ''] = /The output is kept in (.*)\n\n0 passed, 1 failed/.exec(stdout) ?? assert.fail(stdout);
  assert.equal(status, 1);
  rmSync(join(here.root, 'broken'));
  assert.match(here.run('--due').stdout, /The record counts that as unexplained/);
  here.commit({ [a]: `${here.read(a)}\n` });
  assert.deepEqual(here.run('--due').files, [a]);
  assert.match(readFileSync(path, 'utf8'), /Error: a reason/);
  assert.match(here.run('--overdue').stdout, /^e2e\/a.long.ts has unexplained failures: 1\n0 of 1 .*failures: 1$/m);
});

test('a failure is unexplained only if its seed passes with the same inputs', () => {
  const countAfter = (...runs: [inputs: string, passedSeeds: number[], failedSeed?: number][]) =>
    runs.reduce<Entry>(
      (entry, [inputs, passedSeeds, failedSeed]) =>
        entryAfter(entry, { inputs, passedSeeds, failedSeed, commit: '', seconds: 1 }),
      {},
    ).unexplained;
  assert.equal(countAfter(['old', [], 7], ['fixed', [7]]), 0);
  assert.equal(countAfter(['old', [], 7], ['old', [8]]), 0);
  assert.equal(countAfter(['old', [], 7], ['old', [], 7], ['old', [7]]), 2);
  assert.equal(countAfter(['old', [], 7], ['new', [], 7], ['new', [7]]), 1);
  assert.equal(countAfter(['old', [], 7], ['old', [7], 8], ['fixed', [8]]), 1);
});

test('a part of a test is not recorded, nor a test whose inputs change while it runs', () => {
  using here = repository({ [a]: `if (!process.env.SKEIN_PART) appendFileSync('${a}', '\\n');` });
  assert.match(here.run('', { SKEIN_PART: 'x' }).stdout, /not recorded, because SKEIN_PART is set/);
  assert.match(here.run('').stdout, /not recorded, because its inputs have changed during the run/);
  assert.equal(readRecord(here.root).size, 0);
});

test('stopped tests remove their labs, and what has passed before stays recorded', async () => {
  const waiting = (then: string) =>
    `const { removeOnStop } = await import('${import.meta.resolve('../../e2e/support/stop.ts')}');
    removeOnStop(async () => note('removed')); ${then}; await sleep(60000);`;
  const tests = {
    [a]: '',
    [b]: waiting("note('ready')"),
    [c]: waiting("await awaitNote('ready'); process.kill(process.ppid, 'SIGINT')"),
    [alone]: '',
  };
  using here = repository(tests);
  const { files, status } = here.run('');
  assert.deepEqual({ files: files.sort(), status }, { files: [a, b, c], status: 1 });
  assert.deepEqual([...readRecord(here.root).keys()], [a]);
  await eventually('both labs are removed', () => here.read('notes') === 'ready\nremoved\nremoved\n');
});

test('a file that takes too long has failed', () => {
  using here = repository({ [a]: 'setInterval(() => {}, 1000);' });
  here.write(
    '.git/runner.mjs',
    `import { runLong } from '${import.meta.resolve('./long-run.ts')}';
    const run = { root: '.', jobs: 1, budgetMs: Infinity, longestMs: 600, report: process.stdout, stop: new AbortController().signal };
    console.log((await runLong(run, [{ file: '${a}' }]))[0].failures);`,
  );
  assert.match(here.node(['.git/runner.mjs']).stdout, /takes more than 0.01 minutes/);
  assert.equal(readRecord(here.root).get(a)?.failed?.times, 1);
});

test('a damaged record is refused, and stays as it is', () => {
  using here = repository({ [a]: '' });
  here.write(recordFile, '<<<<<<< HEAD\n');
  assert.throws(() => writeEntry(here.root, a, {}, [a]), /has the line "<<<<<<< HEAD": restore or delete/);
  assert.equal(here.read(recordFile), '<<<<<<< HEAD\n');
});
