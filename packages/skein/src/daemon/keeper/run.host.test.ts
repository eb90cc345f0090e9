import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, lstatSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { unixListener } from '@skein/netlink';
import { backlog, type KeeperRecord, keeperFiles } from './files.ts';

/** The real keeper. It starts at the end of its input, and prints the kernel's list of sockets as its last act. */
const program = `
import { readFileSync, writeSync } from 'node:fs';
import { runKeeper } from ${JSON.stringify(new URL('./run.ts', import.meta.url))};
readFileSync(0);
process.on('exit', () => writeSync(1, readFileSync('/proc/net/unix')));
await runKeeper(process.argv.slice(1));`;

test('a keeper closes its sockets before it exits, and leaves their files', { timeout: 60_000 }, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-keeper-'));
  t.after(() => rmSync(root, { recursive: true }));
  const files = keeperFiles(root);
  mkdirSync(files.directory);
  const listen = (path: string) => {
    const fd = unixListener(path, backlog);
    const { ino, dev } = lstatSync(path);
    return { fd, path, file: { paths: [path], ino, dev } };
  };
  const [api, control, docker] = [listen(`${root}/api.sock`), listen(files.control), listen(`${root}/docker.sock`)];
  const child = spawn(process.execPath, ['--conditions=source', '--input-type=module', '-e', program, root, root], {
    stdio: ['pipe', 'pipe', 'inherit', api.fd, control.fd, 'pipe', docker.fd],
  });
  t.after(() => child.kill('SIGKILL'));
  for (const { fd } of [api, control, docker]) closeSync(fd);
  const pid = child.pid ?? assert.fail();
  const record: KeeperRecord = { pid, dataRoot: root, socket: api.file, sides: { docker: docker.file } };
  writeFileSync(files.record, JSON.stringify(record));
  child.stdin?.end();
  const output = text(child.stdout ?? assert.fail());
  await once(child.stdio.at(5) ?? assert.fail(), 'data');

  child.kill('SIGTERM');
  const sockets = await output;
  const open = [api, control, docker].map(({ path }) => path).filter((path) => sockets.includes(path));
  assert.deepEqual(open, [control.path]);
  for (const { path } of [api, docker]) assert.ok(lstatSync(path).isSocket());
});
