import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { createLogger, silentLogger } from '../../base/index.ts';
import { NetworkSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { eventually } from '../../base/testing.ts';
import { DataKeys } from '../keys/index.ts';
import { isConverted } from '../store/conversion.ts';
import { content, writeOldStore } from '../store/testing.ts';
import { allRows, changeRows, fillAsBefore } from '../store/testing-rows.ts';
import { openReplication, type Replication, type ReplicationOptions } from './index.ts';
import { Members } from './members.ts';
import { SocketNetwork } from './testing/socket-network.ts';

const logger = process.env.SKEIN_TEST_LOG ? createLogger('debug') : silentLogger();
const sealer = new DataKeys([new Uint8Array(32).fill(7)]);
const soon = () => AbortSignal.timeout(30_000);

/** Managers in this process, each with a real etcd. */
class TestGroup implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-managers-'));
  readonly expelled: string[] = [];
  readonly #open = new Map<string, { replication: Replication; network: SocketNetwork }>();

  async open(nodeId: string, begin?: ReplicationOptions['begin']): Promise<Replication> {
    const network = new SocketNetwork(this.directory, nodeId);
    const opening = openReplication({
      directory: join(this.directory, nodeId),
      nodeId,
      network,
      sealer,
      logger: logger.child({ nodeId }),
      ...(begin && { begin }),
      onExpelled: () => this.expelled.push(nodeId),
    });
    const replication = await opening.catch((error: unknown) => {
      network[Symbol.dispose]();
      throw error;
    });
    this.#open.set(nodeId, { replication, network });
    return replication;
  }

  async close(nodeId: string): Promise<void> {
    const open = this.#open.get(nodeId);
    this.#open.delete(nodeId);
    await open?.replication[Symbol.asyncDispose]();
    open?.network[Symbol.dispose]();
  }

  /** Adds a manager, as `docker swarm join` does. */
  async join(leader: Replication, nodeId: string): Promise<Replication> {
    const invitation = await leader.add(nodeId, soon());
    return await this.open(nodeId, { kind: 'join', invitation });
  }

  /** Damages the data of a closed manager's etcd. */
  damage(nodeId: string): void {
    const wal = join(this.directory, nodeId, 'etcd', 'data', 'member', 'wal');
    for (const name of readdirSync(wal)) writeFileSync(join(wal, name), 'this is not a log');
  }

  async leader(): Promise<Replication> {
    return await eventually('a leader', () =>
      [...this.#open.values()].map(({ replication }) => replication).find(({ state }) => state === 'leading'),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#open.keys()].map((nodeId) => this.close(nodeId)));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

const add = (replication: Replication, id: string) =>
  replication.store.update((tx) =>
    tx.create('network', create(NetworkSchema, { id, spec: { annotations: { name: id } } })),
  );

const names = (replication: Replication) =>
  replication.store
    .view((tx) => tx.list('network'))
    .map(({ id }) => id)
    .sort()
    .join(' ');

test('one manager becomes three and one again, and nothing is lost', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  const led: string[] = [];
  await a.whileLeading(async () => {
    led.push('start');
    return { [Symbol.asyncDispose]: async () => void led.push('end') };
  });
  add(a, 'n1');
  const b = await group.join(a, 'b');
  assert.equal(a.state, 'leading');
  assert.equal(names(b), 'n1');
  add(a, 'n2');
  await a.store.settled();
  const c = await group.join(a, 'c');
  for (const each of [b, c]) {
    await each.current(soon());
    assert.equal(names(each), 'n1 n2');
    assert.throws(() => add(each, 'x'), { name: 'NotLeader' });
  }
  await eventually('everybody knows all managers', () =>
    [a, b, c].every(
      (each) => each.leaderId === 'a' && each.members().filter(({ reachable }) => reachable).length === 3,
    ),
  );
  await a.remove('c', soon());
  await eventually('c knows that it was removed', () => group.expelled.includes('c'));
  add(a, 'n3');
  await a.store.settled();
  await a.remove('b', soon());
  assert.equal(a.state, 'alone');
  add(a, 'n4');
  await a.store.settled();
  assert.deepEqual(led, ['start'], 'what the leader runs was not disturbed');
  await group.close('a');
  const again = await group.open('a');
  assert.equal(names(again), 'n1 n2 n3 n4');
  assert.equal(again.state, 'alone');
});

test('a manager stops joining as soon as it is removed or has to stop', { timeout: 40_000 }, async (t) => {
  await using group = new TestGroup();
  const a = await group.open('a');
  t.mock.method(Members.prototype, 'welcome', () => Promise.reject(new Error('not yet')));
  const reachesB = () => a.members().some(({ nodeId, reachable }) => nodeId === 'b' && reachable);

  const removed = assert.rejects(group.join(a, 'b'), /was removed from the swarm/);
  await eventually('b is joining', reachesB);
  await a.remove('b', soon());
  await removed;

  const stop = new AbortController();
  const invitation = await a.add('b', soon());
  const stopped = assert.rejects(
    group.open('b', { kind: 'join', invitation, signal: stop.signal }),
    /the daemon is stopping/,
  );
  await eventually('b is joining again', reachesB);
  stop.abort(new Error('the daemon is stopping'));
  await stopped;
});

test('a joining manager notices its removal although its etcd was not told', { timeout: 60_000 }, async (t) => {
  await using group = new TestGroup();
  const a = await group.open('a');
  const welcome = t.mock.method(Members.prototype, 'welcome', () => Promise.reject(new Error('not yet')));
  const connects = t.mock.method(SocketNetwork.prototype, 'connect');
  const removed = assert.rejects(group.join(a, 'b'), /was removed from the swarm/);
  await eventually('b has the store', () => welcome.mock.callCount() > 0);

  const open = await Promise.allSettled(connects.mock.calls.map(({ result }) => result));
  connects.mock.mockImplementation(() => Promise.reject(new Error('cut off')));
  for (const each of open) if (each.status === 'fulfilled') each.value?.destroy();
  await a.remove('b', soon());
  connects.mock.restore();
  await removed;
});

test('a store of Skein 0.1 gains two managers, loses them again, and is unchanged', async () => {
  await using group = new TestGroup();
  mkdirSync(join(group.directory, 'a'));
  writeOldStore(join(group.directory, 'a', 'store.db'), 2, 300);
  const a = await group.open('a');
  const before = content(a.store);
  const b = await group.join(a, 'b');
  const c = await group.join(a, 'c');
  for (const each of [b, c]) assert.equal(content(each.store), before);
  await a.remove('b', soon());
  await a.remove('c', soon());
  assert.equal(content(a.store), before);
  await group.close('a');
  assert.equal(content((await group.open('a')).store), before);
});

test('three managers survive the loss of their leader, a restart of all, and damaged data', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  add(a, 'n1');
  const b = await group.join(a, 'b');
  await group.join(a, 'c');

  await group.close('a');
  const second = await group.leader();
  await second.current(soon());
  add(second, 'n2');
  await second.store.settled();
  await eventually('a is unreachable', () => second.members().some((each) => each.nodeId === 'a' && !each.reachable));
  const other = second === b ? 'c' : 'b';
  await assert.rejects(second.remove(other, soon()), /would result in a loss of quorum/);
  await assert.rejects(
    second.transfer().then(() => second.remove(other, soon())),
    { name: 'NotLeader' },
  );

  await Promise.all([group.close('b'), group.close('c')]);
  group.damage('a');
  const [damaged] = await Promise.all([group.open('a'), group.open('b'), group.open('c')]);
  const third = await group.leader();
  await third.current(soon());
  assert.equal(names(third), 'n1 n2');
  await eventually('a has copied everything', () => damaged.state === 'following' && names(damaged) === 'n1 n2');
  await eventually('a is reachable', () => third.members().every(({ reachable }) => reachable));
});

test('a manager that was away finds a leader that joined meanwhile', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  await group.join(a, 'b');
  await group.join(a, 'c');
  await group.close('c');
  const d = await group.join(a, 'd');
  await a.remove('b', soon());
  add(a, 'n1');
  await a.store.settled();
  await eventually('c is unreachable', () => a.members().some((each) => each.nodeId === 'c' && !each.reachable));
  await a.transfer();
  await eventually('d leads', () => d.state === 'leading');
  const c = await group.open('c');
  await eventually('c follows d', () => c.leaderId === 'd' && names(c) === 'n1');
  await eventually('everybody reaches c', () => d.members().every(({ reachable }) => reachable));
});

test('a survivor continues alone, and the other manager, whose data is damaged, notices that it was left behind', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  const b = await group.join(a, 'b');
  add(a, 'n1');
  await a.store.settled();
  await b.current(soon());
  await group.close('b');
  await assert.rejects(a.current(soon(), { isOptional: true }), /The swarm does not have a leader/);
  await assert.rejects(a.add('c', soon()), { name: 'NotLeader' });
  assert.throws(() => add(a, 'x'), { name: 'NotLeader' });
  await group.close('a');

  const alone = await group.open('b', { kind: 'force-new' });
  assert.deepEqual([alone.state, names(alone)], ['alone', 'n1']);
  add(alone, 'n2');
  group.damage('a');
  await group.open('a');
  await eventually('a was left behind', () => group.expelled.includes('a'));
  await group.close('a');
  const again = await group.join(alone, 'a');
  assert.equal(names(again), 'n1 n2');
});

