import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposableSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fileName, logDirectory, readRaft, writeRaft } from './raft-files.ts';
import {
  addMember,
  commit,
  contents,
  logKey,
  put,
  remove,
  removeMember,
  secret,
  type TestRecord,
  writeLog,
} from './testing.ts';

const temporary = () => mkdtempDisposableSync(join(tmpdir(), 'skein-raft-'));

/** Some bytes carry nothing, such as padding. */
function assertDamagedOr(raft: string, expected: unknown) {
  let found: unknown;
  try {
    found = contents(readRaft(raft, [logKey]));
  } catch (error) {
    return assert.match(String(error), /^SkeinError: cannot read .*: .*\. Restart dockerd/);
  }
  assert.deepEqual(found, expected);
}

/** Each change is confirmed at once. `states` has the secrets after each number of changes. */
function history(changes: { id: string; value: string | undefined }[]) {
  const records = [addMember(1, 'a'), commit(1)];
  const states: Record<string, string>[] = [{}];
  for (const [place, { id, value }] of changes.entries()) {
    const next = { ...states.at(-1) };
    if (value === undefined) delete next[id];
    else next[id] = value;
    states.push(next);
    records.push(value === undefined ? remove(place + 2, id) : put(place + 2, id, value), commit(place + 2));
  }
  return { records, states };
}

const change = fc.record({
  id: fc.constantFrom('a', 'b', 'c'),
  value: fc.option(fc.string({ minLength: 1, maxLength: 900, size: 'max' }), { nil: undefined }),
});
const changes = fc.array(change, { minLength: 2, maxLength: 8 });

test('a log gives the last version of each object, however it is divided into files', async () => {
  await fc.assert(
    fc.property(changes, fc.nat(), (list, cut) => {
      using raft = temporary();
      const { records, states } = history(list);
      const first = 2 + 2 * (cut % list.length);
      writeLog(raft.path, [records.slice(0, first), records.slice(first)]);
      assert.deepEqual(contents(readRaft(raft.path, [randomBytes(32), logKey])), states.at(-1));
    }),
  );
});

test('an interrupted write loses only the record that it tore', async () => {
  await fc.assert(
    fc.property(changes, fc.nat(), fc.boolean(), (list, cut, isFilled) => {
      using raft = temporary();
      const { records, states } = history(list);
      const sizeOf = (count: number) => readFileSync(writeLog(raft.path, [records.slice(0, count)])[0] ?? '').length;
      const ends = list.map((_, place) => sizeOf(3 + 2 * place));
      const start = sizeOf(2);
      const [path = ''] = writeLog(raft.path, [records]);
      const whole = readFileSync(path);
      const anywhere = start + (cut % (whole.length - start));
      // A disk writes whole sectors of a file that is filled with zeros.
      const length = isFilled ? Math.max(start, anywhere - (anywhere % 512)) : anywhere;
      writeFileSync(path, Buffer.concat([whole.subarray(0, length), Buffer.alloc(isFilled ? whole.length : 0)]));
      // The padding of a frame carries nothing.
      const possible = [length, length + 7].map((size) => states[ends.filter((end) => end <= size).length]);
      const found = contents(readRaft(raft.path, [logKey]));
      assert.ok(possible.some((state) => JSON.stringify(state) === JSON.stringify(found)));
    }),
  );
});

test('an altered byte is reported, or changes nothing', async () => {
  await fc.assert(
    fc.property(changes, fc.nat(), fc.integer({ min: 1, max: 255 }), (list, place, bits) => {
      using raft = temporary();
      const { records, states } = history(list);
      const [path = ''] = writeLog(raft.path, [records]);
      const bytes = readFileSync(path);
      bytes.writeUInt8(bytes.readUInt8(place % bytes.length) ^ bits, place % bytes.length);
      writeFileSync(path, Buffer.concat([bytes, Buffer.alloc(70_000)]));
      assertDamagedOr(raft.path, states.at(-1));
    }),
    { numRuns: 600 },
  );
});

