import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { silentLogger } from '../../../base/index.ts';
import {
  NodeSchema,
  ScheduleStatus_Run as Run,
  type ScheduleStatusSchema,
  ServiceSchema,
  TaskSchema,
} from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { openStore } from '../../../swarm/store/index.ts';
import { scheduleFacts } from '../../facts/schedules.ts';
import { scheduleFindings } from './schedules.ts';

const now = Date.parse('2027-01-01T12:00:00Z');
const minutes = (count: number) => timestampFromMs(now + count * 60_000);

/** @returns the doctor's findings for a job whose latest run began five minutes ago. */
function said(scheduleStatus?: MessageInitShape<typeof ScheduleStatusSchema>, state?: TaskState, err = ''): string {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  const service = create(ServiceSchema, {
    id: 'job',
    spec: { annotations: { labels: { 'skein.schedule': 'nightly' } }, mode: { case: 'globalJob', value: {} } },
    jobStatus: { lastExecution: minutes(-5) },
    ...(scheduleStatus && { scheduleStatus }),
  });
  const facts = store.update((tx) => {
    tx.create('node', create(NodeSchema, { id: 'node2', status: { state: NodeStatus_State.DOWN } }));
    if (state)
      tx.create('task', create(TaskSchema, { id: 't', serviceId: 'job', nodeId: 'node2', status: { state, err } }));
    return scheduleFacts(tx, service, now);
  });
  return scheduleFindings('job', facts ?? {})
    .map(({ severity, subject, cause, remedy }) => `${severity}: ${subject}: ${cause}: ${remedy}`)
    .join('\n');
}

test('a job that is on time has no finding, however long it runs', () => {
  assert.equal(said({ next: minutes(5), run: Run.RUNNING }), '');
  assert.equal(said({ next: minutes(-0.5), run: Run.COMPLETE }, TaskState.COMPLETE), '');
});

test('the doctor names a failed, missed or stuck run, and its cause', () => {
  const running = { next: minutes(5), run: Run.RUNNING };
  const overdue = { ...running, next: minutes(-2) };
  assert.match(said({ ...running, failure: 'exit (1)' }), /^fail: a run of job has failed: exit \(1\)/);
  assert.match(
    said(overdue),
    /^warn: job has missed a run: it was due at 2027-01-01T11:58:00Z, and has not begun; possible causes: the former run/,
  );
  assert.match(said({ ...running, missed: minutes(-9) }), /due at 2027-01-01T11:51:00Z, .* began late/);
  assert.match(said(overdue, TaskState.RUNNING), /missed a run: .* may still run on node2.*docker node rm node2$/);
  assert.match(said(running, TaskState.PENDING, 'no suitable node'), /is stuck: a task cannot be placed: no suitable/);
});

test('the doctor names a clock that was ahead, and an invalid label of an earlier release', () => {
  assert.match(said({ served: minutes(60), next: minutes(120) }), /up to 2027-01-01T13:00:00Z count as done.*--force/);
  assert.match(said(), /does not run on its schedule: invalid label skein.schedule: "nightly"/);
});
