import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import {
  type AssignmentChange,
  AssignmentChange_AssignmentAction,
  AssignmentChangeSchema,
} from '../../base/swarmkit/gen/dispatcher_pb.js';
import { ConfigSchema, MetaSchema, type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { TaskState, TaskStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { TestClock } from '../../base/time/testing-clock.ts';
import { TaskDatabase } from './task-database.ts';
import { aborted, FakeExecutor } from './testing.ts';
import { TemporaryError } from './types.ts';
import { Worker } from './worker.ts';

const { UPDATE, REMOVE } = AssignmentChange_AssignmentAction;

function setUp(t: { after(action: () => unknown): void }, path?: string) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-worker-'));
  const database = new TaskDatabase(path ?? join(directory, 'tasks.db'));
  const executor = new FakeExecutor();
  const clock = new TestClock(0);
  /** The reported states of each task, in order. */
  const reported = new Map<string, string[]>();
  /** All reports as `STATE error`. */
  const reports: string[] = [];
  const worker = new Worker({
    executor,
    database,
    clock,
    logger: silentLogger(),
    report: (taskId, { state, err }) => {
      reported.set(taskId, [...(reported.get(taskId) ?? []), TaskState[state]]);
      reports.push(`${TaskState[state]} ${err}`);
    },
    started: () => {},
    handedOver: new Set(['moved', 'moved-ended']),
  });
  t.after(async () => {
    await worker.close();
    database[Symbol.dispose]();
    rmSync(directory, { recursive: true, force: true });
  });
  return { worker, executor, clock, reported, reports, database };
}

function assigned(id: string, desiredState = TaskState.RUNNING): Task {
  return create(TaskSchema, { id, desiredState, status: { state: TaskState.ASSIGNED } });
}

const change = (task: Task, action = UPDATE): AssignmentChange =>
  create(AssignmentChangeSchema, { action, assignment: { item: { case: 'task', value: task } } });

async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
}

test('a complete list starts its tasks and removes all others', async (t) => {
  const { worker, executor, reported, database } = setUp(t);
  worker.assign([change(assigned('t1')), change(assigned('t2'))]);
  await settle();
  assert.deepEqual(reported.get('t1'), ['ACCEPTED', 'PREPARING', 'READY', 'STARTING', 'RUNNING']);
  worker.assign([change(assigned('t2'))]);
  await settle();
  assert.deepEqual(executor.controllers.get('t1')?.calls.slice(-2), ['shutdown', 'remove']);
  assert.deepEqual(
    database.tasks().map(({ task, assigned }) => [task.id, TaskState[task.status?.state ?? 0], assigned]),
    [['t2', 'RUNNING', true]],
  );
});

test('a task is stored as stopping before its replacement is accepted, so a crash never starts both', async (t) => {
  for (const kind of ['COMPLETE', 'COMPLETE without the old task', 'INCREMENTAL'] as const) {
    const { worker, executor, database } = setUp(t);
    worker.assign([change(assigned('old'))]);
    await settle();
    let remembered: unknown;
    executor.made = ({ task }) => {
      if (task.id !== 'new') return;
      remembered = database
        .tasks()
        .filter(({ task: { id } }) => id === 'old')
        .map(({ task: { desiredState }, assigned: isAssigned }) => isAssigned && TaskState[desiredState]);
    };
    const stops = change(assigned('old', TaskState.SHUTDOWN));
    if (kind === 'INCREMENTAL') worker.update([change(assigned('new')), stops]);
    else worker.assign([change(assigned('new')), ...(kind === 'COMPLETE' ? [stops] : [])]);
    assert.deepEqual(remembered, [kind === 'COMPLETE without the old task' ? false : 'SHUTDOWN'], kind);
  }
});

test('a new session writes only the tasks that have changed, or that could not be stored', async (t) => {
  const { worker, executor, database } = setUp(t);
  const putTask = t.mock.method(database, 'putTask');
  /** Begins a session. @returns the tasks that were written. */
  const session = async (desiredState: TaskState) => {
    const before = putTask.mock.callCount();
    const same = { ...assigned('same'), meta: create(MetaSchema, { version: { index: BigInt(before) } }) };
    worker.assign([change(same), change(assigned('changed', desiredState))]);
    await settle();
    return putTask.mock.calls.slice(before).map(({ arguments: [{ id }] }) => id);
  };
  assert.deepEqual(await session(TaskState.RUNNING), ['same', 'changed']);
  assert.deepEqual(await session(TaskState.RUNNING), []);
  putTask.mock.mockImplementationOnce(() => assert.fail('no room'));
  assert.deepEqual(await session(TaskState.SHUTDOWN), ['changed']);
  assert.deepEqual(await session(TaskState.SHUTDOWN), ['changed']);
  assert.deepEqual(await session(TaskState.SHUTDOWN), []);
  assert.equal(database.tasks()[0]?.task.desiredState, TaskState.SHUTDOWN);
  assert.equal(executor.controllers.get('same')?.calls.includes('update'), false);
});

