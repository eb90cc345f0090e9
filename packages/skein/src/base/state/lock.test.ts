import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { layoutOf } from './layout.ts';
import { lockDataRoot, lockHolder } from './lock.ts';

function newRoot(t: TestContext): { root: string; file: string } {
  const root = mkdtempSync(join(tmpdir(), 'skein-lock-'));
  t.after(() => rmSync(root, { recursive: true }));
  return { root, file: layoutOf(root).lock };
}

/** Runs a script in a process that lives until the test ends. */
async function start(t: TestContext, script: string, word = 'daemon'): Promise<ChildProcess> {
  const source = `${script}; console.log('ready'); process.stdin.resume();`;
  const child = spawn(
    process.execPath,
    ['--conditions=source', '--input-type=module', '-e', source, '/skein/dist/main.js', word],
    {
      stdio: ['pipe', 'pipe', 'inherit', 'pipe'],
    },
  );
  t.after(() => child.kill('SIGKILL'));
  await once(child.stdout ?? assert.fail(), 'data', { signal: AbortSignal.timeout(60_000) });
  return child;
}

const locking = (root: string): string =>
  `(await import(${JSON.stringify(import.meta.resolve('./lock.ts'))})).lockDataRoot(${JSON.stringify(root)})`;

test('a daemon holds the lock until it dies, even if its children live on', async (t) => {
  const { root, file } = newRoot(t);
  // The child ends when the test closes its pipe.
  const child = `(await import('node:child_process')).spawn('cat', { stdio: [3, 'ignore', 'ignore'] })`;
  const daemon = await start(t, `${locking(root)}; ${child}`, 'any-name');
  t.after(() => daemon.stdio[3]?.destroy());
  assert.equal(lockHolder(root, root), daemon.pid);
  assert.throws(() => lockDataRoot(root), { message: new RegExp(`^another skeind \\(pid ${daemon.pid}\\) uses `) });
  const content = readFileSync(file, 'utf8');
  writeFileSync(file, '');
  assert.throws(() => lockDataRoot(root), /another skeind uses/, 'its process ID is unknown');
  writeFileSync(file, content);
  daemon.kill('SIGKILL');
  await once(daemon, 'exit');
  assert.equal(lockHolder(root, root), undefined);
  lockDataRoot(root)[Symbol.dispose]();
  assert.ok(!existsSync(file));
});

test('a process ID from before a reboot locks nothing', async (t) => {
  const { root, file } = newRoot(t);
  const other = await start(t, '');
  const lock = lockDataRoot(root);
  const content = readFileSync(file, 'utf8');
  lock[Symbol.dispose]();
  const thread = readdirSync(`/proc/${other.pid}/task`).find((id) => Number(id) !== other.pid) ?? assert.fail();
  for (const stale of [content.replace(/\d+/, String(other.pid)), `${thread}\n`]) {
    writeFileSync(file, stale);
    assert.equal(lockHolder(root, root), undefined);
    lockDataRoot(root)[Symbol.dispose]();
  }
});

test('earlier releases, which only write and read a process ID, exclude and are excluded', async (t) => {
  const { root, file } = newRoot(t);
  const earlier = await start(t, '');
  writeFileSync(file, `${earlier.pid}\n`, { mode: 0o644 });
  assert.equal(lockHolder(root, root), earlier.pid);
  assert.throws(() => lockDataRoot(root), /another skeind \(pid/);
  assert.equal(readFileSync(file, 'utf8'), `${earlier.pid}\n`);
  earlier.kill('SIGKILL');
  await once(earlier, 'exit');
  using _ = lockDataRoot(root);
  const content = readFileSync(file, 'utf8');
  assert.deepEqual([Number(content), content.trim()], [process.pid, String(process.pid)]);
  assert.equal(statSync(file).mode & 0o777, 0o600, 'whoever can open the file can lock it');
});
