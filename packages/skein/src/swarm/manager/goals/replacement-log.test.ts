import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { pino } from 'pino';
import { systemClock } from '../../../base/index.ts';
import { NodeSchema, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { openStore } from '../../store/index.ts';
import { replacementLog } from './replacement-log.ts';

test('a task that leaves a dead node is logged with the reason, one that the user stopped is not', async () => {
  const lines: string[] = [];
  const logger = pino({ base: undefined, timestamp: false }, { write: (line: string) => lines.push(line) });
  const store = openStore({ path: ':memory:', logger, now: () => 0 });
  store.watch((events) => void replacementLog.notice(events, { store, clock: systemClock, logger }));
  const node = create(NodeSchema, {
    id: 'n1',
    description: { hostname: 'node1' },
    status: { state: NodeStatus_State.READY },
  });
  const taskOf = (id: string) =>
    create(TaskSchema, {
      id,
      nodeId: 'n1',
      slot: 1n,
      serviceAnnotations: { name: 'web' },
      status: { state: TaskState.RUNNING },
      desiredState: TaskState.RUNNING,
    });
  store.update((tx) => {
    tx.create('node', node);
    for (const id of ['a', 'b']) tx.create('task', taskOf(id));
  });
  const stop = (id: string): void =>
    store.update((tx) =>
      tx.update(
        'task',
        Object.assign(clone(TaskSchema, tx.get('task', id) ?? taskOf(id)), { desiredState: TaskState.SHUTDOWN }),
      ),
    );
  stop('a');
  store.update((tx) => {
    const changed = clone(NodeSchema, tx.get('node', 'n1') ?? node);
    changed.status = create(NodeSchema, { status: { state: NodeStatus_State.DOWN, message: 'no heartbeat' } }).status;
    tx.update('node', changed);
  });
  stop('b');
  assert.deepEqual(
    lines.map((line) => JSON.parse(line)),
    [
      {
        level: 40,
        task: 'web.1.b',
        node: 'node1',
        reason: 'the node is down: no heartbeat',
        msg: 'a task was replaced because of its node',
      },
    ],
  );
});