test('a delayed step reports the reason once', async (t) => {
  const { worker, executor, clock, reports } = setUp(t);
  let waits = true;
  executor.made = (controller) => {
    controller.starting = async () => {
      if (waits) throw new TemporaryError('the old task still runs');
    };
  };
  worker.update([change(assigned('t1'))]);
  await settle();
  await clock.advanceAsync(1_000);
  await settle();
  assert.deepEqual(reports.slice(-2), ['STARTING ', 'STARTING the old task still runs']);
  waits = false;
  await clock.advanceAsync(1_000);
  await settle();
  assert.equal(reports.at(-1), 'RUNNING ');
});

test('a task gets a config that follows it in the list', async (t) => {
  const { worker, executor } = setUp(t);
  let seen: string | undefined;
  executor.made = (_controller, dependencies) => {
    seen = dependencies.config('c1')?.id;
  };
  const config = { case: 'config', value: create(ConfigSchema, { id: 'c1' }) } as const;
  worker.assign([change(assigned('t1')), create(AssignmentChangeSchema, { assignment: { item: config } })]);
  assert.equal(seen, 'c1');
});

test('after a restart, a task that was being prepared waits for its config, or is removed completely', async (t) => {
  const { worker, executor, database, reported } = setUp(t);
  const config = create(ConfigSchema, { id: 'c1' });
  const withConfig = (id: string): Task => {
    const task = assigned(id);
    task.spec = create(TaskSpecSchema, { runtime: { case: 'container', value: { configs: [{ configId: 'c1' }] } } });
    return task;
  };
  for (const id of ['stays', 'goes']) {
    database.putTask(withConfig(id), create(TaskStatusSchema, { state: TaskState.PREPARING }));
  }
  let seen: string | undefined;
  executor.made = (_controller, dependencies) => {
    seen = dependencies.config('c1')?.id;
  };
  worker.start();
  await settle();
  assert.equal(executor.controllers.size, 0);
  const item = { case: 'config', value: config } as const;
  worker.assign([change(withConfig('stays')), create(AssignmentChangeSchema, { assignment: { item } })]);
  await settle();
  assert.equal(seen, 'c1');
  assert.deepEqual(reported.get('stays'), ['PREPARING', 'READY', 'STARTING', 'RUNNING']);
  assert.deepEqual(executor.controllers.get('goes')?.calls, ['update', 'shutdown', 'remove']);
  assert.deepEqual(
    database.tasks().map(({ task }) => task.id),
    ['stays'],
  );
});

test('after a restart, a container starts only if the manager still wants it, and a started one is adopted at once', async (t) => {
  const { worker, executor, database } = setUp(t);
  const spec = create(TaskSpecSchema, { runtime: { case: 'container', value: {} } });
  const task = (id: string, state: TaskState) => ({
    ...assigned(id),
    spec,
    status: create(TaskStatusSchema, { state }),
  });
  for (const id of ['wanted', 'replaced', 'ended', 'started']) {
    const stored = task(id, TaskState.STARTING);
    database.putTask(stored, stored.status);
  }
  executor.startedBefore.add('started');
  worker.start();
  await settle();
  assert.deepEqual([...executor.controllers.keys()], ['started']);
  worker.assign([change(task('wanted', TaskState.STARTING)), change(task('ended', TaskState.FAILED))]);
  await settle();
  assert.deepEqual(executor.controllers.get('wanted')?.calls, ['start', 'wait']);
  assert.deepEqual(executor.controllers.get('ended')?.calls, ['shutdown']);
  assert.deepEqual(executor.controllers.get('replaced')?.calls, ['update', 'shutdown', 'remove']);
});

test('shutdown interrupts a long preparation, and a lower desired state is ignored afterwards', async (t) => {
  const { worker, executor, reported } = setUp(t);
  executor.made = (controller) => {
    controller.preparing = aborted;
  };
  worker.update([change(assigned('t1'))]);
  await settle();
  assert.deepEqual(reported.get('t1'), ['ACCEPTED', 'PREPARING']);
  worker.update([change(assigned('t1', TaskState.SHUTDOWN))]);
  await settle();
  assert.equal(reported.get('t1')?.at(-1), 'SHUTDOWN');
  worker.update([change(assigned('t1', TaskState.RUNNING))]);
  await settle();
  assert.equal(reported.get('t1')?.at(-1), 'SHUTDOWN');
});

