import assert from 'node:assert/strict';
import { it } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeSchema, ServiceSchema, type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { asCounted, serviceStatus } from './service-status.ts';

const task = (desiredState: TaskState, state: TaskState, iteration?: bigint): Task =>
  create(TaskSchema, {
    desiredState,
    status: { state },
    ...(iteration === undefined ? {} : { jobIteration: { index: iteration } }),
  });
const { RUNNING, SHUTDOWN, FAILED, COMPLETE, PREPARING } = TaskState;

it('counts a replicated service from its spec', () => {
  const service = create(ServiceSchema, { spec: { mode: { case: 'replicated', value: { replicas: 3n } } } });
  const tasks = [task(RUNNING, RUNNING), task(RUNNING, PREPARING), task(SHUTDOWN, FAILED)];
  assert.deepEqual(serviceStatus(service, tasks), { RunningTasks: 1, DesiredTasks: 3, CompletedTasks: 0 });
});

it('counts a global service from its tasks', () => {
  const service = create(ServiceSchema, { spec: { mode: { case: 'global', value: {} } } });
  const tasks = [task(RUNNING, RUNNING), task(RUNNING, PREPARING), task(SHUTDOWN, RUNNING)];
  assert.deepEqual(serviceStatus(service, tasks), { RunningTasks: 2, DesiredTasks: 2, CompletedTasks: 0 });
});

it('counts only the current iteration of a job', () => {
  const service = create(ServiceSchema, {
    spec: { mode: { case: 'globalJob', value: {} } },
    jobStatus: { jobIteration: { index: 2n } },
  });
  const tasks = [task(COMPLETE, COMPLETE, 1n), task(COMPLETE, COMPLETE, 2n), task(COMPLETE, RUNNING, 2n)];
  assert.deepEqual(serviceStatus(service, tasks), { RunningTasks: 1, DesiredTasks: 1, CompletedTasks: 1 });
});

const { READY, UNKNOWN, DOWN } = NodeStatus_State;
const nodeIn = (state: NodeStatus_State, hostAnswers = false) => create(NodeSchema, { status: { state, hostAnswers } });
for (const [where, node, desired, running] of [
  ['a ready node', nodeIn(READY), RUNNING, 1],
  ['a node that a new leader has not heard yet', nodeIn(UNKNOWN), RUNNING, 1],
  ['a host that answers without its daemon', nodeIn(DOWN, true), RUNNING, 1],
  ['such a host, after its replacement', nodeIn(DOWN, true), SHUTDOWN, 0],
  ['a lost host', nodeIn(DOWN), RUNNING, 0],
  ['a lost host, after its replacement', nodeIn(DOWN), SHUTDOWN, 0],
  ['a removed node', undefined, SHUTDOWN, 0],
] as const)
  it(`counts ${running} running for a task on ${where}`, () => {
    const service = create(ServiceSchema, { spec: { mode: { case: 'replicated', value: { replicas: 1n } } } });
    assert.equal(serviceStatus(service, [asCounted(task(desired, RUNNING), node)]).RunningTasks, running);
  });
