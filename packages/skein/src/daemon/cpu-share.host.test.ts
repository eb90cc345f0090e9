import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { getPriority, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { halveShare, raisePriority } from './cpu-share.ts';

test('the daemon has a higher priority, which its children do not inherit', async () => {
  setPriority(0);
  await raisePriority();
  assert.deepEqual([getPriority(), execFileSync('nice', { encoding: 'utf8' })], [-10, '0\n']);
});

test("containers get half of an ordinary cgroup's share, unless somebody has chosen theirs", async (t) => {
  const name = `share-test-${process.pid}`;
  const isUnified = existsSync('/sys/fs/cgroup/cgroup.controllers');
  const directory = join('/sys/fs/cgroup', isUnified ? '' : 'cpu', name);
  const file = join(directory, isUnified ? 'cpu.weight' : 'cpu.shares');
  t.after(() => rmdirSync(directory));
  for (const _start of [1, 2]) await halveShare(name);
  assert.equal(readFileSync(file, 'utf8'), isUnified ? '50\n' : '512\n');
  writeFileSync(file, '300');
  await halveShare(name);
  assert.equal(readFileSync(file, 'utf8'), '300\n');
});

test('cgroup v2 gets the controller first, and a missing controller of v1 is reported', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-cgroups-'));
  t.after(() => rmSync(root, { recursive: true }));
  await assert.rejects(halveShare('/skein', root), /cpu is not mounted/);
  writeFileSync(join(root, 'cgroup.controllers'), 'cpu memory\n');
  mkdirSync(join(root, 'skein'));
  writeFileSync(join(root, 'skein/cpu.weight'), '100\n');
  await halveShare('/skein', root);
  const written = ['cgroup.subtree_control', 'skein/cpu.weight'].map((file) => readFileSync(join(root, file), 'utf8'));
  assert.deepEqual(written, ['+cpu', '50']);
});
