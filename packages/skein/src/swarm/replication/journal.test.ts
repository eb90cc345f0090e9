import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { SkeinError } from '../../base/index.ts';
import { NetworkSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type Commit, openStore, type ReplicaStore } from '../store/index.ts';
import { decodeHead } from './entries.ts';
import { LeaderJournal } from './leader-journal.ts';
import { contentOf } from './replica.ts';
import type { Fault } from './testing/fake-etcd.ts';
import {
  caughtUp,
  claim,
  clock,
  logger,
  newEtcd,
  sealer,
  soon,
  startManager,
  type TestManager,
} from './testing/managers.ts';

/** Adds a line to an object: its history, as the store has it. */
function note(store: ReplicaStore, id: string, line: string): void {
  store.update((tx) => {
    const stored = tx.get('network', id);
    const network = stored ? clone(NetworkSchema, stored) : create(NetworkSchema, { id, spec: { annotations: {} } });
    const annotations = network.spec?.annotations ?? assert.fail();
    annotations.name = id;
    annotations.labels.lines = `${annotations.labels.lines ?? ''}${line} `;
    if (stored) tx.update('network', network);
    else tx.create('network', network);
  });
}

const lines = (store: ReplicaStore, id: string): string[] =>
  (store.view((tx) => tx.get('network', id))?.spec?.annotations?.labels.lines ?? '').split(' ').filter(Boolean);

test('commits of one turn are written together, and followers repeat them', async () => {
  const etcd = newEtcd();
  await using leader = startManager('a', etcd);
  await using follower = startManager('b', etcd);
  await claim(leader);
  const before = etcd.revision;
  for (let i = 0; i < 20; i++) note(leader.store, `n${i % 7}`, String(i));
  leader.store.update((tx) => tx.delete('network', 'n3'));
  await leader.store.settled();
  assert.equal(etcd.revision - before, 1n);
  await caughtUp(follower, etcd);
  assert.deepEqual(lines(follower.store, 'n1'), ['1', '8', '15']);
  assert.equal(follower.store.version, leader.store.version);
  assert.deepEqual(follower.store.stored(), leader.store.stored());
  assert.throws(() => note(follower.store, 'n1', 'x'), { name: 'NotLeader' });
});

test('nothing settles without etcd, and too much waiting is refused', async () => {
  const etcd = newEtcd();
  let fault: Fault = 'none';
  await using leader = startManager('a', etcd, () => fault);
  await claim(leader);
  fault = 'lost request';
  const seen: string[] = [];
  leader.store.watchSettled((events) => seen.push(...events.map(({ object }) => object.id)));
  const big = create(NetworkSchema, { id: 'big', spec: { annotations: { name: 'x'.repeat(6 * 1024 * 1024) } } });
  for (const id of ['a', 'b', 'c']) {
    const annotations = { name: `${id}${big.spec?.annotations?.name}` };
    leader.store.update((tx) => tx.create('network', create(NetworkSchema, { id, spec: { annotations } })));
  }
  assert.throws(() => note(leader.store, 'd', '1'), /too many changes wait/);
  let settled = false;
  const waiting = leader.store.settled().then(() => (settled = true));
  for (let i = 0; i < 50; i++) await turn();
  assert.deepEqual([settled, seen], [false, []]);
  fault = 'none';
  await waiting;
  assert.deepEqual(seen, ['a', 'b', 'c']);
});

