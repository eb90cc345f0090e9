/** Uses the package as programs for its earlier releases do. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, Memberlist, type NetworkDBOptions, networkDBConfig } from './index.ts';
import { completeConfig } from './networkdb/config.ts';
import {
  type BytePort,
  ByteTransport,
  SimulatedCluster,
  SimulatedNetwork,
  seededRandom,
  VirtualClock,
} from './simulation/index.ts';
import { seedOf } from './simulation/testing.ts';

const value = Uint8Array.of(1);

/** Fails if a promise is still pending after `ms` of virtual time. */
async function within<T>(clock: VirtualClock, ms: number, promise: Promise<T>): Promise<T> {
  await clock.advance(ms);
  return Promise.race([promise, Promise.reject(new Error(`not settled within ${ms} ms`))]);
}

/** Two nodes on the network `net`. Only the first has the options. */
async function pair(cluster: SimulatedCluster, options: NetworkDBOptions) {
  const [first, second] = [await cluster.add(1, options), await cluster.add(2)];
  for (const { db } of [first, second]) await db.joinNetwork('net');
  assert.equal(await within(cluster.clock, 5_000, second.db.bootstrap([first.address.host])), true);
  return [first.db, second.db] as const;
}

test('join() counts the addresses that answer, and does not wait for the timeout of a dead one', async () => {
  const [clock, random] = [new VirtualClock(), seededRandom(seedOf(1))];
  const network = new SimulatedNetwork<BytePort>(clock, random);
  const start = (host: string): Memberlist => {
    const transport = new ByteTransport(network, { host, port: 7946 });
    const memberlist = new Memberlist({ name: host, transport, clock, random });
    memberlist.start();
    return memberlist;
  };
  const living = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
  for (const host of living) start(host);
  assert.equal(await within(clock, 200, start('10.0.0.4').join(living)), 3);
  assert.equal(await within(clock, 1_000, start('10.0.0.5').join(['10.0.0.9', ...living])), 3);
});

test('bootstrap() does not wait for a dead address at all', async () => {
  await using cluster = new SimulatedCluster(seedOf(1), 'bytes');
  const [first, second] = [await cluster.add(1), await cluster.add(2)];
  assert.equal(await within(cluster.clock, 200, second.db.bootstrap(['10.0.0.9', first.address.host])), true);
});

test('a node whose clock has no date() learns of members and entries', async () => {
  await using cluster = new SimulatedCluster(seedOf(1), 'bytes');
  const virtual: Clock = cluster.clock;
  const clock: Clock = {
    now: () => virtual.now(),
    setTimeout: (callback, delay) => virtual.setTimeout(callback, delay),
    clearTimeout: (timer) => virtual.clearTimeout(timer),
  };
  const [first, second] = await pair(cluster, { clock });
  second.createEntry('table', 'net', 'key', value);
  await cluster.clock.advance(5_000);
  assert.deepEqual(first.getEntry('table', 'net', 'key'), value);
});

test('maxEntriesPerNetwork refuses new keys of this node and of others, but no updates', async () => {
  await using cluster = new SimulatedCluster(seedOf(1), 'bytes');
  const [first, second] = await pair(cluster, { config: { maxEntriesPerNetwork: 2 } });
  first.createEntry('table', 'net', 'own', value);
  second.createEntry('table', 'net', 'remote', value);
  await cluster.clock.advance(5_000);
  assert.throws(() => first.createEntry('table', 'net', 'third', value), { code: 'full' });
  second.createEntry('table', 'net', 'third', value);
  second.updateEntry('table', 'net', 'remote', Uint8Array.of(2));
  await cluster.clock.advance(5_000);
  assert.equal(first.getEntry('table', 'net', 'third'), undefined);
  assert.deepEqual(first.getEntry('table', 'net', 'remote'), Uint8Array.of(2));
});

test('askingWhoIsNew and newPeerAskers are one setting, also in a copy of the defaults', () => {
  assert.equal(networkDBConfig.askingWhoIsNew, 4);
  for (const base of [{}, networkDBConfig]) {
    assert.equal(completeConfig({ ...base, askingWhoIsNew: 0 }).newPeerAskers, 0);
    assert.equal(completeConfig({ ...base, newPeerAskers: 9 }).newPeerAskers, 9);
  }
});
