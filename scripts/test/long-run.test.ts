import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { fixedSeedsFile } from './fixed-seeds.ts';
import { mostCommits, mostDays, overdue, readRecord, recordFile, writeEntry } from './long-record.ts';
import { planTests } from './plan.ts';

/** A repository with these tests. Each notes its name and seed when it runs, and fails while the file `broken` exists. */
function repository(tests: Record<string, string>) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-long-'));
  const root = directory.path;
  const write = (file: string, text: string) => {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  };
  const git = (...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...words], {
      cwd: root,
      encoding: 'utf8',
    });
  for (const [file, body] of Object.entries(tests))
    write(
      file,
      `import { appendFileSync, existsSync } from 'node:fs'; import { test } from 'node:test';
      appendFileSync('runs', '${file} ' + process.env.SKEIN_SEED + '\\n');
      test('it works', async () => { if (existsSync('broken')) throw new Error('a reason'); ${body} });`,
    );
  for (const file of [recordFile, fixedSeedsFile]) write(file, '');
  write('package.json', '{ "type": "module" }');
  write('.gitignore', 'runs\nbroken\nremoved\n');
  git('init', '--quiet');
  git('add', '.');
  git('commit', '--quiet', '--message=first');

  /** Node's runner does not start within a test, so another process has it. */
  function run(options: string, variables = {}) {
    write('runs', '');
    const runner = `import { runLong } from '${import.meta.resolve('./long-run.ts')}';
      import { longTests } from '${import.meta.resolve('./plan.ts')}';
      const stop = new AbortController(); process.on('SIGTERM', () => stop.abort());
      const results = await runLong({ root: process.cwd(), isDue: true, budgetMs: Infinity, seedsMs: 0, longestMs: 60000,
        report: process.stdout, stop: stop.signal, ${options} }, longTests('.', []));
      console.log(results.flatMap(({ failures }) => failures).join('\\n'));`;
    write('.git/runner.mjs', runner);
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, SKEIN_PART: undefined, ...variables };
    const { stdout, stderr, status } = spawnSync(process.execPath, ['.git/runner.mjs'], {
      cwd: root,
      encoding: 'utf8',
      env,
    });
    assert.equal(status, 0, stderr);
    const runs = readFileSync(join(root, 'runs'), 'utf8')
      .split('\n')
      .filter(Boolean)
      .map((line) => line.split(' '));
    return { stdout, files: runs.map(([file]) => file), seeds: runs.map(([, seed]) => Number(seed)) };
  }
  const head = () => git('rev-parse', 'HEAD').slice(0, 12);
  return { root, write, git, head, run, [Symbol.dispose]: directory.remove };
}

const [a, b, c] = ['e2e/a.long.ts', 'e2e/b.long.ts', 'e2e/c.long.ts'] as const;
const green = (commit: string, time: string, seconds = 1) => ({ green: { commit, time, seconds } });

test('a run begins with what has waited longest, leaves out what does not fit, and the next one continues', () => {
  using here = repository({ [a]: '', [b]: '', [c]: '' });
  writeEntry(here.root, a, green('0'.repeat(12), '2026-02-01T00:00Z'), [a, b]);
  writeEntry(here.root, b, green('0'.repeat(12), '2026-01-01T00:00Z', 900), [a, b]);
  assert.deepEqual(here.run('budgetMs: 600000').files, [c, a]);
  assert.equal(readRecord(here.root).get(c)?.green?.commit, here.head());
  assert.deepEqual([...overdue(here.root, [a, b, c]).keys()], [b]);
  assert.deepEqual(here.run('').files, [b]);
  assert.deepEqual(here.run('').files, []);
});

