import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { isConverted } from '../store/conversion.ts';
import { hasTables, isSwarmkitTable, openStore } from '../store/index.ts';
import { packedTables } from '../store/packed.ts';
import { allRows, changeRows, fillAsBefore } from '../store/testing-rows.ts';
import { Converter } from './converter.ts';
import { decodeHead, headKey } from './entries.ts';
import type { FakeEtcd } from './testing/fake-etcd.ts';
import { caughtUp, claim, logger, newEtcd, soon, startManager } from './testing/managers.ts';

const changes = fc.array(
  fc.record({ table: fc.constantFrom(...packedTables), at: fc.nat(50), removed: fc.nat(25), added: fc.nat(25) }),
  { maxLength: 6 },
);

const formatIn = (etcd: FakeEtcd): number => decodeHead(etcd.read(headKey)?.value ?? assert.fail()).format;
const hasOnlyOldTables = (etcd: FakeEtcd): boolean =>
  etcd.all().changes.every(({ key }) => !key.startsWith('o/') || isSwarmkitTable(key.split('/')[1] ?? ''));

/** A step for each table, one to begin, and one to end. */
const mostSteps = packedTables.length + 2;

test('the leader changes after each step of a conversion, and every manager keeps every row', async () => {
  const outcomes = new Set<string>();
  for (let safeSteps = 0; safeSteps <= mostSteps; safeSteps++)
    await fc.assert(
      fc.property(changes, changes, fc.boolean(), async (before, after, isSameLeader) => {
        const etcd = newEtcd();
        await using first = startManager('a', etcd);
        await using second = startManager('b', etcd);
        await using away = startManager('c', etcd);
        await claim(first);
        fillAsBefore(first.store, 25);
        await first.store.settled();
        await caughtUp(away, etcd);
        await away.leadership[Symbol.asyncDispose]();
        let rows = first.store.view(allRows);
        for (const change of before) rows = changeRows(first.store, change);
        await first.store.settled();
        await caughtUp(second, etcd);
        assert.deepEqual([formatIn(etcd), hasOnlyOldTables(etcd), second.store.view(allRows)], [1, true, rows]);

        // The later steps take effect on the leader, but never reach etcd.
        const journal = first.leadership.journal ?? assert.fail();
        const unsent: Parameters<typeof journal.append>[0][] = [];
        let steps = 0;
        first.store.useJournal({
          admit: () => {},
          append: (commit) => (steps++ < safeSteps ? journal.append(commit) : unsent.push(commit)),
          settled: () => journal.settled(),
        });
        first.store.convert();
        await first.store.settled();
        first.store.lose(unsent);
        await first.leadership.stepDown();
        await caughtUp(second, etcd);
        for (const { store } of [first, second]) assert.deepEqual(store.view(allRows), rows);
        assert.deepEqual([formatIn(etcd), hasOnlyOldTables(etcd)], safeSteps === 0 ? [1, true] : [2, false]);
        outcomes.add(second.store.view((tx) => `${hasTables(tx)} ${isConverted(tx)}`));

        const next = isSameLeader ? first : second;
        await claim(next);
        next.store.update(() => {});
        for (const change of after) rows = changeRows(next.store, change);
        await next.store.settled();
        await away.leadership.replica.readAll(soon());
        for (const manager of [first, second, away]) {
          await caughtUp(manager, etcd);
          assert.deepEqual([manager.store.view(allRows), manager.store.view(isConverted)], [rows, safeSteps > 0]);
        }
        assert.equal(formatIn(etcd), safeSteps === 0 ? 1 : 2);
      }),
      { numRuns: 3 },
    );
  assert.deepEqual([...outcomes], ['false false', 'true false', 'true true']);
});

test('the tables of a later release reach all managers, and are encrypted again with the rest', async () => {
  const etcd = newEtcd();
  await using later = startManager('a', etcd);
  await using manager = startManager('b', etcd);
  await claim(later);
  fillAsBefore(later.store, 3);
  later.store.convert();
  const mirror = { table: 'mirror', id: 'm', body: Buffer.from('bytes') };
  later.leadership.journal?.append({ version: later.store.version + 1n, events: [], changes: [mirror], notes: [] });
  await later.store.settled();
  await later.leadership.stepDown();
  await claim(manager);
  const sealed = () => ['o/mirror/m', 'o/claim/0'].map((key) => etcd.read(key)?.value ?? assert.fail(key));
  const former = sealed();
  let events = 0;
  later.store.watch((each) => (events += each.length));
  await manager.store.rewrite();
  for (const [index, value] of sealed().entries()) assert.notDeepEqual(value, former[index]);
  await using joined = startManager('c', etcd);
  for (const each of [later, manager, joined]) {
    await caughtUp(each, etcd);
    const kept = each.store.stored().changes.find(({ table }) => table === 'mirror');
    assert.deepEqual(Buffer.from(kept?.body ?? []), mirror.body);
  }
  assert.equal(events, 0);
});

test('the store converts itself only on the leader, and when every other manager has answered that it can follow', async () => {
  using store = openStore({ path: ':memory:', logger });
  fillAsBefore(store, 1);
  const answers: Record<string, object> = { new: { knowsTables: true }, old: {} };
  let others: string[] | undefined;
  using converter = new Converter({
    store,
    logger,
    peers: { ask: (nodeId) => turn().then(() => answers[nodeId] ?? Promise.reject(new Error('down'))) },
    others: () => others,
    exclusively: (action) => action(),
  });
  const converts = async (asked: string[] | undefined, later = asked): Promise<boolean> => {
    others = asked;
    const attempt = converter.attempt();
    others = later;
    await attempt;
    return store.view(hasTables);
  };
  assert.equal(await converts(undefined), false);
  assert.equal(await converts(['new', 'old']), false);
  assert.equal(await converts(['new', 'down']), false);
  assert.equal(await converts(['new'], ['new', 'old']), false, 'one has joined meanwhile');
  assert.equal(await converts(['new']), true);
});
