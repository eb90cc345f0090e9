/** Moves of volumes with large files, which are patched in place. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { isLong } from '../../base/testing.ts';
import { openBeneath } from './beneath.ts';
import { twoNodes } from './testing.ts';

type Nodes = Awaited<ReturnType<typeof twoNodes>>;

const mebibyte = 1024 * 1024;
/** Beyond the margin for coarse clocks, so that the next round sees only what changes from now on. */
const settle = (): Promise<void> => sleep(1_100);
const fill = (name: string, bytes = 2 * mebibyte): string => `head -c ${bytes} /dev/urandom >${name}`;
const write = (name: string, offset: number, bytes = 100, from = 'urandom'): string =>
  `head -c ${bytes} /dev/${from} | dd of=${name} bs=64k seek=${offset} oflag=seek_bytes conv=notrunc status=none`;

/** Has each file's content, and the names that share its inode. */
const describe = String.raw`find . -printf '%p %y %m %U:%G %l\n' -type f -printf '%p %s %n %T@\n' | LC_ALL=C sort | cat -v
find . -type f -exec sha256sum {} + | LC_ALL=C sort | cat -v
find . -type f -links +1 -exec sh -c 'find . -samefile "$0" | LC_ALL=C sort | xargs' {} \; | LC_ALL=C sort`;

async function finish(nodes: Nodes): Promise<void> {
  const stamps = String.raw`find . -printf '%p %C@\n' | cat -v`;
  const before = nodes.sh('a', stamps);
  await nodes.copy(true);
  await nodes.install();
  assert.equal(nodes.sh('b', describe), nodes.sh('a', describe));
  assert.equal(nodes.sh('a', stamps), before, 'the source has changed');
}

/** Calls `listener` with the size of each write to a connection. */
function onWrite(connection: Duplex, listener: (bytes: number) => void): void {
  const original = connection._write.bind(connection);
  connection._write = (chunk: Buffer, encoding, done) => {
    original(chunk, encoding, done);
    listener(chunk.length);
  };
}

test('a round sends only the changed blocks of large files, also of renamed ones, and keeps their inodes', async () => {
  let sent = 0;
  using nodes = await twoNodes((request, connection) => {
    onWrite(connection, (bytes) => {
      sent += bytes;
    });
    return request;
  });
  const odd = String.raw`"$(printf 'odd \n\377*')"`;
  nodes.sh('a', `mkdir wal; ${fill('table', 8 * mebibyte)}; ${fill('wal/1')}; ${fill(odd)}`);
  await settle();
  await nodes.copy(false);
  const inodes = nodes.sh('b', `stat -c %i table wal/1 ${odd}`, '.arriving-m1/data/volume');
  nodes.sh('a', `${write('table', 5)}; ${write('table', 5 * mebibyte)}; ${write(odd, 0)}; mv wal/1 wal/2`);
  await settle();
  sent = 0;
  let last: unknown;
  await nodes.copy(false, (...progress) => {
    last = progress;
  });
  assert.deepEqual(last, [3 * 8192, 1]);
  nodes.sh('a', `${write('table', mebibyte)}; mv wal/2 wal/3`);
  await finish(nodes);
  assert.ok(sent < 100_000, `${sent} bytes`);
  assert.equal(nodes.sh('b', `stat -c %i table wal/3 ${odd}`), inodes);
});

test('a patch makes holes, and restores attributes that a write removes', async () => {
  using nodes = await twoNodes();
  const capability = `python3 -c "import os
os.setxattr('file', 'security.capability', bytes.fromhex('0100000200200000000000000000000000000000'))"`;
  nodes.sh('a', `${fill('file', 4 * mebibyte)}; ${capability}`);
  await nodes.copy(false);
  nodes.sh('a', `fallocate -p -o 1M -l 3M file; truncate -s 64M file; echo end >>file; chmod 4750 file; ${capability}`);
  nodes.sh('a', "touch -d '1969-07-20 20:17:40.123456789' file");
  await finish(nodes);
  const kibibytes = Number(nodes.sh('b', 'du -k file | cut -f1'));
  assert.ok(kibibytes < 1_200, `${kibibytes} KiB`);
  assert.match(nodes.sh('b', `python3 -c "import os; print(os.listxattr('file'))"`), /security\.capability/);
});

test('a patch does not write through a hard link that the source no longer has', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', `${fill('one')}; ln one two`);
  await nodes.copy(false);
  nodes.sh('a', `cp -p one new; ${write('new', 9)}; touch -r one new; mv new two`);
  await finish(nodes);
});