test('a failing seed is printed, comes first until it passes, and stays a case of the gate', () => {
  const file = 'packages/p/src/a.test.ts';
  using here = repository({ [file]: "// 'fast-check'\nif (process.env.BREAKS) appendFileSync('broken', '');" });
  const failed = here.run('seedsMs: 60000', { BREAKS: '1' });
  const [first, seed] = failed.seeds;
  assert.equal(failed.seeds.length, 2);
  assert.notEqual(first, seed);
  assert.match(failed.stdout, new RegExp(`a reason[^]*SKEIN_SEED=${seed} npm run test:long ${file}`));
  assert.equal(overdue(here.root, [file]).get(file), `failed with SKEIN_SEED=${seed}`);
  assert.deepEqual(
    planTests(here.root, 'unit', []).map((batch) => batch.seed),
    [undefined, seed],
  );

  rmSync(join(here.root, 'broken'));
  here.run('seed: 1');
  assert.equal(overdue(here.root, [file]).size, 1, 'another seed says nothing about the failure');
  assert.deepEqual(here.run('').seeds, [seed]);
  assert.equal(overdue(here.root, [file]).size, 0);
});

test('a run of changed files, or of a part of a test, is not recorded', () => {
  using here = repository({ [a]: '' });
  assert.match(here.run('', { SKEIN_PART: 'x' }).stdout, /not recorded, because SKEIN_PART is set/);
  here.write('new.ts', '');
  assert.match(here.run('').stdout, /not recorded, because the checkout has changes \(\?\? new.ts\)/);
  assert.equal(readRecord(here.root).size, 0);
});

test('a stopped test removes its labs, and what has passed before stays recorded', async () => {
  const stopping = `const { removeOnStop } = await import('${import.meta.resolve('../../e2e/support/stop.ts')}');
    removeOnStop(async () => appendFileSync('removed', ''));
    process.kill(process.ppid); await new Promise((done) => setTimeout(done, 60000));`;
  using here = repository({ [a]: '', [b]: stopping, [c]: '' });
  assert.deepEqual(here.run('').files, [a, b]);
  assert.deepEqual([...readRecord(here.root).keys()], [a]);
  await eventually('the lab is removed', () => existsSync(join(here.root, 'removed')));
});

test('a file that takes too long has failed', () => {
  using here = repository({ [a]: 'setInterval(() => {}, 1000);' });
  assert.match(here.run('longestMs: 600').stdout, /takes more than 0.01 minutes/);
  assert.match(overdue(here.root, [a]).get(a) ?? '', /^failed/);
});

test('a green run expires with the days and with the commits', () => {
  using here = repository({ [a]: '' });
  const time = '2026-01-01T00:00Z';
  const reasonAfter = (days: number) => overdue(here.root, [a], Date.parse(time) + days * 86_400_000).get(a);
  assert.equal(reasonAfter(0), 'has never passed');
  writeEntry(here.root, a, green(here.head(), time), [a]);
  assert.equal(reasonAfter(mostDays), undefined);
  assert.equal(reasonAfter(mostDays + 1), `last passed more than ${mostDays} days ago`);
  const branch = here.git('symbolic-ref', 'HEAD').trim();
  const commit = `commit ${branch}\ncommitter test <test@localhost> 0 +0000\ndata 0\n`;
  const input = `${commit}from ${branch}^0\n${commit.repeat(mostCommits - 1)}`;
  execFileSync('git', ['fast-import', '--quiet'], { cwd: here.root, input });
  assert.equal(reasonAfter(0), undefined);
  here.git('commit', '--quiet', '--allow-empty', '--message=one more');
  assert.match(reasonAfter(0) ?? '', /not among the last 200 commits/);
});

test('a damaged record is refused, and stays as it is', () => {
  using here = repository({ [a]: '' });
  here.write(recordFile, '<<<<<<< HEAD\n');
  assert.throws(() => writeEntry(here.root, a, {}, [a]), /has the line "<<<<<<< HEAD": restore or delete/);
  assert.equal(readFileSync(join(here.root, recordFile), 'utf8'), '<<<<<<< HEAD\n');
});
