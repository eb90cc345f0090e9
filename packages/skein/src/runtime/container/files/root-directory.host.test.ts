import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { detachMount, mount } from '../libc.ts';
import { openLayers, openRunningRoot } from './container-root.ts';
import { RootDirectory, removeAt } from './root-directory.ts';

async function withDirectory(use: (directory: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-root-'));
  try {
    await use(directory);
  } finally {
    await rm(directory, { recursive: true });
  }
}

test('layers are merged, and no link leads to the host', async () => {
  await withDirectory(async (directory) => {
    const layer = (name: string): string => join(directory, 'snapshots', name, 'fs');
    const [upper, middle, lowest] = [layer('3'), layer('2'), layer('1')];
    for (const each of [upper, middle]) await mkdir(join(each, 'etc'), { recursive: true });
    await mkdir(join(directory, 'host'));
    await mkdir(lowest, { recursive: true });
    await writeFile(join(directory, 'host/passwd'), 'the host');
    await writeFile(join(directory, 'host/shadow'), 'the host');
    // Hidden by a real directory above it. Only a reader that looks into each layer separately finds it.
    await symlink(join(directory, 'host'), join(lowest, 'etc'));
    await writeFile(join(middle, 'etc/passwd'), 'middle');
    await writeFile(join(middle, 'etc/group'), 'middle');
    await writeFile(join(middle, 'etc/hidden'), 'middle');
    await writeFile(join(upper, 'etc/group'), 'upper');
    execFileSync('mknod', [join(upper, 'etc/hidden'), 'c', '0', '0']);
    await symlink('/etc/passwd', join(upper, 'etc/absolute'));
    await symlink('../../../../etc/group', join(upper, 'etc/climbing'));
    await symlink(join(directory, 'host/shadow'), join(upper, 'etc/leaving'));
    await symlink('loop', join(upper, 'etc/loop'));
    {
      await using root = await openLayers({ runDirectory: directory }, 'run', [upper, middle, lowest]);
      const texts = ['passwd', 'group', 'hidden', 'absolute', 'climbing', 'shadow', 'leaving', '../none/passwd'];
      assert.deepEqual(await Promise.all(texts.map((name) => root.readText(`/etc/${name}`))), [
        'middle',
        'upper',
        '',
        'middle',
        'upper',
        '',
        '',
        '',
      ]);
      await assert.rejects(root.readText('/etc/loop'), /too many levels of symbolic links/);
    }
    assert.deepEqual(readdirSync(join(directory, 'run')), [], 'no mount point is left');
  });
});

test('a pipe, a device or a directory in place of a file is rejected without opening it', async () => {
  await withDirectory(async (directory) => {
    await mkdir(join(directory, 'etc/directory'), { recursive: true });
    execFileSync('mkfifo', [join(directory, 'etc/pipe')]);
    execFileSync('mknod', [join(directory, 'etc/device'), 'c', '1', '5']); // /dev/zero
    await using root = await RootDirectory.open(directory);
    for (const name of ['directory', 'pipe', 'device'])
      await assert.rejects(root.readText(`/etc/${name}`), {
        code: 'InvalidArgument',
        message: /is not a regular file/,
      });
  });
});

test('a path that needs too many open files is rejected', async () => {
  await withDirectory(async (directory) => {
    await symlink('a/'.repeat(1500), join(directory, 'deep'));
    await using root = await RootDirectory.open(directory);
    await assert.rejects(root.directory('/deep', { make: true }), /file name too long/);
    assert.ok(existsSync(join(directory, 'a')));
  });
});

test('a reused process ID does not open the host’s root', async () => {
  await assert.rejects(openRunningRoot('a'.repeat(64), process.pid), { code: 'Conflict', message: /is not running/ });
});

test('a removal does not empty a file system that is mounted below', async (t) => {
  const top = await mkdtemp(join(tmpdir(), 'skein-remove-'));
  const volume = join(top, 'directory', 'volume');
  await mkdir(volume, { recursive: true });
  mount('tmpfs', volume, 0, '');
  t.after(() => {
    detachMount(volume);
    return rm(top, { recursive: true });
  });
  await writeFile(join(volume, 'data'), 'kept');
  await using root = await RootDirectory.open(top);
  await using parent = await root.directory('/');
  await assert.rejects(removeAt(parent, 'directory'), /cannot replace volume/);
  assert.equal(await root.readText('/directory/volume/data'), 'kept');
});
