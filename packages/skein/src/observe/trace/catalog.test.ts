import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeSchema, ServiceSchema, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import type { Control } from '../../swarm/manager/control/types.ts';
import { readCatalog } from './catalog.ts';

const { RUNNING, SHUTDOWN } = TaskState;

test('a task that replaced one on a dead node is the source of traces', () => {
  const node = (id: string, state: NodeStatus_State) => create(NodeSchema, { id, status: { state } });
  const task = (nodeId: string, slot: number, desiredState: TaskState) =>
    create(TaskSchema, {
      nodeId,
      slot: BigInt(slot),
      desiredState,
      serviceId: 's',
      serviceAnnotations: { name: 'web' },
      status: { state: RUNNING },
    });
  const tables: Readonly<Record<string, readonly unknown[]>> = {
    node: [node('dead', NodeStatus_State.DOWN), node('living', NodeStatus_State.READY)],
    service: [create(ServiceSchema, { id: 's', spec: { annotations: { name: 'web' } } })],
    // The manager has not replaced the second task yet.
    task: [task('dead', 1, SHUTDOWN), task('dead', 2, RUNNING), task('living', 1, RUNNING)],
  };
  const store = { view: <T>(read: (tx: unknown) => T) => read({ list: (kind: string) => tables[kind] ?? [] }) };
  const { tasks } = readCatalog({ store } as unknown as Control);
  assert.deepEqual(
    tasks.map(({ name, nodeId }) => `${name} on ${nodeId}`),
    ['web.1 on living', 'web.2 on dead'],
  );
});
