import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { flood } from './nodes/flood.ts';
import { everyoneKnowsAll } from './nodes/reunion.ts';

/** How long an answer may take, in milliseconds. A name is looked up by `docker exec`; busybox asks again after 5 s. */
const limitsMs = { version: 1_000, name: 4_000 };

test('while containers flood their logs for a minute, the API and the resolver answer in time', async (t) => {
  await using cluster = await Cluster.start('flood', 2, { managers: 1 });
  cluster.must('node1', 'docker network create -d overlay --attachable red');
  cluster.must('node1', 'docker service create --detach --name red --network red --mode global ubuntu sleep infinity');
  await everyoneKnowsAll(cluster);
  const end = performance.now() + 60_000;
  const slowestMs = await flood(cluster, { cpus: 0, isOver: () => performance.now() > end });
  const seen = `slowest answers in ms: ${JSON.stringify(slowestMs)}`;
  t.diagnostic(seen);
  assert.ok(slowestMs.version < limitsMs.version && slowestMs.name < limitsMs.name, seen);
});
