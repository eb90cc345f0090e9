import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { partOf } from '../../packages/skein/src/base/testing.ts';
import type { Lab } from '../../packages/skein/src/lab/lab.ts';
import { Cluster } from './cluster.ts';
import { ticks } from './load.ts';
import { assertNoFailure, underLoad } from './under-load.ts';

test('a client that has stood still for a second does not send the missed requests at once', async () => {
  let now = 0;
  const sleep = async (ms: number): Promise<void> => {
    now += now === 50 ? 1000 : ms;
  };
  const times: number[] = [];
  for await (const _ of ticks(5, 50, { now: () => now, sleep })) times.push(now);
  assert.deepEqual(times, [0, 50, 1050, 1100, 1150]);
});

test('a change waits for a client that starts slowly', async () => {
  let requests = 0;
  await using server = createServer((_, response) => response.end(String(++requests))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const slowHost = partOf<ReturnType<Lab['host']>>({
    enter: (words) => ({ file: 'sh', arguments: ['-c', 'sleep 2.5; exec "$@"', 'sh', ...words] }),
    environment: { PATH: process.env.PATH ?? '' },
  });
  const cluster = partOf<Cluster>({ lab: partOf<Lab>({ host: () => slowHost }), start: Cluster.prototype.start });
  const change = async () => assert.notEqual(requests, 0, 'the change began without load');
  assertNoFailure(await underLoad(cluster, [{ name: 'slow', host: 'slow', url }], 10, change));
});