test('a patch follows no link, on either node', async () => {
  let beforePatch = '';
  using nodes = await twoNodes((request) => {
    if (request.part === 'patches') nodes.sh('a', beforePatch);
    return request;
  });
  const outside = (await nodes.a.inspect('other')).Mountpoint;
  const sum = nodes.sh('a', `${fill('file')}; sha256sum <file`, 'other');
  nodes.sh('a', `ln -s ${outside} was-link; mkdir was-dir; ${fill('was-dir/file')}; ${fill('was-file')}`);
  await nodes.copy(false);
  nodes.sh('a', `rm was-link; mkdir was-link; ${fill('was-link/file')}; touch was-dir/file was-file`);
  beforePatch = `rm -r was-dir was-file; ln -s ${outside} was-dir; mkfifo was-file`;
  await nodes.copy(false);
  assert.equal(nodes.sh('a', 'sha256sum <file', 'other'), sum);
  beforePatch = '';
  await finish(nodes);
  const root = (await nodes.a.inspect('data')).Mountpoint;
  for (const name of ['./was-dir/file', './was-dir', './was-file', join(outside, 'file')])
    assert.equal(await openBeneath(root, name, 'r'), undefined, name);
  await assert.rejects(openBeneath(root, '../../other/_data/file', 'r'), /leads out of the volume/);
});

test('a patch that fills the disk says so, and ends the move', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', fill('file'));
  await nodes.b.arrivals.open('m1', 'data');
  nodes.sh('b', 'mount -t tmpfs -o size=3M tmpfs .', '.arriving-m1/data/volume');
  try {
    await nodes.copy(false);
    nodes.sh('a', fill('file', 4 * mebibyte));
    await assert.rejects(nodes.copy(false), { code: 'Conflict', message: /no space left/ });
  } finally {
    nodes.sh('a', 'umount --lazy ../../../b/.arriving-m1/data/volume/_data');
  }
});

const names = ['x/a', 'x/b', 'x/c', 'y/a', 'y/b'];
/** Most are near the end of a block or a chunk, or near the size from which a file is large. */
const position = fc.oneof(
  fc.nat(3 * mebibyte),
  fc
    .tuple(fc.nat(6), fc.constantFrom(-8192, -1, 0, 1, 8192))
    .map(([n, near]) => Math.max(0, (n * mebibyte) / 2 + near)),
);

/** Each is a script that changes the file `$f`. */
const edits: Record<string, (offset: number, length: number) => string> = {
  write: (offset, length) => write('$f', offset, length),
  zeros: (offset, length) => write('$f', offset, length, 'zero'),
  'write, and restore the time': (offset) => `touch -r $f ../time; ${write('$f', offset)}; touch -r ../time $f`,
  hole: (offset, length) => `fallocate -p -o ${offset} -l ${length} $f`,
  truncate: (offset) => `truncate -s ${offset} $f`,
  append: (_, length) => `head -c ${length} /dev/urandom >>$f`,
  replace: (offset) => `cp -p $f new; ${write('new', offset)}; touch -r $f new; mv new $f`,
  rename: () => '[ $f -ef $g ] || mv $f $g',
  'rename to a new name': (offset) => `mv $f $g.${offset}`,
  link: () => '[ $f -ef $g ] || ln -f $f $g',
  remove: () => 'rm $f',
  owner: (offset) => `chown ${offset % 100} $f`,
  'swap the directories': () => 'mv x z; mv y x; mv z y',
};

const change = fc
  .tuple(
    fc.constantFrom(...Object.entries(edits)),
    fc.constantFrom(...names),
    fc.constantFrom(...names),
    position,
    position,
  )
  .map(
    ([[, edit], f, g, offset, length]) =>
      `f=${f} g=${g}; if [ -e $f ]; then ${edit(offset, length + 1)}; else ${fill(f)}; fi`,
  );
const changes = fc.array(change, { maxLength: 8, size: 'max' }).map((scripts) => scripts.join('\n'));
const round = fc.record({
  before: changes,
  /** Between the source's list and its patches. */
  meanwhile: fc.oneof(fc.constant(''), changes),
  /** The connection of the patches breaks after this many bytes. */
  cut: fc.option(fc.nat(mebibyte), { freq: 2 }),
});

test('the target equals the source after seeded changes between and during rounds, some of which break off', async () => {
  await fc.assert(
    fc.property(fc.array(round, { minLength: 2, maxLength: 3 }), changes, async (rounds, last) => {
      let faults: { meanwhile: string; cut: number | null } = { meanwhile: '', cut: null };
      let wasCut = false;
      using nodes = await twoNodes((request, connection) => {
        if (request.part !== 'patches') return request;
        nodes.sh('a', faults.meanwhile);
        let left = faults.cut ?? Number.POSITIVE_INFINITY;
        onWrite(connection, (bytes) => {
          left -= bytes;
          wasCut ||= left < 0;
          if (left < 0) connection.destroy();
        });
        return request;
      });
      // With equal sizes and times, rsync alone would take the files for each other.
      nodes.sh('a', `mkdir x y; ${names.map((name) => fill(name)).join('; ')}; touch -d 1985-10-26 */*`);
      await settle();
      await nodes.copy(false);
      for (const { before, ...rest } of rounds) {
        nodes.sh('a', before);
        [faults, wasCut] = [rest, false];
        await settle();
        await nodes.copy(false).catch((error: unknown) => assert.ok(wasCut, error as Error));
      }
      faults = { meanwhile: '', cut: null };
      nodes.sh('a', last);
      await finish(nodes);
    }),
    { numRuns: isLong ? 20 : 3, endOnFailure: true },
  );
});
