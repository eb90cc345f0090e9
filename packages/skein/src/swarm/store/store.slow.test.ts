import assert from 'node:assert/strict';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SkeinError, silentLogger } from '../../base/index.ts';
import { ServiceSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { DataKeys, ManagerKeys, type Sealer } from '../keys/index.ts';
import { openStore } from './index.ts';
import { content, copyStore, network, testStore, withDirectory, writeOldStore } from './testing.ts';

const logger = silentLogger();
const sealer = new DataKeys([new Uint8Array(32)]);
const onDisk = (path: string) => openStore({ path, logger, sealer });

testStore('a single manager', openStore);

/** @returns how many names of the old store's networks can be read in the files. */
const readable = (path: string): number =>
  ['', '-wal']
    .filter((suffix) => existsSync(path + suffix))
    .flatMap((suffix) => readFileSync(path + suffix, 'latin1').match(/plain-text/g) ?? []).length;

for (const layout of [1, 2] as const) {
  test(`a store with layout ${layout} is encrypted when it opens, and nothing readable remains`, async () => {
    await withDirectory((directory) => {
      const path = join(directory, 'old.db');
      writeOldStore(path, layout, 200);
      assert.ok(readable(path) > 0);
      {
        using store = onDisk(path);
        assert.equal(store.version, 7n);
        assert.equal(store.view((tx) => tx.list('network')).length, 180);
        assert.equal(readable(path), 0);
        store.annotate(() => [{ key: 'k', value: 'v' }]);
        store.update((tx) => tx.create('network', network('new', 'plain-text-new')));
        assert.equal(readable(path), 0);
      }
      using again = onDisk(path);
      assert.equal(again.view((tx) => tx.get('network', 'new'))?.spec?.annotations?.name, 'plain-text-new');
      assert.deepEqual([...again.notes()], [['k', 'v']]);
      assert.equal(readable(`${path}.backup`), 0);
      assert.equal(statSync(`${path}.backup`).mode & 0o777, 0o600);
      using backup = onDisk(`${path}.backup`);
      assert.equal(backup.version, 7n);
      assert.equal(backup.view((tx) => tx.list('network')).length, 180);
    });
  });
}

test('an upgrade that is interrupted at any step is completed by the next start', async () => {
  await withDirectory((directory) => {
    const path = join(directory, 'old.db');
    writeOldStore(path, 2, 50);
    const copies: string[] = [];
    let seals = 0;
    // Copies the files as a crash would leave them, in the middle of the transaction and at its end.
    const crashing: Sealer = {
      open: (sealed, context) => sealer.open(sealed, context),
      seal: (plain, context) => {
        if (seals++ % 15 === 0) copies.push(copyStore(path, `${path}.crash${seals}`));
        return sealer.seal(plain, context);
      },
    };
    using store = openStore({ path, logger, sealer: crashing });
    copies.push(copyStore(path, `${path}.end`));
    assert.ok(copies.length > 3, `${copies.length} copies`);
    for (const copy of copies) {
      using crashed = onDisk(copy);
      assert.equal(content(crashed), content(store));
      assert.equal(readable(copy), 0);
    }
  });
});

test('a store sealed again needs only the new key', async () => {
  await withDirectory((directory) => {
    const path = join(directory, 'store.db');
    const keys = ManagerKeys.open(directory);
    {
      using store = openStore({ path, logger, sealer: keys });
      for (let i = 0; i < 30; i++) store.update((tx) => tx.create('network', network(`n${i}`, `net${i}`)));
      keys.use(keys.prepare());
      store.reseal();
      keys.retire();
      store.update((tx) => tx.delete('network', 'n3'));
    }
    using again = openStore({ path, logger, sealer: ManagerKeys.open(directory) });
    assert.equal(again.view((tx) => tx.list('network')).length, 29);
  });
});

test('a store opened with the key of another manager says so', async () => {
  await withDirectory((directory) => {
    const path = join(directory, 'store.db');
    const store = onDisk(path);
    store.update((tx) => tx.create('network', network('n1', 'one')));
    store[Symbol.dispose]();
    const other = new DataKeys([new Uint8Array(32).fill(1)]);
    assert.throws(() => openStore({ path, logger, sealer: other }), /network\/n1 is encrypted with key [0-9a-f]{8}/);
  });
});

test('a damaged, foreign or locked file is refused with its name and the reason', async () => {
  await withDirectory((directory) => {
    const garbage = join(directory, 'garbage.db');
    writeFileSync(garbage, 'this is not a database, whatever its name says'.repeat(100));
    assert.throws(() => onDisk(garbage), /cannot open the cluster store .*garbage\.db: .*not a database/);

    const foreign = join(directory, 'foreign.db');
    const other = new DatabaseSync(foreign);
    other.exec('CREATE TABLE cookies (a)');
    other.close();
    assert.throws(() => onDisk(foreign), /belongs to another program/);

    const shared = join(directory, 'shared.db');
    using store = onDisk(shared);
    store.update((tx) => tx.create('service', create(ServiceSchema, { id: 's' })));
    assert.throws(() => onDisk(shared), /locked/);
  });
});

test('a changed byte anywhere in the file is detected or harmless', async () => {
  await withDirectory((directory) => {
    const path = join(directory, 'good.db');
    const store = onDisk(path);
    store.update((tx) => {
      for (let i = 0; i < 60; i++) tx.create('network', network(`n${i}`, `a-network-with-a-long-name-${i}`));
    });
    const before = content(store);
    store[Symbol.dispose]();
    const bytes = readFileSync(path);
    let noticed = 0;
    for (let at = 100; at < bytes.length; at += 97) {
      const copy = join(directory, `bad${at}.db`);
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] ?? 0) ^ 0xff;
      writeFileSync(copy, changed);
      try {
        using bad = onDisk(copy);
        assert.equal(content(bad), before, `byte ${at} was not noticed`);
      } catch (error) {
        assert.ok(error instanceof SkeinError, `byte ${at}: ${error}`);
        noticed++;
      }
    }
    assert.ok(noticed > 20, `${noticed} noticed`);
  });
});

test('a transaction with large objects is full long before it is too large', () => {
  using store = onDisk(':memory:');
  const labels = { text: 'x'.repeat(250_000) };
  const count = store.update((tx) => {
    let id = 0;
    for (; !tx.isFull; id++)
      tx.create('service', create(ServiceSchema, { id: `s${id}`, spec: { annotations: { name: `s${id}`, labels } } }));
    return id;
  });
  assert.equal(count, 9);
});
