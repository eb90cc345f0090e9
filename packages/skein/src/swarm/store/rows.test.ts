import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { create, toBinary } from '@bufbuild/protobuf';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { silentLogger } from '../../base/index.ts';
import { NodeSchema, SecretSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { DataKeys } from '../keys/index.ts';
import { isConverted } from './conversion.ts';
import { openStore, type ReplicaStore, type StoreEvent } from './index.ts';
import { rowFormats } from './rows.ts';
import { withDirectory } from './testing.ts';
import { allRows, changeRows, fillAsBefore, sampleRows } from './testing-rows.ts';

const logger = silentLogger();
const [firstKey, secondKey] = [new Uint8Array(32), new Uint8Array(32).fill(1)];
const onDisk = (path: string, keys = [firstKey]) => openStore({ path, logger, sealer: new DataKeys(keys) });
const inMemory = () => openStore({ path: ':memory:', logger });

function layoutOf(path: string): unknown {
  using file = new DatabaseSync(path, { readOnly: true });
  return file.prepare('PRAGMA user_version').get()?.user_version;
}

function eventsOf(store: ReplicaStore, change: () => void): StoreEvent[] {
  const events: StoreEvent[] = [];
  const stop = store.watch((each) => events.push(...each));
  change();
  stop();
  return events;
}

test('the rows are read from the fields and secrets of 0.5.0, and an unreadable page stays', () => {
  using store = inMemory();
  const cluster = new BinaryWriter().tag(1, WireType.LengthDelimited).string('c');
  const field = (no: number, data: Uint8Array | string) =>
    cluster.tag(no, WireType.LengthDelimited).bytes(Buffer.from(data));
  field(1002, rowFormats.claim.encode(sampleRows.claim(1)));
  field(1003, rowFormats.move.encode(sampleRows.move(1)));
  field(1006, rowFormats.grant.encode(sampleRows.grant(1)));
  field(1007, 'bob');
  field(1010, 'n1');
  field(1013, rowFormats.rebalancing.encode(sampleRows.rebalancing(1)));
  field(1014, 'n2');
  field(1021, rowFormats.dataPathChange.encode(sampleRows.dataPathChange(1)));
  const secrets = {
    'skein-https/names/site-1.test': Buffer.from('\n\x03key'),
    'skein-https/account': 'key-1',
    'skein-timeline/10': JSON.stringify([sampleRows.event(2)]),
    'skein-timeline/9': JSON.stringify([sampleRows.event(1)]),
    'skein-timeline/11': '{',
    'skein-alarms/webhook': '{"address":"https://hook.test/1"}',
    'skein-alarms/state': '{"letters":[1]}',
  };
  const changes = Object.entries(secrets).map(([name, data]) => {
    const spec = { annotations: { name }, data: Buffer.from(data) };
    const secret = create(SecretSchema, { id: name, meta: { version: {} }, spec, internal: true });
    return { table: 'secret', id: name, body: toBinary(SecretSchema, secret) };
  });
  cluster.tag(2, WireType.LengthDelimited).bytes(Uint8Array.of(10, 0));
  const drain = rowFormats.drain.encode({ ...sampleRows.drain(1), nodeId: '' });
  const node = new BinaryWriter().raw(toBinary(NodeSchema, create(NodeSchema, { id: 'n1', meta: { version: {} } })));
  changes.push({ table: 'node', id: 'n1', body: node.tag(1002, WireType.LengthDelimited).bytes(drain).finish() });
  store.apply({
    version: 1n,
    revision: 0n,
    changes: [{ table: 'cluster', id: 'c', body: cluster.finish() }, ...changes],
    notes: [],
  });
  const rows = store.view(allRows);
  for (const table of [
    'claim',
    'move',
    'drain',
    'grant',
    'rebalancing',
    'dataPathChange',
    'certificate',
    'acmeAccount',
    'webhook',
    'alarms',
  ] as const)
    assert.deepEqual(rows.get(table), [sampleRows[table](1)]);
  assert.deepEqual(rows.get('event'), [1, 2].map(sampleRows.event));
  assert.partialDeepStrictEqual(rows.get('revocations'), [{ names: ['bob'] }]);
  assert.partialDeepStrictEqual(rows.get('restore'), [{ awaitedNode: 'n1', unheard: ['n2'] }]);
  const expected = changeRows(store, { table: 'event', at: 2, removed: 0, added: 50 });
  store.convert();
  assert.deepEqual(store.view(allRows), expected);
  assert.deepEqual(
    store.view((tx) => [tx.list('secret').map(({ id }) => id), tx.get('cluster', 'c')?.$unknown ?? []]),
    [['skein-timeline/11'], []],
  );
});

test('a conversion survives a crash after each of its steps, and 0.5.0 refuses the file from the first one on', async () => {
  await withDirectory((directory) => {
    for (let steps = 0, isDone = false; !isDone; steps++) {
      const path = join(directory, `${steps}.db`);
      const crashed = join(directory, `${steps}-crashed.db`);
      using store = onDisk(path);
      fillAsBefore(store, 210);
      const [rows, version] = [store.view(allRows), store.version];
      const crash = () => store.version === version + BigInt(steps) && store.copyTo(crashed);
      crash();
      store.watch(crash);
      store.convert();
      isDone = store.version === version + BigInt(steps);
      assert.equal(layoutOf(crashed), steps === 0 ? 4 : 5);
      using again = onDisk(crashed);
      assert.deepEqual(again.view(allRows), rows);
      const expected = changeRows(again, { table: 'event', at: 1, removed: 1, added: 2 });
      assert.deepEqual([again.view(allRows), again.view(isConverted)], [expected, steps > 0]);
    }
  });
});

test('a change writes only its own rows, and 6,000 claims can all change at once', () => {
  using store = inMemory();
  fillAsBefore(store, 1);
  changeRows(store, { table: 'claim', at: 1, removed: 0, added: 5_999 });
  store.convert();
  const written = (at: number, removed: number, added: number) =>
    eventsOf(store, () => changeRows(store, { table: 'claim', at, removed, added })).map(({ table }) => table);
  assert.deepEqual([written(100, 1, 1), written(200, 1, 0), written(5_999, 0, 1)], [['claim'], ['claim'], ['claim']]);
  store.update((tx) => {
    tx.setRows('claim', [
      ...tx.rows('claim').slice(-1),
      ...Array.from({ length: 5_999 }, (_, n) => sampleRows.claim(n)),
    ]);
    assert.equal(tx.isFull, false, 'the tasks that have to change with the claims would be left out');
  });
  assert.deepEqual(
    store.view((tx) => tx.rows('claim').at(-1)),
    sampleRows.claim(5_998),
  );
});

test('while the rows are packed, a new event changes one page, and listeners hear of the rows', () => {
  using store = inMemory();
  fillAsBefore(store, 90);
  const tablesOf = (table: 'event' | 'claim', at: number, removed: number, added: number) =>
    eventsOf(store, () => changeRows(store, { table, at, removed, added })).map(
      (each) => `${each.action} ${each.table}`,
    );
  assert.deepEqual(tablesOf('event', 1, 1, 0), ['update secret', 'delete event']);
  assert.deepEqual(tablesOf('event', 89, 0, 1), ['update secret', 'create event']);
  assert.deepEqual(tablesOf('claim', 5, 1, 1), ['update cluster', 'delete claim', 'create claim']);
});

test('a transaction that throws leaves the rows as they were', () => {
  using store = inMemory();
  fillAsBefore(store, 3);
  const rows = store.view(allRows);
  for (const prepare of [() => {}, () => store.convert()]) {
    prepare();
    assert.throws(
      () =>
        store.update((tx) => {
          tx.setRows('claim', [sampleRows.claim(7)]);
          assert.deepEqual(tx.rows('claim'), [sampleRows.claim(7)]);
          throw new RangeError('no');
        }),
      RangeError,
    );
    assert.deepEqual(store.view(allRows), rows);
  }
});

test('rows and the tables of a later release stay encrypted, through a new key and a backup', async () => {
  await withDirectory((directory) => {
    const [path, backup] = [join(directory, 'store.db'), join(directory, 'backup.db')];
    const later = { table: 'mirror', id: 'm', body: Buffer.from('volume-of-a-later-release') };
    {
      using store = onDisk(path);
      fillAsBefore(store, 3);
      store.convert();
      store.apply({ version: store.version + 1n, revision: 0n, changes: [later], notes: [] });
    }
    using store = onDisk(path, [secondKey, firstKey]);
    store.reseal();
    store.copyTo(backup);
    assert.doesNotMatch(readFileSync(backup, 'latin1'), /volume-|user-|site-|event-|hook\.test/);
    assert.equal(layoutOf(backup), 5);
    using restored = onDisk(backup, [secondKey]);
    assert.deepEqual(restored.view(allRows), store.view(allRows));
    const kept = restored.stored().changes.find(({ table }) => table === later.table);
    assert.deepEqual(Buffer.from(kept?.body ?? []), later.body);
  });
});