test('holes, missing files and a cut in an earlier file are damage', () => {
  const { records } = history(['1', '2', '3'].map((value) => ({ id: 'a', value: value.repeat(2000) })));
  const files = [records.slice(0, 4), records.slice(4, 6), records.slice(6)];
  const cases: [place: number, harm: (path: string) => void, reason: RegExp][] = [
    [2, (path) => writeFileSync(path, readFileSync(path).fill(0, 512, 1024)), /record at byte \d+ cannot be read/],
    [1, (path) => writeFileSync(path, readFileSync(path).subarray(0, 900)), /record at byte \d+ cannot be read/],
    [2, (path) => writeFileSync(path, ''), /record at byte 0 cannot be read/],
    [1, rmSync, /file number 1 is missing/],
    [0, rmSync, /file with entry 1 is missing/],
  ];
  for (const [place, harm, reason] of cases) {
    using raft = temporary();
    harm(writeLog(raft.path, files)[place] ?? '');
    assert.throws(() => readRaft(raft.path, [logKey]), reason);
  }
});

test('a log that another key encrypted is refused', () => {
  using raft = temporary();
  writeLog(raft.path, [history([]).records]);
  assert.throws(() => readRaft(raft.path, [randomBytes(32)]), /keys do not decrypt it/);
});

test('only a sole manager applies entries that nobody confirmed, and a later leader replaces them', () => {
  const read = (...records: TestRecord[]) => {
    using raft = temporary();
    writeLog(raft.path, [[addMember(1, 'a'), addMember(2, 'b'), commit(2), ...records]]);
    const replay = readRaft(raft.path, [logKey]);
    return [replay.members.map(({ nodeId }) => nodeId).join(), contents(replay)];
  };
  assert.deepEqual(read(put(3, 'x', 'lost')), ['a,b', {}]);
  assert.deepEqual(read(put(3, 'x', 'lost'), put(4, 'y', 'lost'), put(3, 'z', 'kept'), commit(3)), [
    'a,b',
    { z: 'kept' },
  ]);
  assert.deepEqual(read(removeMember(3, 2), commit(3), put(4, 'x', 'kept')), ['a', { x: 'kept' }]);
  assert.throws(() => read(put(5, 'x', '')), /entries 3 to 4 are missing/);
  assert.throws(() => read(commit(3)), /entry 3 was confirmed, but is missing/);
});

test('a written log has an entry after its snapshot, so that dockerd elects itself at once', () => {
  using raft = temporary();
  writeRaft(raft.path, { member: { nodeId: 'a', address: '192.0.2.1:2377' }, index: 9n, store: {} }, logKey);
  assert.equal(readRaft(raft.path, [logKey]).index, 10n);
});

test('the log continues a snapshot, and damage to the snapshot is reported', () => {
  using raft = temporary();
  const member = { nodeId: 'a', address: '192.0.2.1:2377' };
  writeRaft(raft.path, { member, index: 9n, store: { secret: [secret('x', 'old'), secret('y', 'kept')] } }, logKey);
  assert.deepEqual(contents(readRaft(raft.path, [logKey])), { x: 'old', y: 'kept' });
  rmSync(logDirectory(raft.path), { recursive: true });
  // Entries before the snapshot may have a key that no longer exists.
  writeLog(raft.path, [[put(9, 'y', 'older', randomBytes(32)), commit(9), put(10, 'x', 'new')]]);
  const replay = readRaft(raft.path, [logKey]);
  assert.deepEqual([replay.index, contents(replay)], [10n, { x: 'new', y: 'kept' }]);

  const path = join(raft.path, 'snap-v3-encrypted', fileName(1n, 9n, 'snap'));
  const whole = readFileSync(path);
  for (const place of whole.keys()) {
    for (const bytes of [whole.subarray(0, place), whole.with(place, whole.readUInt8(place) ^ 1)]) {
      writeFileSync(path, bytes);
      assertDamagedOr(raft.path, { x: 'new', y: 'kept' });
    }
  }
});
