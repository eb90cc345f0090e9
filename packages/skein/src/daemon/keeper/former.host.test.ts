/** Needs root, because only a process of root counts as a keeper. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  closeSync,
  existsSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { chown } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { unixListener } from '@skein/netlink';
import { hasEnded } from '../../base/host/processes.ts';
import { silentLogger } from '../../base/index.ts';
import { backlog, type KeeperRecord, keeperFiles } from './files.ts';
import { FormerKeeper } from './former.ts';
import { Keeper } from './keeper.ts';

const nobody = 65_534;

/** Starts a process that holds the API's socket and has a keeper's record, but never answers. */
async function silentKeeper(t: TestContext, changes: { cwd?: string; uid?: number } = {}) {
  const execRoot = mkdtempSync(join(tmpdir(), 'skein-former-'));
  chmodSync(execRoot, 0o755);
  t.after(() => rmSync(execRoot, { recursive: true }));
  const files = keeperFiles(execRoot);
  mkdirSync(files.directory);
  const socketPath = join(execRoot, 'api.sock');
  const socket = unixListener(socketPath, backlog);
  t.after(() => closeSync(socket));
  const child = spawn('sleep', ['600'], {
    cwd: files.directory,
    stdio: ['ignore', 'ignore', 'ignore', socket],
    ...changes,
  });
  t.after(() => child.kill('SIGKILL'));
  await once(child, 'spawn');
  const { ino, dev } = lstatSync(socketPath);
  const pid = child.pid ?? assert.fail();
  const record: KeeperRecord = { pid, dataRoot: join(execRoot, 'data'), socket: { paths: [socketPath], ino, dev } };
  writeFileSync(files.record, JSON.stringify(record));
  const options = { execRoot, socketPath, dataRoot: record.dataRoot, links: [], logger: silentLogger() };
  return { options, child, pid, socket };
}

test('a keeper that does not answer is killed, and the daemon keeps its socket', async (t) => {
  const { options, pid, socket } = await silentKeeper(t);
  using keeper = await Keeper.contact(options);
  await keeper.takeOver();
  assert.ok(hasEnded(pid));
  const taken = await keeper.openSocket(() => assert.fail('the path needs no new socket'));
  t.after(() => closeSync(taken));
  assert.equal(fstatSync(taken).ino, fstatSync(socket).ino);
});

test('a dismissed keeper ends, and its socket is removed', async (t) => {
  const { options, pid } = await silentKeeper(t);
  using keeper = await Keeper.contact(options);
  await keeper.dismiss();
  assert.deepEqual([hasEnded(pid), existsSync(options.socketPath)], [true, false]);
});

for (const [whose, changes] of Object.entries({ 'another program': { cwd: '/' }, 'another user': { uid: nobody } })) {
  test(`a process of ${whose} that has the recorded ID is left alone`, async (t) => {
    const { options, pid } = await silentKeeper(t, changes);
    using keeper = await Keeper.contact(options);
    await keeper.takeOver();
    await keeper.dismiss();
    assert.deepEqual([hasEnded(pid), existsSync(options.socketPath)], [false, true]);
  });
}

test('after the death of a keeper the daemon makes a new socket, and removes it if no keeper takes it', async (t) => {
  const { options, child, socket } = await silentKeeper(t);
  child.kill('SIGKILL');
  await once(child, 'exit');
  {
    using keeper = await Keeper.contact(options);
    await keeper.takeOver();
    const opened = await keeper.openSocket(async (path) => rmSync(path));
    t.after(() => closeSync(opened));
    assert.notEqual(fstatSync(opened).ino, fstatSync(socket).ino);
  }
  assert.ok(!existsSync(options.socketPath));
});

test('the keeper of a former exec root is found by its socket, but only through a record of root', async (t) => {
  const { options } = await silentKeeper(t);
  const moved = { ...options, execRoot: join(options.execRoot, 'new') };
  using found = await FormerKeeper.contact(moved);
  assert.deepEqual(found?.socket.paths, [options.socketPath]);
  assert.equal(await FormerKeeper.contact({ ...moved, socketPath: options.execRoot }), undefined, 'another socket');
  await chown(keeperFiles(options.execRoot).record, nobody, nobody);
  assert.equal(await FormerKeeper.contact(moved), undefined);
});
