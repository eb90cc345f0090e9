import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { lostText, withHostText } from '../../../base/containers/evidence.ts';
import { ServiceSchema, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpecSchema, TaskSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  ContainerStatusSchema,
  RestartPolicy_RestartCondition,
  TaskState,
  UpdateStatus_UpdateState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { replicasOf } from '../../facts/replicas.ts';
import type { Snapshot } from '../../model/facts.ts';
import { View } from '../view.ts';
import { checkServices } from './services.ts';

const { READY, RUNNING, SHUTDOWN, FAILED, COMPLETE, PENDING, PREPARING } = TaskState;
const now = 1_000_000_000;
type Spec = Exclude<MessageInitShape<typeof ServiceSpecSchema>, { $typeName: string }>;

function task(ageSeconds: number, state: TaskState, desiredState: TaskState, err = '', version = 1n, slot = 1n): Task {
  const createdAt = timestampFromMs(now - ageSeconds * 1000);
  const status = { state, err, appliedAt: createdAt };
  return create(TaskSchema, {
    slot,
    nodeId: 'a',
    desiredState,
    status,
    meta: { createdAt },
    specVersion: { index: version },
  });
}
const crash = (ageSeconds: number): Task => task(ageSeconds, FAILED, SHUTDOWN, 'exit 1');

type More = { hosts?: object[]; nodes?: object[]; service?: object };

/** @returns what the doctor says about a service with these tasks. */
function said(tasks: readonly Task[], spec: Spec = {}, down: readonly string[] = [], more: More = {}): string[] {
  const { hosts = [], nodes = [], service: fields } = more;
  const service = create(ServiceSchema, {
    spec: { mode: { case: 'replicated', value: { replicas: 1n } }, ...spec },
    ...fields,
  });
  const services = [{ name: 'db', replicas: replicasOf(service, tasks, new Set(down), now) }];
  const snapshot = { node: {}, hosts, cluster: { services, tasks: [], nodes } } as unknown as Snapshot;
  return checkServices(new View(snapshot)).map(({ severity, subject, cause }) =>
    [severity, subject, cause].filter(Boolean).join(': '),
  );
}

test('a loop of crashes fails in each of its phases, and ends when a task lasts or the service is updated', () => {
  const loop = ['fail: tasks of db fail again and again: exit 1'];
  assert.deepEqual(said([crash(16), crash(9), task(2, READY, READY)]), loop);
  assert.deepEqual(said([crash(20), crash(13), task(6, RUNNING, RUNNING)]), loop);
  assert.deepEqual(said([crash(400), crash(250), task(100, RUNNING, RUNNING)]), loop);
  assert.deepEqual(said([crash(54), crash(47), task(40, RUNNING, RUNNING)]), []);
  assert.deepEqual(said([crash(20), crash(13), task(6, RUNNING, RUNNING, '', 2n)]), []);
  assert.deepEqual(said([crash(9000), crash(5000), task(6, RUNNING, RUNNING)]), []);
});

test('a replica that fails, cannot be placed, or is on a dead node is missing at once', () => {
  assert.deepEqual(said([crash(900), task(1, READY, READY)]), ['fail: db lacks replicas: exit 1']);
  assert.deepEqual(said([task(1, PENDING, RUNNING, 'no suitable node')]), [
    'fail: db lacks replicas: no suitable node',
  ]);
  assert.deepEqual(said([task(900, RUNNING, RUNNING)], {}, ['a']), ['fail: db lacks replicas: its node is down']);
  const two: Spec = { mode: { case: 'replicated', value: { replicas: 2n } } };
  assert.deepEqual(said([task(900, RUNNING, RUNNING), task(1, PENDING, RUNNING, 'full', 1n, 2n)], two), [
    'warn: db lacks replicas: full',
  ]);
});

test('tasks have two minutes to start, also while they wait for the task that they replace', () => {
  assert.deepEqual(said([task(100, PREPARING, RUNNING)]), ['note: db is starting']);
  assert.match(said([task(130, PREPARING, RUNNING)]).join(), /^fail: db lacks replicas: its tasks have not started/);
  assert.deepEqual(said([task(900, RUNNING, SHUTDOWN), task(5, PENDING, READY, 'port in use', 2n)]), [
    'note: db is starting',
  ]);
});

test('work that has completed is not missing, unless the program should keep running', () => {
  const done = (ageSeconds: number): Task => task(ageSeconds, COMPLETE, SHUTDOWN);
  const periodic = [done(130), done(70), task(10, READY, READY)];
  const { NONE, ANY } = RestartPolicy_RestartCondition;
  assert.deepEqual(said([done(900)], { task: { restart: { condition: NONE } } }), []);
  assert.deepEqual(said(periodic, { task: { restart: { condition: ANY, delay: { seconds: 60n } } } }), []);
  assert.match(said(periodic).join(), /^fail: tasks of db fail again and again: .* exit code 0; .* the background/);
  assert.deepEqual(said([], { mode: { case: 'replicatedJob', value: {} } }), []);
  assert.deepEqual(said([], { mode: { case: 'replicated', value: { replicas: 0n } } }), []);
});

test('the task that survives a failed start-first update counts, also in the next update', () => {
  const abandoned = [task(300, FAILED, SHUTDOWN, 'exit 1', 2n), task(290, SHUTDOWN, SHUTDOWN, '', 2n)];
  for (const spec of [{}, { mode: { case: 'global', value: {} } }] satisfies Spec[]) {
    assert.deepEqual(said([task(900, RUNNING, RUNNING), ...abandoned], spec), []);
    assert.deepEqual(said([task(900, RUNNING, RUNNING), ...abandoned.slice(0, 1)], spec), []);
  }
  assert.deepEqual(said([task(900, RUNNING, SHUTDOWN), ...abandoned, task(5, PENDING, READY, 'port in use', 3n)]), [
    'note: db is starting',
  ]);
});

test('an update may wait for the grace period of the old task, and for the first health check', () => {
  const update = [task(900, RUNNING, SHUTDOWN), task(200, READY, READY, '', 2n)];
  for (const value of [{ stopGracePeriod: { seconds: 300n } }, { healthcheck: { interval: { seconds: 300n } } }])
    assert.deepEqual(said(update, { task: { runtime: { case: 'container', value } } }), ['note: db is starting']);
});

test('rare failures, a single kill for memory, and a replica that is not restarted are reported', () => {
  const again = 'warn: a task of db has failed, and may fail again';
  const killed = 'task: non-zero exit (137): out of memory (limit 16MiB)';
  assert.deepEqual(said([crash(2000), crash(1100), task(200, RUNNING, RUNNING)]), [`${again}: exit 1`]);
  assert.deepEqual(said([crash(2500), crash(1600), task(700, RUNNING, RUNNING)]), []);
  assert.deepEqual(said([task(400, FAILED, SHUTDOWN, killed), task(200, RUNNING, RUNNING)]), [`${again}: ${killed}`]);
  assert.deepEqual(said([task(400, FAILED, SHUTDOWN, killed), task(200, RUNNING, RUNNING, '', 2n)]), []);
  assert.deepEqual(said([crash(400), task(200, RUNNING, RUNNING)]), []);
  assert.deepEqual(said([crash(9000)]), ['fail: db lacks replicas: exit 1']);
});

test('a global service without a node is a warning', () => {
  assert.match(said([], { mode: { case: 'global', value: {} } }).join(), /^warn: db runs on no node/);
  assert.deepEqual(said([task(900, RUNNING, RUNNING)], { mode: { case: 'global', value: {} } }), []);
});

test('if a node contradicts the managers, the finding says what the node shows', () => {
  const lost = (more: More) => said([task(900, RUNNING, RUNNING)], {}, ['a'], more).join();
  const node = { id: 'a', hostname: 'node2' };
  const host = (containers: object[]) => ({ node, peers: [], containers });
  assert.match(lost({ nodes: [{ ...node, hostAnswers: true }] }), /^warn: the managers do not hear .* probably runs$/);
  const running = { name: 'db.1.x', service: 'db', started: 1, endpoints: [] };
  assert.match(lost({ nodes: [node], hosts: [host([running])] }), /node2 is down for them, but runs the task$/);
  assert.match(lost({ nodes: [{ ...node, hostAnswers: true }], hosts: [host([])] }), /^fail: db lacks replicas/);
});

test('reboots are no loop of crashes', () => {
  const rebooted = (age: number) => task(age, FAILED, SHUTDOWN, `task: non-zero exit (255): ${lostText}`);
  assert.deepEqual(said([rebooted(200), rebooted(100), task(40, RUNNING, RUNNING)]), []);
});

/** @returns a task with this status of its container. */
function ended(base: Task, container: MessageInitShape<typeof ContainerStatusSchema>): Task {
  const status = base.status ?? assert.fail();
  return { ...base, status: { ...status, container: create(ContainerStatusSchema, container) } };
}

test('orderly reboots are no loop of crashes, however the program ends', () => {
  const stops = [
    (age: number) => ended(task(age, COMPLETE, SHUTDOWN), { stoppedWithHost: true }),
    (age: number) => ended(task(age, FAILED, SHUTDOWN, 'task: non-zero exit (143)'), { stoppedWithHost: true }),
    (age: number) => task(age, FAILED, SHUTDOWN, withHostText),
  ];
  for (const stop of stops) {
    assert.deepEqual(said([stop(900), stop(50), task(5, RUNNING, RUNNING)]), []);
    assert.deepEqual(said([stop(900), stop(50), task(1, READY, READY)]), ['note: db is starting']);
  }
});

test('a task that was killed after its grace period is a note, until the way it stops is changed', () => {
  const template = (value = {}) => create(TaskSpecSchema, { runtime: { case: 'container', value } });
  const stopped = (age: number, exitCode: number, value = {}): Task => ({
    ...ended(task(age, SHUTDOWN, SHUTDOWN), { containerId: 'c', exitCode }),
    spec: template(value),
  });
  const after = (tasks: Task[], value = {}, more: More = {}): string =>
    said([...tasks, task(5, RUNNING, RUNNING)], { task: template(value) }, [], more).join();
  assert.match(after([stopped(60, 137)], { image: 'new' }), /^note: .* are killed: .* of 10 s; possible causes: /);
  const strains = [{ service: 'db', deafProgram: 'sh' }];
  const hosts = [{ node: {}, peers: [], containers: [], strains }];
  assert.match(after([stopped(60, 137)], {}, { hosts }), /of 10 s: sh is process 1, and has no handler for SIGTERM$/);
  assert.equal(after([stopped(60, 137)], { init: true }), '');
  assert.equal(after([stopped(90, 137), stopped(60, 143)]), '');
  assert.equal(after([stopped(90_000, 137)]), '');
  const hasty = { stopGracePeriod: { seconds: 1n } };
  assert.equal(after([stopped(60, 137, hasty)], hasty), '');
});

test('a missing replica names the node on which it was lost, or else those on which it failed', () => {
  const service = create(ServiceSchema, { spec: { mode: { case: 'replicated', value: { replicas: 1n } } } });
  const on = (nodeId: string, each: Task): Task => ({ ...each, nodeId });
  const nodes = (down: string[], ...tasks: Task[]) => replicasOf(service, tasks, new Set(down), now)?.troubledOn;
  const unplaced = on('', task(1, PENDING, RUNNING, 'no suitable node'));
  assert.deepEqual(nodes(['a'], task(900, RUNNING, SHUTDOWN), unplaced), ['a']);
  assert.deepEqual(nodes([], on('b', crash(16)), crash(9), task(2, READY, READY)), ['a', 'b']);
  assert.equal(nodes([], task(900, RUNNING, RUNNING)), undefined);
});

test('a paused update is not reported once all tasks are new and run', () => {
  const service = { specVersion: { index: 2n }, updateStatus: { state: UpdateStatus_UpdateState.PAUSED } };
  const withVersion = (version: bigint) => said([task(900, RUNNING, RUNNING, '', version)], {}, [], { service }).join();
  assert.match(withVersion(1n), /^warn: the update of db is paused/);
  assert.match(withVersion(2n), /^note: /);
});

test('a program that exists and is "not found" lacks its interpreter', () => {
  const error = 'task: non-zero exit (1): last output: exec /start.sh: no such file or directory';
  assert.match(said([task(9, FAILED, SHUTDOWN, error), task(1, READY, READY)]).join(), /Windows line ends/);
});
