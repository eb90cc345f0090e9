import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Attempts } from './attempts.ts';
import { partyOf } from './endpoints.ts';
import type { CountedWay, Way } from './history.ts';
import { noCounts } from './kernel/records.ts';
import { Totals } from './totals.ts';

const way = (source: string, destination: string, toServer = true): Way => ({
  source: partyOf(source, 'node1'),
  destination: partyOf(destination, 'node2'),
  networkId: 'n',
  network: 'back',
  protocol: 'tcp',
  toServer,
  ports: [80],
});
const packets = (each: Way, number = 1): CountedWay => ({ way: each, counts: { ...noCounts, packets: number } });

test('a repeated SYN is not an attempt, and a SYN that no port has counted is one', () => {
  const attempts = new Attempts([{ way: way('web', 'db'), counts: { ...noCounts, attempts: 4 } }]);
  assert.equal(attempts.correction(way('web', 'db'), { segments: 3, unanswered: 1 }), -3);
  assert.equal(attempts.correction(way('web', 'db'), { segments: 3, unanswered: 0 }), -1);
  assert.equal(attempts.correction(way('web', 'cache'), { segments: 2, unanswered: 1 }), 1);
});

test('totals of a pair disappear together', () => {
  const totals = new Totals();
  const pair = [packets(way('web', 'db')), packets(way('db', 'web', false))];
  totals.add(0, pair, noCounts);
  totals.add(400_000, pair.slice(1), noCounts);
  assert.equal(totals.list().length, 2);
  totals.add(800_000, [], noCounts);
  assert.deepEqual(totals.list(), []);
});
