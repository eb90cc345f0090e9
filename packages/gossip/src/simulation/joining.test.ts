import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Memberlist } from '../index.ts';
import {
  type BytePort,
  ByteTransport,
  SimulatedCluster,
  SimulatedNetwork,
  seededRandom,
  VirtualClock,
} from './index.ts';
import { seedOf } from './testing.ts';

/** Fails if a promise is still pending after `ms` of virtual time. */
async function within<T>(clock: VirtualClock, ms: number, promise: Promise<T>): Promise<T> {
  await clock.advance(ms);
  return Promise.race([promise, Promise.reject(new Error(`not settled within ${ms} ms`))]);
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
