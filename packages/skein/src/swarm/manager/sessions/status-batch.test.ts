import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import { TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState, TaskStatusSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { setBack, TestClock } from '../../../base/time/testing-clock.ts';
import { openStore, type ReplicaStore } from '../../store/index.ts';
import { StatusBatch } from './status-batch.ts';

const logger = silentLogger();

function startBatch(tasks: number): { store: ReplicaStore; clock: TestClock; batch: StatusBatch; ids: string[] } {
  const store = openStore({ path: ':memory:', logger });
  const ids = Array.from({ length: tasks }, (_, index) => `task${index}`);
  for (const id of ids) store.update((tx) => tx.create('task', create(TaskSchema, { id })));
  const clock = new TestClock();
  return { store, clock, batch: new StatusBatch({ store, clock, logger, managerId: 'm' }), ids };
}

const running = create(TaskStatusSchema, { state: TaskState.RUNNING });
const reported = (store: ReplicaStore) =>
  store.view((tx) => tx.list('task').filter(({ status }) => status?.state === TaskState.RUNNING).length);

test('a status is written in time although somebody has set the clock back', (t) => {
  const { store, clock, batch, ids } = startBatch(2);
  using _store = store;
  batch.add(ids[0] ?? '', running);
  clock.advance(0);
  setBack(t, clock);
  batch.add(ids[1] ?? '', running);
  clock.advance(100);
  assert.equal(reported(store), 2);
});

test('the statuses of any number of tasks are written, in small transactions', () => {
  const { store, clock, batch, ids } = startBatch(1_100);
  using _store = store;
  const sizes: number[] = [];
  store.watch((events) => sizes.push(events.length));
  for (const id of ids) batch.add(id, running);
  clock.advance(0);
  assert.equal(reported(store), ids.length);
  assert.deepEqual(sizes, [500, 500, 100]);
});
