/** The output of a server's scripts reaches the user. A stand-in for ssh runs them on this machine. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Context } from '../../command/command.ts';
import { reportingOn } from './install.ts';
import { Server } from './server.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-server-'));
after(() => rmSync(directory, { recursive: true }));
/** The words and the status are those of cloud-init's cc_ssh.py. */
const ssh = `#!/bin/sh
case "$*" in *'-- cloud '*) echo 'Please login as the user "ubuntu" rather than the user "root".'; exit 142 ;; esac
exec sh -s`;
writeFileSync(join(directory, 'ssh'), ssh, { mode: 0o755 });
const context = {
  environment: { PATH: `${directory}:${process.env.PATH}` },
  signal: new AbortController().signal,
} as unknown as Context;

test("a cloud image's refusal of root is shown", async () => {
  using server = new Server('ssh://root@cloud', context);
  await assert.rejects(server.run('true', 60_000), { message: /^cloud: Please login as the user "ubuntu"/ });
});

test('a long installation shows what it waits for, and keeps its status', async () => {
  using server = new Server('ssh://root@here', context);
  const [log, seen] = [join(directory, 'log'), join(directory, 'seen')];
  writeFileSync(log, 'Reading\nWaiting 1s\rWaiting: held by process 7 (unattended-upgr) 100%\r\n');
  const script = `${reportingOn(log)}\nuntil [ -e ${seen} ]; do sleep 0.1; done`;
  const waits: string[] = [];
  await server.run(script, 60_000, (text) => writeFileSync(seen, String(waits.push(text))));
  assert.equal(waits[0], 'Waiting: held by process 7 (unattended-upgr) 100%');
  await assert.rejects(server.run(`${reportingOn(log)}\nexit 3`, 60_000), { message: 'here: ended with status 3' });
});
