import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { openStore } from '../../store/index.ts';
import { NodeStatuses } from './node-status.ts';

test('the grace of a new leader lasts while other nodes still return', async (t) => {
  const clock = new TestClock(Date.now());
  const logger = silentLogger();
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  const ids = ['first', 'second', 'late', 'gone'];
  store.update((transaction) => {
    for (const id of ids)
      transaction.create('node', create(NodeSchema, { id, status: { state: NodeStatus_State.READY } }));
  });
  const statuses = new NodeStatuses(store, clock, logger);
  t.after(() => statuses.close());
  statuses.start(5_000);
  const down = () =>
    ids.filter((id) => store.view((tx) => tx.get('node', id))?.status?.state === NodeStatus_State.DOWN);
  for (const id of ['first', 'second', 'late']) {
    await clock.advanceAsync(14_000);
    assert.deepEqual(down(), []);
    statuses.ready(id, '192.0.2.1', undefined);
  }
  await clock.advanceAsync(14_000);
  assert.deepEqual([down(), statuses.expected().length], [[], 1]);
  // A node that only renews its session prolongs nothing.
  statuses.ready('first', '192.0.2.1', undefined);
  await clock.advanceAsync(1_500);
  assert.deepEqual(down(), ['gone']);
});

test('a new leader does not forget that a host which was gone answers again', async (t) => {
  const [clock, logger] = [new TestClock(Date.now()), silentLogger()];
  using store = openStore({ path: ':memory:', logger });
  const status = { state: NodeStatus_State.DOWN, message: 'host does not answer', hostAnswers: true };
  store.update((tx) => tx.create('node', create(NodeSchema, { id: 'back', status })));
  const statuses = new NodeStatuses(store, clock, logger);
  t.after(() => statuses.close());
  statuses.start(5_000);
  const stored = () => store.view((tx) => tx.get('node', 'back'))?.status;
  assert.equal(stored()?.hostAnswers, true);
  await clock.advanceAsync(15_000);
  assert.deepEqual([stored()?.message, stored()?.hostAnswers], ['heartbeat failure', true]);
});

test('the new leader of a large swarm writes nothing for workers that return, and gives the others up as late as ever', async (t) => {
  const clock = new TestClock(Date.now());
  const logger = silentLogger();
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  const status = { state: NodeStatus_State.READY, addr: '192.0.2.1' };
  const returning = Array.from({ length: 100 }, (_, index) => `worker${index}`);
  store.update((transaction) => {
    for (const id of [...returning, 'gone']) transaction.create('node', create(NodeSchema, { id, status }));
    transaction.create('node', create(NodeSchema, { id: 'former', status, managerStatus: { addr: '192.0.2.2:2377' } }));
  });
  const written: string[] = [];
  store.watch((events) => written.push(...events.map(({ object }) => object.id)));
  const statuses = new NodeStatuses(store, clock, logger);
  t.after(() => statuses.close());
  const states = () => ['former', 'gone'].map((id) => store.view((tx) => tx.get('node', id))?.status?.state);
  statuses.start(5_000);
  for (const id of returning) {
    await clock.advanceAsync(80);
    statuses.ready(id, status.addr, undefined);
  }
  assert.deepEqual(written, ['former']);
  await clock.advanceAsync(5_100);
  assert.deepEqual(states(), [NodeStatus_State.UNKNOWN, NodeStatus_State.UNKNOWN]);
  await clock.advanceAsync(16_800);
  assert.deepEqual(states(), [NodeStatus_State.UNKNOWN, NodeStatus_State.UNKNOWN]);
  await clock.advanceAsync(200);
  assert.deepEqual(states(), [NodeStatus_State.DOWN, NodeStatus_State.DOWN]);
  assert.deepEqual(new Set(written), new Set(['former', 'gone']));
});

test('an overloaded leader gives an expected node up when none has returned for 45 s', async (t) => {
  const clock = new TestClock(Date.now());
  const logger = silentLogger();
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  store.update((transaction) => {
    for (const id of ['first', 'gone'])
      transaction.create('node', create(NodeSchema, { id, status: { state: NodeStatus_State.READY } }));
  });
  const statuses = new NodeStatuses(store, clock, logger, false, () => true);
  t.after(() => statuses.close());
  const state = () => store.view((tx) => tx.get('node', 'gone'))?.status?.state;
  statuses.start(5_000);
  // Even the first node may take longer than the usual 30 s.
  await clock.advanceAsync(40_000);
  statuses.ready('first', '192.0.2.1', undefined);
  await clock.advanceAsync(44_000);
  assert.equal(state(), NodeStatus_State.UNKNOWN);
  await clock.advanceAsync(1_000);
  assert.equal(state(), NodeStatus_State.DOWN);
});
