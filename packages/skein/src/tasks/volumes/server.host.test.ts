import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { NodeVolumes, pullChannel, volumeFrames, volumesChannel } from '../../swarm/rpc/index.ts';
import { signal, twoNodes } from './testing.ts';

/** The attributes are a user's, a file capability, and an ACL that lets user 1000 read. */
const fill = `mkdir -p dir/empty; echo one >file; ln file dir/hard; ln -s /etc/passwd link; mkfifo pipe; mknod null c 1 3
echo odd >"$(printf '#new\\nline \\377*')"; echo dash >./-rf; truncate -s 64M holes; echo end >>holes; cp /bin/true program
chown -h 70:71 . file link; chmod 0700 .; chmod 4750 program; chmod 1777 dir
python3 -c "import os
os.setxattr('file', 'user.note', b'kept')
os.setxattr('file', 'user.rsync.%stat', b'100644 0,0 1:1')
os.setxattr('program', 'security.capability', bytes.fromhex('0100000200200000000000000000000000000000'))
os.setxattr('holes', 'system.posix_acl_access', bytes.fromhex('0200000001000600ffffffff02000400e803000004000400ffffffff10000400ffffffff20000400ffffffff'))"`;

const describe = `find . -printf '%p %y %m %U:%G %n %l\\n' -type f -printf '%s %T@\\n' -exec cksum {} \\; | LC_ALL=C sort
python3 -c "import os; print([sorted((k, os.getxattr(f, k)) for k in os.listxattr(f)) for f in ['file', 'program', 'holes']])"
[ "$(du -k holes | cut -f1)" -lt 1024 ] && echo sparse`;

test('a move keeps owners, modes, attributes, links and holes, and misses no late change', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', `${fill}; mkdir gone was-dir; touch was-dir/x was-file; echo same >twin; ln twin split`);
  await nodes.copy(false);
  await assert.rejects(nodes.install(), /copy of volume data is incomplete/);
  assert.deepEqual(await nodes.b.list(), []);
  // Neither the size nor the time of these files changes.
  nodes.sh(
    'a',
    'for f in file ./#new*; do touch -r "$f" ../time; echo two >"$f"; touch -r ../time "$f"; done; cp -p twin new; mv new split',
  );
  nodes.sh('a', 'rm -r gone was-dir was-file; echo x >was-dir; mkdir was-file; echo y >was-file/y');
  await nodes.copy(true);
  for (let repeat = 0; repeat < 2; repeat++) await nodes.install();
  assert.equal(nodes.sh('b', describe), nodes.sh('a', describe));
  assert.match(nodes.sh('b', describe), /posix_acl_access.*\nsparse/);
  assert.deepEqual((await nodes.b.inspect('data')).Labels, { team: 'shop' });
});

test('a move sees directories that change places, also if they change back, and names that look like patterns', async () => {
  using nodes = await twoNodes();
  const tree = 'find . -type f -exec cksum {} + | sort -k3';
  nodes.sh(
    'a',
    'for d in one two three four; do mkdir -p $d/in; echo $d | cut -c1-3 >$d/in/f; done; touch -d 1985-10-26 */in/f',
  );
  const swap = (a: string, b: string) => nodes.sh('a', `mv ${a} swap; mv ${b} ${a}; mv swap ${b}`);
  await sleep(1_100);
  await nodes.copy(false);
  swap('one', 'two');
  // rsync has met these two while they were swapped.
  swap('three', 'four');
  nodes.sh('b', 'mv three swap; mv four three; mv swap four', '.arriving-m1/data/volume');
  swap('three', 'four');
  nodes.sh('a', String.raw`date >'log\[1\]'`);
  await nodes.copy(true);
  await nodes.install();
  assert.equal(nodes.sh('b', tree), nodes.sh('a', tree));
});

