import assert from 'node:assert/strict';
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { createGzip } from 'node:zlib';
import { type Header, pack } from 'tar-stream';
import { readArchive, writeArchive } from './archive.ts';
import { RootDirectory } from './root-directory.ts';

/** Unpacks entries into a root next to a file of the host, which must not change. */
async function unpackBeside(
  entries: readonly (Partial<Header> & { name: string; content?: string })[],
  check: (folder: { root: string; outside: string }) => void,
  destination = '/',
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'skein-archive-'));
  try {
    const [root, outside] = [join(folder, 'root'), join(folder, 'outside')];
    mkdirSync(join(root, destination), { recursive: true });
    writeFileSync(outside, 'of the host', { mode: 0o600 });
    const archive = pack();
    for (const { content, ...header } of entries) {
      const linkname = header.linkname?.replace('OUTSIDE', outside);
      archive.entry({ ...header, ...(linkname !== undefined && { linkname }) }, content ?? '');
    }
    archive.finalize();
    await using directory = await RootDirectory.open(root);
    await writeArchive(directory, destination, archive as unknown as Parameters<typeof writeArchive>[2], {
      keepKinds: false,
    });
    check({ root, outside });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

test('a hard link to a symbolic link does not change the mode of a file outside the root', async () => {
  await unpackBeside(
    [
      { name: 'link', type: 'symlink', linkname: 'OUTSIDE' },
      { name: 'again', type: 'link', linkname: 'link', mode: 0o666 },
    ],
    ({ root, outside }) => {
      assert.equal(statSync(outside).mode & 0o777, 0o600);
      assert.equal(readlinkSync(join(root, 'again')), outside);
    },
  );
});

test('a compressed archive is unpacked', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-archive-'));
  try {
    const archive = pack();
    archive.entry({ name: 'file' }, 'text');
    archive.finalize();
    await using directory = await RootDirectory.open(folder);
    await writeArchive(directory, '/', archive.pipe(createGzip()), { keepKinds: false });
    assert.equal(readFileSync(join(folder, 'file'), 'utf8'), 'text');
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test('files and directories get the archive’s mode, even if nobody may read them', async () => {
  await unpackBeside(
    [
      { name: 'folder', type: 'directory', mode: 0o1750 },
      { name: 'folder/file', type: 'file', mode: 0o4711, content: 'text' },
      { name: 'folder/other', type: 'link', linkname: 'folder/file', mode: 0o600 },
      { name: 'closed', type: 'file', mode: 0o200 },
    ],
    ({ root }) => {
      const modeOf = (name: string): number => lstatSync(join(root, name)).mode & 0o7777;
      assert.deepEqual(['folder', 'folder/file', 'folder/other', 'closed'].map(modeOf), [0o1750, 0o600, 0o600, 0o200]);
    },
  );
});

test('a name that leads out of the destination is rejected', async () => {
  await assert.rejects(
    unpackBeside([{ name: '../up/', type: 'directory' }], () => undefined, '/inner'),
    { code: 'InvalidArgument', message: '"../up" is outside of "/inner"' },
  );
});

test('an archive that lacks a file is an error, and has no end marker', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-archive-'));
  t.after(() => rmSync(folder, { recursive: true }));
  await using root = await RootDirectory.open(folder);
  let length = 0;
  const count = async (archive: Readable): Promise<void> => {
    for await (const chunk of archive) length += (chunk as Buffer).length;
  };
  await assert.rejects(readArchive(root, '/vanished', count, t.signal), /could not read all files: .*vanished/);
  assert.equal(length, 0);
});

test("an archive ends after its two empty blocks, as Go's do, also if its file has only zeros", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-archive-'));
  t.after(() => rmSync(folder, { recursive: true }));
  await using root = await RootDirectory.open(folder);
  for (const size of [0, 1, 64_000, 64_001, 65_024, 1_000_000]) {
    writeFileSync(join(folder, 'zeros'), Buffer.alloc(size));
    let length = 0;
    const measure = async (archive: Readable) => {
      ({ length } = await buffer(archive));
    };
    await readArchive(root, '/zeros', measure, t.signal);
    assert.equal(length, (Math.ceil(size / 512) + 3) * 512, `of ${size} bytes`);
  }
});
