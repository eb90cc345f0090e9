import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../base/testing.ts';
import { endProcesses, isRunning, removeCgroups } from './processes.ts';

const freezer = existsSync('/sys/fs/cgroup/freezer')
  ? { root: '/sys/fs/cgroup/freezer', file: 'freezer.state', value: 'FROZEN', state: 'freezer.state' }
  : { root: '/sys/fs/cgroup', file: 'cgroup.freeze', value: '1', state: 'cgroup.events' };

test('the processes of a paused container end with their lab', async () => {
  const cgroup = `/skein-paused-${process.pid}`;
  const directory = join(freezer.root, cgroup, 'container');
  mkdirSync(directory, { recursive: true });
  const { pid = 0 } = spawn('sleep', ['60'], { stdio: 'ignore' });
  writeFileSync(join(directory, 'cgroup.procs'), String(pid));
  writeFileSync(join(directory, freezer.file), freezer.value);
  await eventually('it is frozen', () => /FROZEN|frozen 1/.test(readFileSync(join(directory, freezer.state), 'utf8')));
  await endProcesses('paused-container', cgroup);
  assert.equal(isRunning(pid), false);
  await removeCgroups(cgroup);
});