test('a failed removal is retried, even after a restart', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-worker-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, 'tasks.db');
  const first = setUp(t, path);
  first.executor.made = (controller) => {
    controller.removing = async () => {
      throw new Error('device is busy');
    };
  };
  first.worker.update([change(assigned('t1'))]);
  await settle();
  first.worker.update([change(assigned('t1'), REMOVE)]);
  await settle();
  await first.clock.advanceAsync(1_000);
  assert.equal(first.executor.controllers.get('t1')?.calls.filter((call) => call === 'remove').length, 2);
  await first.worker.close();

  const second = setUp(t, path);
  second.worker.start();
  await settle();
  assert.deepEqual(second.executor.controllers.get('t1')?.calls, ['update', 'shutdown', 'remove']);
  assert.deepEqual(second.database.tasks(), []);
});

test('a task without a controller is rejected', async (t) => {
  const { worker, executor, database } = setUp(t);
  executor.made = () => {
    throw new Error('unsupported runtime');
  };
  worker.update([change(assigned('t1'))]);
  const [kept] = database.tasks();
  assert.equal(kept?.task.status?.state, TaskState.REJECTED);
  assert.equal(kept?.task.status?.message, 'resolving controller failed');
  assert.equal(kept?.task.status?.err, 'unsupported runtime');
});

test('after a complete list, exactly the statuses that the manager lacks are reported again', async (t) => {
  const { worker, reported } = setUp(t);
  worker.update(['stored', 'behind', 'other-error', 'without'].map((id) => change(assigned(id))));
  await settle();
  const known = (id: string, fields: object) => {
    const { task } = worker.managers().find(({ task }) => task.id === id) ?? assert.fail(id);
    const applied = { appliedBy: 'leader', appliedAt: { seconds: 1n } };
    return {
      ...task,
      status: create(TaskStatusSchema, { ...task.status, $typeName: undefined, ...applied, ...fields }),
    };
  };
  const list = [
    known('stored', {}),
    known('behind', { state: TaskState.STARTING }),
    known('other-error', { err: 'an earlier one' }),
    { ...known('without', {}), status: undefined },
  ];
  reported.clear();
  worker.assign(list.map((task) => change(task)));
  await settle();
  assert.deepEqual(Object.fromEntries(reported), {
    behind: ['RUNNING'],
    'other-error': ['RUNNING'],
    without: ['RUNNING'],
  });
});

test('a rejection that the manager has missed is reported again', async (t) => {
  const { worker, executor, reported } = setUp(t);
  t.mock.method(executor, 'controller', () => assert.fail('unsupported runtime'));
  for (const _session of [1, 2]) worker.assign([change(assigned('t1'))]);
  assert.deepEqual(reported.get('t1'), ['REJECTED', 'REJECTED']);
});

test('a running task of the former engine starts again once, and other running tasks do not', async (t) => {
  const { worker, executor } = setUp(t);
  const states = { moved: TaskState.RUNNING, 'moved-ended': TaskState.COMPLETE, other: TaskState.RUNNING };
  const changes = Object.entries(states).map(([id, state]) =>
    change(create(TaskSchema, { id, desiredState: TaskState.RUNNING, status: { state } })),
  );
  for (const _session of [1, 2]) {
    worker.assign(changes);
    await settle();
  }
  const calls = Object.keys(states).map((id) => executor.controllers.get(id)?.calls);
  assert.deepEqual(calls, [['prepare', 'start', 'wait'], [], ['wait']]);
});

test('with a full disk, new tasks are rejected, and running ones still stop and are removed', async (t) => {
  const { worker, executor, database, reported, reports } = setUp(t);
  worker.update([change(assigned('stopped')), change(assigned('removed'))]);
  await settle();
  for (const method of ['putTask', 'putStatus', 'unassign'] as const)
    t.mock.method(database, method, () => assert.fail('database or disk is full'));
  worker.assign([change(assigned('stopped', TaskState.SHUTDOWN)), change(assigned('new'))]);
  await settle();
  assert.equal(reported.get('stopped')?.at(-1), 'SHUTDOWN');
  assert.deepEqual(executor.controllers.get('removed')?.calls.slice(-2), ['shutdown', 'remove']);
  assert.deepEqual(reported.get('new'), ['REJECTED']);
  assert.ok(reports.includes('REJECTED this node cannot store the task: database or disk is full'), reports.join());
  assert.equal(executor.controllers.has('new'), false);
});

test("a task that does not start names its host's problem", async (t) => {
  const { worker, executor, reports } = setUp(t);
  const unfit = { subject: 'runc does not work', remedy: '' };
  Object.assign(executor, { fitness: { unfit, check: async () => unfit } });
  executor.made = (controller) => {
    controller.starting = () => Promise.reject(new Error('exit status 127'));
  };
  worker.update([change(assigned('t1'))]);
  await settle();
  assert.equal(reports.at(-1), 'FAILED exit status 127 (this node cannot start tasks: runc does not work)');
});