test('a deposed leader takes back what was not safe, tells its listeners, and follows the new one', async () => {
  const etcd = newEtcd();
  let fault: Fault = 'none';
  await using old = startManager('a', etcd, () => fault);
  await using next = startManager('b', etcd);
  await claim(old);
  note(old.store, 'n', 'safe');
  await old.store.settled();
  fault = 'lost request';
  const before = old.store.losses;
  const told: string[] = [];
  old.store.watch((events) => told.push(...events.map(({ action, object }) => `${action} ${object.id}`)));
  note(old.store, 'n', 'lost');
  note(old.store, 'other', 'lost');
  const settled = old.store.settled();
  settled.catch(() => undefined);
  await claim(next);
  fault = 'none';
  await assert.rejects(settled, /node lost leader status/);
  assert.throws(() => note(old.store, 'n', 'x'), { name: 'NotLeader' });
  await old.leadership.stepDown();
  assert.deepEqual(told, ['update n', 'create other', 'delete other', 'update n']);
  assert.deepEqual([lines(old.store, 'n'), lines(old.store, 'other')], [['safe'], []]);
  await assert.rejects(old.store.settled(before), /node lost leader status/);
  await old.store.settled();
  note(next.store, 'n', 'new');
  await next.store.settled();
  await caughtUp(old, etcd);
  assert.deepEqual(lines(old.store, 'n'), ['safe', 'new']);
});

test('a commit is either settled or lost, at whatever moment the journal ends', async () => {
  const outcomes = new Set<string>();
  for (let steps = 0; steps < 20; steps++) {
    const etcd = newEtcd();
    using store = openStore({ path: ':memory:', logger });
    const keyValues = etcd.connect();
    let lost: readonly Commit[] = [];
    const write: typeof keyValues.write = async (...call) => {
      const revision = await keyValues.write(...call);
      void (async () => {
        for (let i = 0; i < steps; i++) await undefined;
        lost = journal.end();
      })();
      return revision;
    };
    const digest = contentOf(store);
    const journal = new LeaderJournal({ store, keyValues: { ...keyValues, write }, sealer, digest, clock, logger });
    const entry = (await keyValues.readHead(soon())) ?? assert.fail();
    journal.start({ head: decodeHead(entry.value), revision: entry.revision });
    store.useJournal(journal);
    note(store, 'n', '1');
    await store.settled().catch(() => {});
    await turn();
    outcomes.add(`${store.stored().changes.length} settled, ${lost.length} lost`);
  }
  assert.deepEqual([...outcomes], ['0 settled, 1 lost', '1 settled, 0 lost']);
});

test('a manager that has to stop while it takes over does not lead', async (t) => {
  const etcd = newEtcd();
  await using manager = startManager('a', etcd);
  const stop = new AbortController();
  const { mock } = t.mock.method(manager.leadership.replica, 'reach', async () => stop.abort());
  await assert.rejects(manager.leadership.claim([], stop.signal), { name: 'AbortError' });
  assert.equal(manager.leadership.journal, undefined);
  mock.restore();
  await claim(manager);
});

test('a follower whose disk is full says so, and catches up when it has space', async (t) => {
  const etcd = newEtcd();
  await using leader = startManager('a', etcd);
  await using follower = startManager('b', etcd);
  await claim(leader);
  const { mock } = t.mock.method(follower.store, 'apply', () => {
    throw new Error('database or disk is full');
  });
  note(leader.store, 'n', '1');
  await leader.store.settled();
  await assert.rejects(follower.leadership.current(soon()), /disk is full/);
  mock.restore();
  await follower.leadership.current(soon());
  assert.deepEqual(lines(follower.store, 'n'), ['1']);
});

test('a replica that missed a revision reads everything again', async () => {
  const etcd = newEtcd();
  await using leader = startManager('a', etcd);
  await claim(leader);
  note(leader.store, 'n1', '1');
  await leader.store.settled();
  await using follower = startManager('b', etcd);
  await caughtUp(follower, etcd);
  // etcd before 3.4.24 sometimes loses events of a watch.
  const real = etcd.history.length;
  note(leader.store, 'n2', '2');
  await leader.store.settled();
  etcd.history[real] = { revision: BigInt(real + 1), changes: [] };
  note(leader.store, 'n3', '3');
  await leader.store.settled();
  await caughtUp(follower, etcd);
  assert.deepEqual(follower.store.stored().changes.length, 3);
  assert.equal(
    contentOf(follower.store).after({ changes: [], notes: [] }).digest,
    leader.leadership.journal?.head?.digest,
  );
});

