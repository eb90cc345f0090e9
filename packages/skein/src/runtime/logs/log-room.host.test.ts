import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { LogFile } from './log-file.ts';

test('a runaway log leaves the last of the disk to others, and continues when there is room', async () => {
  await using cleanup = new AsyncDisposableStack();
  const disk = mkdtempSync(join(tmpdir(), 'skein-log-room-'));
  cleanup.defer(() => rmSync(disk, { recursive: true }));
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', disk]);
  cleanup.defer(() => void execFileSync('umount', [disk]));
  const settings = { maximumBytes: Infinity, maximumFiles: 1, isCompressed: false };
  const log = cleanup.use(new LogFile(join(disk, 'log'), settings));
  const append = () =>
    log.append({ stream: 'stdout', timestamp: '2026-01-01T00:00:00Z', line: Buffer.from(`${'x'.repeat(1e5)}\n`) });
  await assert.rejects(async () => {
    for (;;) await append();
  }, /the rest of the disk is reserved/);
  const { bfree, bsize } = statfsSync(disk);
  assert.ok(bfree * bsize > 200_000, `${bfree * bsize} bytes are free`);
  execFileSync('mount', ['-o', 'remount,size=80m', disk]);
  await append();
});
