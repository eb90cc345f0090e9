import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEVER } from './context.ts';
import { TableStore } from './tables.ts';

const owned = (owner: string, lTime: number, deleted = false) => ({
  owner,
  lTime,
  value: Uint8Array.of(lTime),
  deleted,
  reapAt: deleted ? 1_000 : NEVER,
});

const config = { maxBytesPerNetwork: 100_000, maxValueSize: 1_000 };

test('watchers get one event for the deletion by a living owner, even if the entry was hidden or never seen', () => {
  const reachable = new Set(['present']);
  const told: string[] = [];
  const store = new TableStore({
    self: 'self',
    config,
    isReachable: (owner) => reachable.has(owner),
    emit: ({ type, key, reason = '' }) => told.push(`${type} ${key} ${reason}`.trim()),
  });
  store.set('n', 't', 'unseen', owned('present', 1, true));
  store.set('n', 't', 'unseen', owned('present', 2, true));
  store.set('n', 't', 'hidden', owned('lost', 1));
  store.set('n', 't', 'hidden', owned('present', 2, true));
  store.set('n', 't', 'of a lost one', owned('lost', 1));
  store.set('n', 't', 'of a lost one', owned('lost', 2, true));
  assert.deepEqual(told, ['delete unseen deleted', 'delete hidden deleted']);
});

for (const [when, end] of Object.entries({
  'it returns': (store: TableStore, reachable: Set<string>) => {
    reachable.add('lost');
    store.ownerChanged('lost');
  },
  'it is given up': (store: TableStore) => store.removeOwner('lost', 'left'),
  'the tombstone expires': (store: TableStore) => store.reap(1_000),
}))
  test(`watchers hear of a deletion by an unreachable owner when ${when}`, () => {
    const [reachable, told] = [new Set(['lost']), [] as string[]];
    const emit = ({ type, reason = '' }: { type: string; reason?: string }) => told.push(`${type} ${reason}`.trim());
    const store = new TableStore({ self: 'self', config, isReachable: (owner) => reachable.has(owner), emit });
    store.set('n', 't', 'key', owned('lost', 1));
    reachable.clear();
    store.ownerChanged('lost');
    store.set('n', 't', 'key', owned('lost', 2, true));
    assert.deepEqual(told, ['create', 'delete unreachable']);
    end(store, reachable);
    store.reap(1_000);
    assert.deepEqual(told.slice(2), ['delete left']);
  });

test('an owner that fills a network loses its own newest entries, and the others can still write', () => {
  const store = new TableStore({ self: 'self', config, isReachable: () => true, emit: () => undefined });
  const write = (owner: string, key: string, length = 1, deleted = false): boolean => {
    const value = new Uint8Array(length);
    if (!store.makeRoom('n', 't', key, value)) return false;
    store.set('n', 't', key, { ...owned(owner, 1, deleted), value });
    return true;
  };
  for (let index = 0; index < 10; index++)
    for (const owner of ['self', 'honest']) assert.ok(write(owner, `${owner} ${index}`));
  for (let index = 0; index < 10_000; index++) assert.ok(write('greedy', `junk ${index}`));
  for (let index = 0; index < 10_000; index++) assert.ok(write('self', `tombstone ${index}`, 1, true));
  for (let index = 10; index < 20; index++)
    for (const owner of ['self', 'honest']) assert.ok(write(owner, `${owner} ${index}`));
  const rows = [...store.rows('n')];
  const count = (name: string): number => rows.filter(({ key }) => key.startsWith(name)).length;
  assert.deepEqual([count('self'), count('honest')], [20, 20]);
  assert.ok(rows.length < 400, `${rows.length} entries`);
  assert.equal(write('greedy', 'large', 1_001), false);
});
