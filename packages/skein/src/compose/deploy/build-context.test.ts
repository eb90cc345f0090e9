import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { extract } from 'tar-stream';
import { IgnoreRules } from '../../base/archive/ignore-rules.ts';
import { dockerfileName, packContext } from './build-context.ts';

/** @param files by path from the context's parent. @returns the archive's entries with their contents. */
async function packed(files: Record<string, string | Buffer>, build = {}): Promise<Record<string, string>> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-context-'));
  for (const [name, content] of Object.entries(files)) {
    const path = join(directory.path, name);
    mkdirSync(dirname(path), { recursive: true });
    if (typeof content === 'string' && content.startsWith('-> ')) symlinkSync(content.slice(3), path);
    else writeFileSync(path, content);
  }
  const { open } = await packContext({ context: join(directory.path, 'c'), ...build });
  const entries: Record<string, string> = {};
  for await (const entry of open().pipe(extract()))
    entries[entry.header.name] = (await text(entry)) || (entry.header.linkname ?? '');
  return entries;
}

test('ignored files are not sent, exceptions are, and links are not followed', async () => {
  const ignored = 'Dockerfile\n**/*.key\ndata\n!data/seed/*.sql';
  const names = ['a', 'sub/b.key', 'data/base', 'data/seed/x.sql', 'data/seed/y.bin'];
  const files = Object.fromEntries(names.map((name) => [`c/${name}`, 'x']));
  assert.deepEqual(await packed({ ...files, 'c/Dockerfile': 'FROM a', 'c/.dockerignore': ignored, 'c/up': '-> ..' }), {
    [dockerfileName]: 'FROM a',
    '.dockerignore': `${ignored}\n${dockerfileName}\n`,
    ...{ a: 'x', sub: '', up: '..', data: '', 'data/seed': '', 'data/seed/x.sql': 'x' },
  });
});

test('a Dockerfile may be outside the context with its own list, or inline', async () => {
  const files = { 'c/a': 'x', 'c/b': 'x', 'other/File': 'FROM a', 'other/File.dockerignore': 'b' };
  const outside = await packed(files, { dockerfile: '../other/File' });
  assert.deepEqual([outside[dockerfileName], outside.a, outside.b], ['FROM a', 'x', undefined]);
  const inline = await packed(files, { dockerfile_inline: 'FROM b' });
  assert.deepEqual([inline[dockerfileName], inline.a, inline.b], ['FROM b', 'x', 'x']);
  await assert.rejects(packed(files), /\/c\/Dockerfile does not exist/);
});

test('an ignored directory is only opened if an exception can match in it', () => {
  const opens = (exception: string): boolean => new IgnoreRules(`data\n!${exception}`).mayKeepBelow('data', 0);
  assert.deepEqual(['data/a', '*/a', '**/a', 'd**'].map(opens), [true, true, true, true]);
  assert.deepEqual(['.env.example', '*.md', 'database/a'].map(opens), [false, false, false]);
});

test('a .dockerignore and a Dockerfile apply in UTF-8 or with a byte order mark, or are refused', async () => {
  const wide = (text: string): Buffer => Buffer.from(text, 'utf16le');
  const list = '.env\r\nclé\r\n';
  const files = { 'c/Dockerfile': wide('\uFEFFFROM a\r\n'), 'c/.env': 'x', 'c/clé': 'x', 'c/a': 'x' };
  const marked = `\uFEFF${list}`;
  const encoded = [wide(marked), wide(marked).swap16()];
  for (const name of ['c/.dockerignore', 'c/Dockerfile.dockerignore']) {
    for (const saved of [...encoded, marked, list.replaceAll('\n', '')]) {
      const entries = await packed({ ...files, [name]: saved });
      assert.deepEqual(
        [entries[dockerfileName], entries.a, entries['.env'], entries.clé],
        ['FROM a\r\n', 'x', undefined, undefined],
      );
    }
    const appended = Buffer.concat([Buffer.from('a\n'), wide(list)]);
    for (const saved of [appended, Buffer.from(list, 'latin1')])
      await assert.rejects(packed({ ...files, [name]: saved }), /dockerignore: line 2 .* save the file as UTF-8/);
  }
});
