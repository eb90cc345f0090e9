/** Tests of the store that hold for every journal. The product never imports it. */
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { clone, create, toBinary, toJsonString } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { RpcError, silentLogger } from '../../base/index.ts';
import { NetworkSchema, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { DataKeys } from '../keys/index.ts';
import type { ReplicaStore, Store, StoreEvent, StoreOptions } from './index.ts';

const logger = silentLogger();
const sealer = new DataKeys([new Uint8Array(32)]);

export const network = (id: string, name: string) => create(NetworkSchema, { id, spec: { annotations: { name } } });

/** Copies the files of a store, as a crash would leave them. */
export function copyStore(path: string, copy: string): string {
  for (const suffix of ['', '-wal']) if (existsSync(path + suffix)) copyFileSync(path + suffix, copy + suffix);
  return copy;
}

export async function withDirectory(run: (directory: string) => void | Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-store-'));
  try {
    await run(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The whole content as text, for comparison. */
export function content(store: Store): string {
  return store.view((tx) =>
    [
      String(store.version),
      ...tx.list('network').map((object) => toJsonString(NetworkSchema, object)),
      ...tx.list('task').map((object) => toJsonString(TaskSchema, object)),
      ...[...store.notes()].map((note) => note.join('=')),
    ]
      .sort()
      .join('\n'),
  );
}

/** Writes a file as Skein 0.1 did: layout 2, or 1 without notes, and without encryption. */
export function writeOldStore(path: string, layout: 1 | 2, networks: number): void {
  const file = new DatabaseSync(path);
  file.exec(`
    PRAGMA journal_mode = WAL;
    CREATE TABLE object (place INTEGER PRIMARY KEY, kind TEXT NOT NULL, id TEXT NOT NULL, body BLOB NOT NULL,
      crc INTEGER NOT NULL, UNIQUE (kind, id)) STRICT;
    CREATE TABLE counter (name TEXT PRIMARY KEY, value INTEGER NOT NULL) STRICT;
    INSERT INTO counter VALUES ('version', 7);
    PRAGMA application_id = ${0x536b6569}; PRAGMA user_version = ${layout};`);
  if (layout === 2) file.exec('CREATE TABLE note (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;');
  const put = file.prepare("INSERT INTO object (kind, id, body, crc) VALUES ('network', ?, ?, ?)");
  for (let i = 0; i < networks; i++) {
    const body = toBinary(NetworkSchema, network(`n${i}`, `plain-text-${i}-${'x'.repeat((i * 397) % 9000)}`));
    put.run(`n${i}`, body, crc32(body));
  }
  file.exec("DELETE FROM object WHERE id LIKE '%7'");
  file.close();
}

const noteVersion = (store: Store) => () => [
  { key: `at ${store.version}`, value: 'here' },
  { key: `at ${store.version - 1n}`, value: undefined },
];

/** @param open opens a store whose commits go to the journal under test. */
export function testStore(journal: string, open: (options: StoreOptions) => ReplicaStore): void {
  const memory = () => open({ path: ':memory:', logger, now: () => 1000 });
  const onDisk = (path: string) => open({ path, logger, sealer });

  test(`${journal}: an object gets the version and time of its transaction, and keeps its creation time`, () => {
    let now = 1000;
    using store = open({ path: ':memory:', logger, now: () => now });
    store.update((tx) => tx.create('network', network('n1', 'one')));
    now = 2500;
    store.update((tx) => {
      const changed = clone(NetworkSchema, tx.get('network', 'n1') ?? assert.fail());
      changed.pendingDelete = true;
      tx.update('network', changed);
    });
    const meta = store.view((tx) => tx.get('network', 'n1'))?.meta;
    assert.equal(meta?.version?.index, 2n);
    assert.equal(meta?.createdAt?.seconds, 1n);
    assert.deepEqual([meta?.updatedAt?.seconds, meta?.updatedAt?.nanos], [2n, 500_000_000]);
    assert.equal(store.version, 2n);
  });

  test(`${journal}: an update based on an old version is refused`, () => {
    using store = memory();
    store.update((tx) => tx.create('network', network('n1', 'one')));
    const old = clone(NetworkSchema, store.view((tx) => tx.get('network', 'n1')) ?? assert.fail());
    store.update((tx) => tx.update('network', clone(NetworkSchema, old)));
    assert.throws(() => store.update((tx) => tx.update('network', old)), {
      message: 'rpc error: code = Unknown desc = update out of sequence',
    });
  });

  test(`${journal}: a name belongs to one object, regardless of case, until that object is deleted`, () => {
    using store = memory();
    store.update((tx) => tx.create('network', network('n1', 'Front')));
    assert.throws(
      () => store.update((tx) => tx.create('network', network('n2', 'front'))),
      (error: unknown) => error instanceof RpcError && error.code === 'AlreadyExists',
    );
    store.update((tx) => {
      tx.delete('network', 'n1');
      tx.create('network', network('n2', 'front'));
    });
    assert.equal(store.view((tx) => tx.findByName('network', 'FRONT'))?.id, 'n2');
  });

  test(`${journal}: tasks are found by node, service and composed name, even after these change`, () => {
    using store = memory();
    const task = create(TaskSchema, { id: 't1', serviceId: 's1', slot: 2n, serviceAnnotations: { name: 'web' } });
    store.update((tx) => tx.create('task', task));
    task.nodeId = 'node';
    store.update((tx) => tx.update('task', task));
    store.view((tx) => {
      assert.deepEqual(
        tx.tasksByNode('node').map((found) => found.id),
        ['t1'],
      );
      assert.deepEqual(
        tx.tasksByService('s1').map((found) => found.id),
        ['t1'],
      );
      assert.equal(tx.findByName('task', 'web.2.t1')?.id, 't1');
    });
    store.update((tx) => tx.delete('task', 't1'));
    assert.deepEqual(
      store.view((tx) => tx.tasksByNode('node')),
      [],
    );
  });

  test(`${journal}: a transaction that throws changes nothing and causes no event`, () => {
    using store = memory();
    store.update((tx) => tx.create('network', network('n1', 'one')));
    const before = content(store);
    const told: unknown[] = [];
    store.watch((events) => told.push(events));
    assert.throws(
      () =>
        store.update((tx) => {
          tx.create('network', network('n2', 'two'));
          tx.delete('network', 'n1');
          tx.create('network', network('n3', 'one'));
          throw new Error('no');
        }),
      { message: 'no' },
    );
    assert.equal(content(store), before);
    assert.deepEqual(told, []);
    assert.equal(store.view((tx) => tx.findByName('network', 'one'))?.id, 'n1');
  });

  test(`${journal}: listeners get the net changes of each commit in order, even if a listener throws or commits`, () => {
    using store = memory();
    const told: string[] = [];
    const name = (events: readonly StoreEvent[]) => events.map((e) => `${e.action} ${e.object.id}`).join(', ');
    store.watch(() => {
      throw new Error('a bad listener');
    });
    store.watch((events) => {
      if (events[0]?.object.id === 'n1') store.update((tx) => tx.create('network', network('n2', 'two')));
    });
    store.watch((events) => told.push(name(events)));
    store.update((tx) => tx.create('network', network('n1', 'one')));
    store.update((tx) => {
      tx.create('network', network('n3', 'three'));
      tx.delete('network', 'n3');
      tx.delete('network', 'n1');
    });
    assert.deepEqual(told, ['create n1', 'create n2', 'delete n1']);
  });

  test(`${journal}: changing an object after passing it to the store does not change the store`, () => {
    using store = memory();
    const mine = network('n1', 'one');
    store.update((tx) => tx.create('network', mine));
    mine.pendingDelete = true;
    assert.equal(store.view((tx) => tx.get('network', 'n1'))?.pendingDelete, false);
  });

  test(`${journal}: notes are stored with their commit, or not at all if it fails`, () => {
    using store = memory();
    const stop = store.annotate((events) =>
      events.map(({ object, action }) => ({ key: object.id, value: action === 'delete' ? undefined : action })),
    );
    store.update((tx) => tx.create('network', network('n1', 'one')));
    store.update((tx) => tx.create('network', network('n2', 'two')));
    const fail = () =>
      store.update((tx) => {
        tx.delete('network', 'n1');
        throw new Error('changed my mind');
      });
    assert.throws(fail, /changed my mind/);
    assert.deepEqual(Object.fromEntries(store.notes()), { n1: 'create', n2: 'create' });
    store.update((tx) => tx.delete('network', 'n1'));
    assert.deepEqual(Object.fromEntries(store.notes()), { n2: 'create' });
    stop();
    store.update((tx) => tx.delete('network', 'n2'));
    assert.deepEqual(Object.fromEntries(store.notes()), { n2: 'create' });
  });

  test(`${journal}: a nested transaction is refused`, () => {
    using store = memory();
    assert.throws(() => store.update(() => store.update(() => {})), /started inside another/);
    store.update((tx) => tx.create('network', network('n1', 'one')));
  });

  test(`${journal}: a reopened store contains all commits, for random histories`, async () => {
    const step = fc.record({
      kind: fc.constantFrom('create', 'update', 'delete', 'fail'),
      id: fc.constantFrom('a', 'b', 'c', 'd'),
      name: fc.constantFrom('x', 'y', 'z'),
    });
    await withDirectory(async (directory) => {
      let run = 0;
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 30 }), async (steps) => {
          const path = join(directory, `${run++}.db`);
          const store = onDisk(path);
          for (const { kind, id, name } of steps) {
            const change = () =>
              store.update((tx) => {
                if (kind === 'delete') return tx.delete('network', id);
                const stored = tx.get('network', id);
                const object = network(id, name);
                if (stored) object.meta = stored.meta;
                if (kind === 'update') tx.update('network', object);
                else tx.create('network', object);
                if (kind === 'fail') throw new RpcError('Unknown', 'changed my mind');
              });
            try {
              change();
            } catch (error) {
              assert.ok(error instanceof RpcError, String(error));
            }
          }
          const before = content(store);
          await store.settled();
          store[Symbol.dispose]();
          using again = onDisk(path);
          assert.equal(content(again), before);
        }),
        { numRuns: 40 },
      );
    });
  });

  test(`${journal}: files copied at any moment, as after a crash, open with exactly the commits made so far`, async () => {
    await withDirectory(async (directory) => {
      const path = join(directory, 'live.db');
      using store = onDisk(path);
      store.annotate(noteVersion(store));
      for (let i = 0; i < 30; i++) {
        store.update((tx) => {
          tx.create('network', network(`n${i}`, `net${i}`));
          tx.create('task', create(TaskSchema, { id: `t${i}`, serviceId: 's' }));
        });
        await store.settled();
        const copy = join(directory, `copy${i}.db`);
        copyStore(path, copy);
        using crashed = onDisk(copy);
        assert.equal(content(crashed), content(store));
      }
    });
  });

  test(`${journal}: a torn write at the end of the log loses at most its own commit, never half of one`, async () => {
    await withDirectory(async (directory) => {
      const path = join(directory, 'live.db');
      using store = onDisk(path);
      store.annotate(noteVersion(store));
      const states = [content(store)];
      for (let i = 0; i < 8; i++) {
        store.update((tx) => {
          tx.create('network', network(`n${i}`, `net${i}`));
          tx.create('task', create(TaskSchema, { id: `t${i}`, serviceId: 's' }));
        });
        await store.settled();
        states.push(content(store));
      }
      const size = statSync(`${path}-wal`).size;
      for (let cut = 1; cut <= 40; cut++) {
        const copy = join(directory, `torn${cut}.db`);
        copyFileSync(path, copy);
        copyFileSync(`${path}-wal`, `${copy}-wal`);
        truncateSync(`${copy}-wal`, size - Math.floor((size * cut) / 40));
        using torn = onDisk(copy);
        assert.ok(states.includes(content(torn)), `cut ${cut}: ${content(torn)}`);
      }
    });
  });
}
