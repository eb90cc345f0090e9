import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { newObjectId, silentLogger } from '../../../base/index.ts';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeDescriptionSchema, NodeStatus_State, NodeStatusSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { nodeControl } from '../control/nodes.ts';
import { TestCluster } from '../testing/cluster.ts';

const hour = 3_600_000;

/** The keys' Lamport times by subsystem. */
function times(cluster: TestCluster): Record<string, bigint[]> {
  const keys = cluster.store.view((tx) => tx.list('cluster')[0]?.networkBootstrapKeys) ?? [];
  for (const key of keys) assert.equal(key.key.length, 16);
  assert.equal(new Set(keys.map(({ key }) => Buffer.from(key).toString('hex'))).size, 6, 'all keys differ');
  const groups = Map.groupBy(keys, ({ subsystem }) => subsystem);
  return Object.fromEntries(
    [...groups].map(([subsystem, group]) => [subsystem, group.map(({ lamportTime }) => lamportTime)]),
  );
}

test('a new cluster has three gossip keys and three IPsec keys with consecutive numbers', async () => {
  await using cluster = new TestCluster();
  const { 'networking:gossip': gossip = [], 'networking:ipsec': ipsec = [] } = times(cluster);
  const first = gossip[0] ?? assert.fail();
  assert.deepEqual(
    [...gossip, ...ipsec],
    [0n, 1n, 2n, 3n, 4n, 5n].map((offset) => first + offset),
  );
});

test('every twelve hours, a new key replaces the oldest one of each subsystem', async () => {
  await using cluster = new TestCluster();
  const before = times(cluster);
  cluster.clock.advance(11 * hour);
  assert.deepEqual(times(cluster), before);
  cluster.clock.advance(2 * hour);
  const after = times(cluster);
  const last = Math.max(...Object.values(before).flat().map(Number));
  for (const [subsystem, [, second, third]] of Object.entries(before)) {
    const [a, b, added] = after[subsystem] ?? [];
    assert.deepEqual([a, b], [second, third]);
    assert.ok(Number(added) > last);
  }
  cluster.clock.advance(12 * hour);
  assert.deepEqual(after['networking:gossip']?.slice(1), times(cluster)['networking:gossip']?.slice(0, 2));
});

test('two minutes after a node was removed, it knows none of the keys', async () => {
  await using cluster = new TestCluster();
  cluster.clock.advance(hour);
  const known = Object.values(times(cluster)).flat();
  const stillKnown = () =>
    Object.values(times(cluster))
      .flat()
      .filter((time) => known.includes(time)).length;
  const id = newObjectId();
  cluster.store.update((tx) => tx.create('node', create(NodeSchema, { id })));
  nodeControl({ store: cluster.store, logger: silentLogger() }).removeNode(id, false);
  // One key at a time, so that every node can follow.
  for (const expected of [4, 2, 0, 0]) {
    cluster.clock.advance(expected === 4 ? 0 : 60_000);
    assert.equal(stillKnown(), expected);
  }
  const last = times(cluster);
  cluster.clock.advance(11 * hour);
  assert.deepEqual(times(cluster), last);
});

test('while a dockerd is away, keys rotate only at their usual times, because it would miss some', async () => {
  await using cluster = new TestCluster();
  const [gone, away] = [newObjectId(), newObjectId()];
  const description = create(NodeDescriptionSchema);
  for (const id of [gone, away])
    cluster.store.update((tx) => tx.create('node', create(NodeSchema, { id, description })));
  nodeControl({ store: cluster.store, logger: silentLogger() }).removeNode(gone, false);
  const before = times(cluster);
  cluster.clock.advance(hour);
  assert.deepEqual(times(cluster), before);
  cluster.store.update((tx) => {
    const status = create(NodeStatusSchema, { state: NodeStatus_State.READY });
    tx.update('node', { ...(tx.get('node', away) ?? assert.fail()), status });
  });
  cluster.clock.advance(60_000);
  assert.notDeepEqual(times(cluster), before);
});

test('while the daemon of another Skein node is away, the keys stay for an hour, because its containers use them', async () => {
  await using cluster = new TestCluster();
  const [gone, away] = [newObjectId(), newObjectId()];
  const description = create(NodeDescriptionSchema, { engine: { plugins: [{ type: 'Skein', name: 'manager' }] } });
  for (const id of [gone, away])
    cluster.store.update((tx) => tx.create('node', create(NodeSchema, { id, description })));
  nodeControl({ store: cluster.store, logger: silentLogger() }).removeNode(gone, false);
  const before = times(cluster);
  cluster.clock.advance(hour - 60_000);
  assert.deepEqual(times(cluster), before);
  cluster.clock.advance(5 * 60_000);
  const known = Object.values(before).flat();
  assert.ok(Object.values(times(cluster)).every((keys) => keys.every((time) => !known.includes(time))));
});
