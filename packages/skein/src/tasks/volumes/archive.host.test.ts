import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { pack, unpack } from './archive.ts';
import { signal } from './testing.ts';

/** The files end with zeros, as an archive does. The volume's directory is a link, as to another disk. */
function volumeIn(parent: string) {
  const directory = mkdtempDisposableSync(join(parent, 'skein-archive-'));
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: directory.path });
  sh(
    'mkdir -p disk/a disk/b copy; ln -s disk data; for f in a/table b/table; do head -c 65536 /dev/zero >disk/$f; done',
  );
  const [data, copy] = [join(directory.path, 'data'), join(directory.path, 'copy')];
  return {
    data,
    sh,
    /** `change` comes when tar has read all files. @returns the import of what was sent. */
    async export(change: () => unknown): Promise<{ error: unknown; load: () => Promise<void> }> {
      const chunks: Buffer[] = [];
      const load = () => unpack(Readable.from(chunks), copy, signal);
      let isDue = true;
      try {
        for await (const chunk of pack(data, signal)) {
          chunks.push(chunk);
          if (!isDue || Buffer.concat(chunks).length < 120_000) continue;
          isDue = false;
          await change();
        }
        return { error: undefined, load };
      } catch (error) {
        return { error, load };
      }
    },
    [Symbol.dispose]: () => directory.remove(),
  };
}

const changes = {
  'a write that restores the time': 'touch -r a/table ../t; echo x 1<>a/table; touch -r ../t a/table',
  'directories that change places': 'mv a c; mv b a; mv c b',
  'a new file': 'touch a/new',
  'a file that comes and goes': 'touch a/new; rm a/new',
  'a removed file': 'rm b/table',
  'a new owner': 'chown 70 a/table',
};

/** Its first write leaves the page dirty, so that the second one changes no time. */
const mapper = `import mmap, sys
with open(sys.argv[1], 'r+b') as file:
    page = mmap.mmap(file.fileno(), 0)
    while line := sys.stdin.buffer.readline():
        page[0] = line[0]
        print(flush=True)`;

test('an export is one state of its volume, or no archive', { concurrency: true }, async (context) => {
  const refused = async ({ error, load }: { error: unknown; load: () => Promise<void> }): Promise<void> => {
    assert.match(String(error), /changed during the export/);
    await assert.rejects(load(), /incomplete|Unexpected EOF/);
  };
  await Promise.all([
    context.test('files that were just written, and are only read meanwhile', async () => {
      using volume = volumeIn(tmpdir());
      const { error, load } = await volume.export(() => volume.sh('cat data/*/table >/dev/null'));
      assert.equal(error, undefined);
      await load();
      volume.sh('diff -r disk copy');
    }),
    ...Object.entries(changes).map(([name, script]) =>
      context.test(name, async () => {
        using volume = volumeIn(tmpdir());
        await refused(await volume.export(() => volume.sh(`cd data; ${script}`)));
      }),
    ),
    ...[tmpdir(), '/dev/shm'].map((parent) =>
      context.test(`a write to a mapped file in ${parent}`, async () => {
        using volume = volumeIn(parent);
        using writer = spawn('python3', ['-c', mapper, join(volume.data, 'a/table')]);
        const write = (text: string) => Promise.all([once(writer.stdout, 'data'), writer.stdin.write(`${text}\n`)]);
        await write('1');
        await refused(await volume.export(() => write('2')));
      }),
    ),
  ]);
});
