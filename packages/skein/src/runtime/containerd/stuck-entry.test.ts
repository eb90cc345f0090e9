import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../base/index.ts';
import { withinEntryTime } from './stuck-entry.ts';

const lookMs = 100;

test('a slow process on its way into a container is left alone, and a stuck one is killed', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-entry-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  // The kernel names a process after its file.
  const program = join(folder, 'runc:[2:INIT]');
  symlinkSync('/bin/sh', program);
  /** Starts the program with a parent that only waits for it, as runc does. */
  const start = (script: string): ChildProcess => {
    const words = ['-c', '"$0" -c "$1"; exit $?', program, script];
    const parent = spawn('sh', words, { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
    t.after(() => parent.exitCode ?? process.kill(-(parent.pid ?? assert.fail()), 'SIGKILL'));
    return parent;
  };
  /** Part of the cgroup of all processes here, like a container's ID. */
  const id = readFileSync('/proc/self/cgroup', 'utf8').slice(0, 3);

  const slow = start('while :; do sleep 0.02; done');
  await withinEntryTime(id, sleep(8 * lookMs), silentLogger(), lookMs);
  assert.equal(slow.exitCode, null);

  // It waits for input that never comes.
  const stuck = start('read line');
  await withinEntryTime(id, once(stuck, 'exit'), silentLogger(), lookMs);
  assert.equal(stuck.exitCode, 128 + constants.signals.SIGKILL);
  assert.equal(slow.exitCode, null, 'the other one still works');
});
