/** A temporary repository with small long tests, for the tests of the runner. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fixedSeedsFile } from './fixed-seeds.ts';
import { recordFile } from './long-record.ts';

/**
 * @param tests the body of each. A test notes its name and seed when it runs, and fails while the file `broken` exists.
 * @param others the text of further files.
 */
export function repository(tests: Record<string, string>, others: Record<string, string> = {}) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-long-'));
  const root = directory.path;
  const read = (file: string) => readFileSync(join(root, file), 'utf8');
  const write = (file: string, text: string) => {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  };
  const git = (...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...words], {
      cwd: root,
      encoding: 'utf8',
    });
  const commit = (files: Record<string, string> = {}) => {
    for (const [file, text] of Object.entries(files)) write(file, text);
    git('add', '.');
    git('commit', '--quiet', '--allow-empty', '--message=a change');
  };
  for (const [file, body] of Object.entries(tests))
    write(
      file,
      `import { appendFileSync, existsSync, readFileSync } from 'node:fs'; import { test } from 'node:test';
      import { setTimeout as sleep } from 'node:timers/promises';
      const note = (text) => appendFileSync('notes', text + '\\n');
      const awaitNote = async (text) => { while (!readFileSync('notes', 'utf8').includes(text)) await sleep(20); };
      appendFileSync('runs', '${file} ' + process.env.SKEIN_SEED + '\\n');
      test('it works', async () => { if (existsSync('broken')) throw new Error('a reason'); ${body} });`,
    );
  git('init', '--quiet');
  commit({
    [recordFile]: '',
    [fixedSeedsFile]: '',
    'package.json': '{ "type": "module" }',
    '.gitignore': 'runs\nnotes\nbroken\ntest-output\n',
    ...others,
  });

  /** Node's runner does not start within a test, so another process has it. */
  function node(words: readonly string[], variables = {}) {
    for (const file of ['runs', 'notes']) write(file, '');
    const unset = { NODE_TEST_CONTEXT: undefined, SKEIN_PART: undefined, SKEIN_SEED: undefined };
    const env = { ...process.env, ...unset, ...variables };
    const options = { cwd: root, encoding: 'utf8', env, timeout: 120_000 } as const;
    const { stdout, stderr, status } = spawnSync(process.execPath, words, options);
    const linesOf = (file: string) => read(file).split('\n').filter(Boolean);
    const runs = linesOf('runs').map((line) => line.split(' '));
    const [files, seeds] = [runs.map(([file]) => file), runs.map(([, seed]) => Number(seed))];
    return { stdout, stderr, status, files, seeds, notes: linesOf('notes') };
  }
  const run = (flags: string, variables = {}) =>
    node([join(import.meta.dirname, '../test-long.ts'), ...flags.split(' ').filter(Boolean)], variables);
  return { root, read, write, git, commit, node, run, [Symbol.dispose]: directory.remove };
}
