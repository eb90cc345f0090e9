/** A real agent returns to a manager whose store has gone back in time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger, systemClock } from '../../base/index.ts';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { beginRestoreWait, RestoreWait } from '../manager/addresses/restore-wait.ts';
import { startTestCluster } from '../manager/port/testing/port.ts';
import { startManagerServer } from '../manager/port/testing/server.ts';
import { joinHost } from './testing-hosts.ts';

test('a task of the backup starts only when the forgotten task with its address has gone', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { executor, identity } = await joinHost(t, cluster);
  const taskOf = (id: string) =>
    create(TaskSchema, {
      id,
      nodeId: identity.nodeId,
      networks: [{ network: { id: 'net' }, addresses: ['10.0.1.5/24'] }],
      status: { state: TaskState.ASSIGNED },
      desiredState: TaskState.RUNNING,
    });
  const statusOf = (id: string) => store.view((tx) => tx.get('task', id))?.status;
  store.update((tx) => tx.create('task', taskOf('forgotten')));
  await eventually('the newer task runs', () => statusOf('forgotten')?.state === TaskState.RUNNING);
  const forgotten = executor.controllers.get('forgotten') ?? assert.fail();
  const removal = Promise.withResolvers<void>();
  forgotten.removing = () => removal.promise;
  t.after(() => removal.resolve());

  await cluster.server.close();
  store.update((tx) => {
    tx.delete('task', 'forgotten');
    tx.create('task', taskOf('starting'));
  });
  beginRestoreWait(store, cluster.identity.nodeId);
  const context = { store, clock: systemClock, logger: silentLogger() };
  await using restoreWait = new RestoreWait(context);
  restoreWait.cleared(cluster.identity.nodeId);
  const cleared = t.mock.method(restoreWait, 'cleared');
  const listen = { host: '127.0.0.1', port: cluster.server.port };
  await using _server = await startManagerServer({ ...cluster, ...context, listen, restoreWait });

  await eventually('the node removes the newer task', () => forgotten.calls.includes('remove'));
  await eventually('the task says why it waits', () => statusOf('starting')?.err.includes('waiting for node fake'));
  assert.deepEqual([executor.controllers.has('starting'), cleared.mock.callCount()], [false, 0]);
  removal.resolve();
  await eventually('the task of the backup runs', () => statusOf('starting')?.state === TaskState.RUNNING);
});
