import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { moveDirectory } from './directories.ts';

test('a move to a disk that is too small keeps the source, and leaves nothing on that disk', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-move-'));
  const [from, disk] = [join(directory.path, 'volume/data'), join(directory.path, 'disk')];
  for (const path of [from, disk]) mkdirSync(path, { recursive: true });
  const data = Buffer.alloc(1 << 20, 'x');
  writeFileSync(join(from, 'file'), data);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', disk]);
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => execFileSync('umount', [disk]));
  await assert.rejects(
    moveDirectory(from, join(disk, 'data'), () => {}),
    /which is unchanged: .*No space left/,
  );
  assert.deepEqual(readdirSync(disk), []);
  assert.deepEqual(readFileSync(join(from, 'file')), data);
});
