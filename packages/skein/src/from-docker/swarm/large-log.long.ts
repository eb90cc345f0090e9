import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { addMember, commit, put, writeLog } from './testing.ts';

const mb = 1_000_000;
const perFile = 640;

function* files() {
  yield [addMember(1, 'a')];
  const value = 'x'.repeat(100_000);
  for (let first = 2; first < 8 * perFile; first += perFile) {
    const indexes = Array.from({ length: perFile }, (_, place) => first + place);
    yield indexes.flatMap((index) => [put(index, `secret${index % 10}`, value), commit(index)]);
  }
}

test('a log of 500 MB is read in bounded memory', () => {
  using raft = mkdtempDisposableSync(join(tmpdir(), 'skein-raft-'));
  const size = writeLog(raft.path, files()).reduce((sum, path) => sum + statSync(path).size, 0);
  assert.ok(size > 500 * mb);
  // maxRSS would include this process, which the reader is forked from.
  const reader = `
    import { readFileSync } from 'node:fs';
    import { readRaft } from './raft-files.ts';
    import { logKey } from './testing.ts';
    const peak = () => 1024 * Number(/VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))[1]);
    const before = peak();
    const replay = readRaft(process.argv[1], [logKey]);
    console.log(JSON.stringify([Number(replay.index), replay.objects('secret').length, peak() - before]));`;
  const words = ['--conditions=source', '--input-type=module', '--eval', reader, raft.path];
  const [index, secrets, growth] = JSON.parse(
    execFileSync(process.execPath, words, { cwd: import.meta.dirname, encoding: 'utf8' }),
  );
  assert.deepEqual([index, secrets], [8 * perFile + 1, 10]);
  assert.ok(growth < 200 * mb, `the reader grew by ${growth} bytes`);
});