test('a survivor keeps the data of etcd if it cannot read it', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  const b = await group.join(a, 'b');
  add(a, 'n1');
  await a.store.settled();
  await b.current(soon());
  await group.close('b');
  const path = process.env.PATH;
  process.env.PATH = '/nonexistent';
  try {
    assert.equal(names(await group.open('b', { kind: 'force-new' })), 'n1');
  } finally {
    process.env.PATH = path;
  }
  assert.ok(existsSync(join(group.directory, 'b/etcd.damaged/data/member')));
});

test('a manager without a copy of the state cannot continue alone', async () => {
  await using group = new TestGroup();
  await assert.rejects(group.open('a', { kind: 'force-new' }), /has no copy of the swarm's state/);
});

test('without etcd, a second manager is refused with the remedy, and the first one goes on', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  const path = process.env.PATH;
  process.env.PATH = '/nonexistent';
  try {
    await assert.rejects(
      a.add('b', soon()),
      /need etcd, which this host does not have: install the package etcd-server/,
    );
  } finally {
    process.env.PATH = path;
  }
  add(a, 'n1');
  assert.equal(a.state, 'alone');
});

test('etcd takes the conversion of a store with all the claims that it may have', async () => {
  await using group = new TestGroup();
  const a = await group.open('a');
  fillAsBefore(a.store, 300);
  const rows = changeRows(a.store, { table: 'claim', at: 1, removed: 0, added: 5_700 });
  const b = await group.join(a, 'b');
  await a.whileLeading(async () => new AsyncDisposableStack());
  await eventually('the follower has the tables', () => b.store.view(isConverted), 60_000);
  assert.deepEqual(b.store.view(allRows), rows);
  await assert.rejects(a.add('old', soon(), false), /runs Skein 0\.5\.0, which cannot open this swarm's store/);
});