test('a move seals its source, and a move back replaces that only while it is unchanged', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', 'echo old >file');
  await nodes.move('a', 'b', 2);
  assert.deepEqual(nodes.b.identityOf('data'), { data: nodes.a.identityOf('data')?.data, generation: 2, earlier: [1] });
  await assert.rejects(
    nodes.a.hold('data', 'backup'),
    /volume data on this host is stale, because a copy on b has replaced it/,
  );
  await assert.rejects(nodes.manager.export('a', 'data', signal, true), /was replaced by one on b/);
  await assert.rejects(nodes.move('a', 'b', 3, ['data']), /the source's volume data was replaced by a copy on b/);
  nodes.sh('b', 'echo new >file');
  await nodes.move('b', 'a', 4, ['data']);
  assert.equal(nodes.sh('a', 'cat file; ls ../..'), 'new\ndata\nother\n');
  // Beyond the lag of the kernel's clock for files.
  await sleep(20);
  nodes.sh('b', 'echo mine >note');
  await assert.rejects(nodes.move('a', 'b', 5, ['data']), /stale copy of data on the target has changed/);
  await nodes.a.remove('data', { force: false });
  assert.deepEqual(
    nodes.a.removals().map(({ name, generation }) => [name, generation]),
    [['data', 4]],
  );
});

test('a move sets a stale copy of an earlier release aside, because nobody knows what was written to it', async () => {
  using nodes = await twoNodes();
  await nodes.b.create({ name: 'data', driver: '', labels: {}, options: {} });
  nodes.sh('b', 'echo mine >file');
  await nodes.move('a', 'b', 2, ['data']);
  assert.equal(nodes.sh('b', 'ls; cat ../../data.replaced-*/_data/file'), 'mine\n');
});

test("a volume is not removed from below a user's mount", async () => {
  using nodes = await twoNodes();
  nodes.sh('a', 'mount -t tmpfs tmpfs .');
  try {
    await assert.rejects(nodes.a.remove('data', { force: true }), /is a mount point/);
  } finally {
    nodes.sh('a', 'umount ../../data/_data', 'other');
  }
});

test('a move sees what a program writes to a mapped file', async () => {
  using nodes = await twoNodes();
  const script = `import mmap, sys
def mapped(name, size): open(name, 'wb').write(bytes(size)); f = open(name, 'r+b'); return mmap.mmap(f.fileno(), 0)
small, large = mapped('small', 4096), mapped('large', 2 << 20)
for line in sys.stdin: small[0:1] = large[0:1] = line[0].encode(); print(flush=True)`;
  const writer = spawn('python3', ['-c', script], { cwd: (await nodes.a.inspect('data')).Mountpoint });
  const write = (letter: string) => writer.stdin.write(`${letter}\n`) && once(writer.stdout, 'data');
  await write('a');
  // Beyond the margin for coarse clocks.
  await sleep(1_100);
  await nodes.copy(false);
  await write('b');
  writer.stdin.end();
  await once(writer, 'close');
  await nodes.copy(true);
  await nodes.install();
  assert.equal(nodes.sh('b', 'head -qc1 small large'), 'bb');
});

test('after a power cut in a round, a move trusts no file that it has copied', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', 'echo rows >file');
  await sleep(1_100);
  await nodes.copy(false);
  const cut =
    'touch -r file ../time; head -c5 /dev/zero >file; touch -r ../time file; rm ../time; echo earlier-boot >../../unflushed';
  nodes.sh('b', cut, '.arriving-m1/data/volume');
  await nodes.copy(true);
  await nodes.install();
  assert.equal(nodes.sh('b', 'cat file'), 'rows\n');
});

test('a move does not replace files of the target', async () => {
  using nodes = await twoNodes();
  await nodes.copy(true);
  await nodes.b.create({ name: 'data', driver: '', labels: {}, options: {} });
  nodes.sh('b', 'echo mine >file');
  for (const step of [nodes.install, () => nodes.copy(false)])
    await assert.rejects(step(), /has a volume data with files/);
  assert.equal(nodes.sh('b', 'cat file'), 'mine\n');
});

