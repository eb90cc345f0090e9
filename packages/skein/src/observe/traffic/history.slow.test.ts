import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { eventually } from '../../base/testing.ts';
import type { Party } from './endpoints.ts';
import { type CountedWay, History } from './history.ts';
import { noCounts } from './kernel/records.ts';

const party = (number: number): Party => ({
  name: `service${number >> 3}`,
  task: `service${number >> 3}.${number & 7}`,
  node: `node${number % 20}`,
});
const network = { networkId: 'x'.repeat(25), network: 'back', protocol: 'tcp', toServer: true } as const;
const between = (source: Party, destination: Party, bytes: number): CountedWay => ({
  way: { ...network, source, destination, ports: [80] },
  counts: { ...noCounts, bytes, packets: 1 },
});

test('a window has room for the busiest pairs, and counts the others together', () => {
  const history = new History(0);
  const many = (first: number) =>
    Array.from({ length: 3_000 }, (_, index) => between(party(first + index), party(0), 1));
  history.add(1, many(0), noCounts);
  history.add(2, many(3_000), noCounts);
  const { ways, other } = history.window(0);
  assert.deepEqual([ways.length, other.packets], [4_000, 2_000]);
});

test('a busy host remembers the last minute, however often somebody asks', () => {
  const ways = Array.from({ length: 4_000 }, (_, index) => between(party(index), party(0), 1));
  const history = new History(0);
  const seconds = 80;
  for (let second = 1; second <= seconds; second++) history.add(second * 1000, ways, noCounts);
  const followed = history.window((seconds - 5) * 1000);
  assert.deepEqual([followed.from, followed.ways[0]?.counts.packets], [(seconds - 5) * 1000, 5]);
  const { from, until, ways: seen } = history.window((seconds - 60) * 1000);
  assert.ok(until - from >= 60_000, `${until - from} ms`);
  assert.equal(seen[0]?.counts.packets, (until - from) / 1000);
});

test('five minutes with 10,000 endpoints take at most 8 MB', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const usedBytes = (): number => {
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  /** The kernel counts 16,384 pairs. Each time, others are the busiest. */
  const record = (readings: number): History => {
    const history = new History(0);
    for (let reading = 1; reading <= readings; reading++) {
      const parties = Array.from({ length: 10_000 }, (_, number) => party(number));
      const at = (number: number) => parties[number % parties.length] as Party;
      const ways = Array.from({ length: 16_384 }, (_, pair) =>
        between(at(pair), at(7 * pair + 1), (7_919 * pair + 104_729 * reading) % 100_003),
      );
      history.add(reading * 10_000, ways, noCounts);
    }
    return history;
  };
  // The compiled code does not count.
  record(1);
  const before = usedBytes();
  const history = record(30);
  assert.ok(history.window(0).ways.length > 0);
  // V8 frees the buffers of a collection in the background.
  let megabytes = 0;
  await eventually(
    () => `${megabytes.toFixed(1)} MB`,
    () => {
      megabytes = (usedBytes() - before) / 1e6;
      return megabytes < 8;
    },
  );
});
