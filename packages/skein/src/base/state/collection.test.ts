import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs, { mkdtempDisposableSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../index.ts';
import { Collection } from './collection.ts';

test('where a value does not fit on the disk the one before it stays', () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-state-'));
  try {
    const state = new Collection<string>(directory, silentLogger());
    state.put('key', 'small');
    const program = `
      import { Collection } from ${JSON.stringify(import.meta.resolve('./collection.ts'))};
      new Collection(${JSON.stringify(directory)}, undefined).put('key', 'x'.repeat(10_000));`;
    // In units of 512 bytes: the kernel writes what fits, as on a full disk, and says how much that was.
    const limited = ['-c', 'ulimit -f 8; exec "$0" "$@"', process.execPath];
    const { status, stderr } = spawnSync(
      'sh',
      [...limited, '--conditions=source', '--input-type=module', '-e', program],
      {
        encoding: 'utf8',
      },
    );
    assert.notEqual(status, 0, 'it is told');
    assert.match(stderr, /EFBIG/);
    assert.deepEqual([...new Collection<string>(directory, silentLogger()).all()], [['key', 'small']]);
    assert.deepEqual(readdirSync(directory), ['key.json']);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('the next owner removes the writes that a crash has interrupted, and no other file', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-state-'));
  new Collection(directory.path, silentLogger()).put('kept', 'old');
  for (const name of ['kept.json.new', 'first.json.new', 'notes.new']) writeFileSync(join(directory.path, name), '"ne');
  assert.deepEqual([...new Collection(directory.path, silentLogger()).all()], [['kept', 'old']]);
  assert.deepEqual(readdirSync(directory.path), ['kept.json', 'notes.new']);
});

test('a full disk refuses only a value that the next owner would miss', (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-state-'));
  const lasting = ({ address }: { address: string; id: number }) => address;
  const open = () => new Collection(directory.path, silentLogger(), undefined, { lasting });
  open().put('key', { address: 'a', id: 1 });
  const state = open();
  {
    let code = 'ENOSPC';
    const write = t.mock.method(fs, 'writeFileSync', () => {
      throw Object.assign(new Error(code), { code });
    });
    syncBuiltinESMExports();
    using cleanup = new DisposableStack();
    cleanup.defer(syncBuiltinESMExports);
    cleanup.defer(() => write.mock.restore());
    state.put('key', { address: 'a', id: 2 });
    new Collection(directory.path, silentLogger()).put('key', { id: 1, address: 'a' });
    assert.throws(() => state.put('key', { address: 'b', id: 2 }), /ENOSPC/);
    assert.throws(() => state.put('other', { address: 'a', id: 2 }), /ENOSPC/);
    code = 'EIO';
    assert.throws(() => state.put('key', { address: 'a', id: 2 }), /EIO/);
  }
  state.put('key', { address: 'a', id: 2 });
  assert.deepEqual([...open().all()], [['key', { address: 'a', id: 2 }]]);
});