test('no acknowledged change is ever lost, whatever responses etcd loses and whoever leads', async () => {
  const steps = fc.array(
    fc.record({
      manager: fc.nat(2),
      action: fc.constantFrom('write', 'write', 'write', 'write', 'pause', 'pause', 'claim', 'claim', 'stepDown'),
      id: fc.constantFrom('x', 'y'),
    }),
    { minLength: 10, maxLength: 60 },
  );
  const faults = fc.iterator(
    fc.oneof(
      { arbitrary: fc.constant<Fault>('none'), weight: 6 },
      fc.constantFrom<Fault>('lost request', 'lost response', 'slow'),
    ),
    { minLength: Infinity },
  );
  let safe = 0;
  await fc.assert(
    fc.property(steps, faults, async (plan, random) => {
      const etcd = newEtcd();
      let faulty = true;
      const fault = () => (faulty ? (random.next().value as Fault) : 'none');
      await using managers = new AsyncDisposableStack();
      const all = ['a', 'b', 'c'].map((id) => managers.use(startManager(id, etcd, fault)));
      const acknowledged: { id: string; line: string }[] = [];
      const answers: Promise<unknown>[] = [];
      let count = 0;
      const write = ({ store }: TestManager, id: string) => {
        const line = String(count++);
        try {
          note(store, id, line);
          const since = store.losses;
          answers.push(
            store.settled(since).then(
              () => acknowledged.push({ id, line }),
              () => {},
            ),
          );
        } catch (error) {
          assert.ok(error instanceof SkeinError && error.code === 'Unavailable', String(error));
        }
      };
      for (const { manager, action, id } of plan) {
        const { leadership } = all[manager] ?? assert.fail();
        // A deposed leader that has not noticed it writes too.
        if (action === 'write') for (const each of all.filter((one) => one.leadership.journal)) write(each, id);
        else if (action === 'pause') for (let i = 0; i < 9; i++) await turn();
        else if (action === 'stepDown') await leadership.stepDown();
        else if (!leadership.journal)
          await leadership.claim([], AbortSignal.timeout(200)).catch((error: unknown) => assert.ok(error));
      }
      for (let i = 0; i < 30; i++) await turn();
      faulty = false;
      for (const { leadership } of all) await leadership.stepDown();
      await Promise.all(answers);
      for (const manager of all) await caughtUp(manager, etcd);
      const [first, ...others] = all.map(({ store }) => store);
      for (const id of ['x', 'y']) {
        const found = lines(first ?? assert.fail(), id);
        const expected = acknowledged.filter((each) => each.id === id).map(({ line }) => line);
        assert.deepEqual(
          found.filter((line) => expected.includes(line)),
          expected,
          'an acknowledged change is missing',
        );
      }
      for (const other of others) assert.deepEqual(other.stored(), first?.stored());
      safe += acknowledged.length;
    }),
    { numRuns: 80 },
  );
  assert.ok(safe > 200, `only ${safe} changes were acknowledged`);
});

test('everything can be encrypted again, and followers notice no change', async () => {
  const etcd = newEtcd();
  await using leader = startManager('a', etcd);
  await using follower = startManager('b', etcd);
  await claim(leader);
  for (let i = 0; i < 1_200; i++) note(leader.store, `n${i}`, 'x');
  await leader.store.settled();
  await caughtUp(follower, etcd);
  const former = etcd.read('o/network/n7')?.value;
  let events = 0;
  follower.store.watchSettled((changes) => (events += changes.length));
  const rewriting = leader.store.rewrite();
  note(leader.store, 'n7', 'y');
  leader.store.update((tx) => tx.delete('network', 'n8'));
  await rewriting;
  await leader.store.settled();
  await caughtUp(follower, etcd);
  assert.notDeepEqual(etcd.read('o/network/n7')?.value, former);
  assert.equal(events, 2);
  assert.deepEqual(lines(follower.store, 'n7'), ['x', 'y']);
  assert.deepEqual(lines(follower.store, 'n8'), []);
});
