import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@connectrpc/connect';
import { CA } from '../../../base/swarmkit/gen/ca_pb.js';
import { eventually } from '../../../base/testing.ts';
import type { Commit } from '../../store/index.ts';
import { connectNode, joinTestCluster, startTestCluster } from './testing/port.ts';

test('a removed node keeps its connection until the removal is safe, because answers wait for that', async (t) => {
  const cluster = await startTestCluster(t);
  const { nodeId, credentials } = await joinTestCluster(t, cluster);
  const connection = connectNode(t, cluster, credentials);
  await createClient(CA, connection.transport).getRootCACertificate({});

  const commits: Commit[] = [];
  cluster.store.useJournal({ admit() {}, append: (commit) => commits.push(commit), async settled() {} });
  cluster.store.update((tx) => tx.delete('node', nodeId));
  // Longer than the grace of a removed node.
  await sleep(1500);
  assert.ok(connection.isOpen);

  const [{ version, changes, notes } = assert.fail('no commit')] = commits;
  cluster.store.settle({ version, revision: 1n, changes, notes }, commits);
  await eventually('the connection ends', () => !connection.isOpen);
});