test('only managers may ask, and a node reads only what it was assigned', async () => {
  using nodes = await twoNodes();
  await assert.rejects(new NodeVolumes(nodes.as('b')).list('a', signal), /only managers may ask/);
  await assert.rejects(new NodeVolumes(nodes.as('b')).export('a', 'data', signal), /only managers may ask/);
  const pull = async (nodeId: string, volume: string) => {
    using channel = await nodes.as(nodeId).open('a', pullChannel, { move: 'm1', volume, part: 'changes' }, signal);
    await channel.expect(volumeFrames.item);
  };
  await assert.rejects(pull('b', 'data'), /no manager has assigned volume data to node b/);
  const order = { op: 'grant', move: 'm1', volumes: ['data'], to: 'b', isLast: true };
  using grant = await nodes.as('manager').open('a', volumesChannel, order, signal);
  await grant.expect(volumeFrames.done);
  await pull('b', 'data');
  await assert.rejects(pull('b', 'other'), /no manager has assigned/);
  await assert.rejects(pull('c', 'data'), /no manager has assigned/);
  await grant.send(volumeFrames.done);
  await grant.expect(volumeFrames.done);
  await assert.rejects(pull('b', 'data'), /no manager has assigned/);
});

test('the last round fails if a container has come and gone meanwhile', async () => {
  using nodes = await twoNodes();
  const roundWith = async (used: string, isLast: boolean) => {
    const order = { op: 'grant', move: 'm1', volumes: ['data'], to: 'b', isLast };
    using grant = await nodes.as('manager').open('a', volumesChannel, order, signal);
    await grant.expect(volumeFrames.done);
    await nodes.a.hold(used, 'backup');
    await nodes.a.release('backup');
    await grant.send(volumeFrames.done);
    await grant.expect(volumeFrames.done);
  };
  await assert.rejects(roundWith('data', true), /a container has used volume data during the last copy/);
  await roundWith('data', false);
  await roundWith('other', true);
});

test('an archive keeps the same, and a bad one leaves no volume', async () => {
  using nodes = await twoNodes();
  nodes.sh('a', fill);
  const archive = await buffer(await nodes.manager.export('a', 'data', signal));
  const load = (name: string, bytes: Buffer) => nodes.manager.import('b', name, Readable.from([bytes]), signal);
  await load('data', archive);
  assert.equal(nodes.sh('b', describe), nodes.sh('a', describe));
  await assert.rejects(load('data', archive), /has a volume data with files/);
  const firstEntry = 3 * 512;
  for (const bad of [
    archive.subarray(0, firstEntry),
    archive.subarray(0, 5_000),
    Buffer.alloc(0),
    Buffer.alloc(300_000, 'text'),
  ])
    await assert.rejects(load('bad', bad), /incomplete|^SkeinError: tar:/);
  await assert.rejects(load('bad', gzipSync(archive)), /compressed: pipe it through gunzip/);
  await assert.rejects(load('../up', archive), /invalid volume name/);
  assert.deepEqual(
    (await nodes.b.list()).map(({ Name }) => Name),
    ['data'],
  );
  assert.equal(nodes.sh('b', 'ls -A ../..'), 'data\n');
});

test('a copy whose record is damaged is installed only after another round', async () => {
  using nodes = await twoNodes();
  await nodes.copy(true);
  for (const damaged of ['', '{"now":', '{}']) {
    writeFileSync(join(nodes.b.arrivals.path('m1', 'data'), 'complete'), damaged);
    await assert.rejects(nodes.install(), { code: 'FailedPrecondition', message: /volume data is incomplete/ });
  }
  await nodes.copy(true);
  await nodes.install();
  assert.deepEqual((await nodes.b.inspect('data')).Labels, { team: 'shop' });
});
