import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { durationFromMs, timestampMs } from '@bufbuild/protobuf/wkt';
import { ScheduleStatus_Run as Run, ServiceSchema, type Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  RestartPolicy_RestartCondition as Condition,
  NodeStatus_State,
  PlacementSchema,
  RestartPolicySchema,
  TaskState,
  UpdateStatus_UpdateState as UpdateState,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { stateOf } from '../../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../../testing/cluster.ts';

const minute = 60_000;
const hour = 60 * minute;
type Change = (spec: ServiceSpec) => void;

const force: Change = ({ task }) => task && task.forceUpdate++;
const asGlobal: Change = (spec) => {
  spec.mode = create(ServiceSpecSchema, { mode: { case: 'globalJob', value: {} } }).mode;
};
const restarting =
  (condition: Condition, maxAttempts = 0n, delayMs = 0): Change =>
  ({ task }) => {
    if (task) task.restart = create(RestartPolicySchema, { condition, maxAttempts, delay: durationFromMs(delayMs) });
  };
const placed =
  (...constraints: string[]): Change =>
  ({ task }) => {
    if (task) task.placement = create(PlacementSchema, { constraints });
  };
const scheduled =
  (expression: string): Change =>
  ({ annotations }) => {
    if (annotations) annotations.labels['skein.schedule'] = expression;
  };

/** A job that is due each minute, created half a minute before its first run. Its tasks complete at once. */
function setUp(context: TestContext, ...changes: Change[]) {
  const cluster = new TestCluster();
  context.after(() => cluster[Symbol.asyncDispose]());
  const { clock } = cluster;
  clock.advance(minute - (clock.date() % minute) + minute / 2);
  const date = clock.date;
  let jumpMs = 0;
  clock.date = () => date() + jumpMs;
  const started: Task[] = [];
  const ending = (state: TaskState): void => {
    cluster.behaviour = (task) => {
      started.push(task);
      return state;
    };
  };
  ending(TaskState.COMPLETE);
  const { mode } = create(ServiceSpecSchema, {
    mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
  });
  const spec = serviceSpec('job', { mode, change: scheduled('* * * * *') });
  for (const change of changes) change(spec);
  const { id } = cluster.control.createService(spec);
  const running = (): Task[] => cluster.tasks(id).filter((task) => stateOf(task) === TaskState.RUNNING);
  return {
    cluster,
    id,
    ending,
    running,
    /** The iteration of each task that has started. */
    runs: () => started.map(({ jobIteration }) => Number(jobIteration?.index)),
    pass: (ms: number) => cluster.run(ms, 1_000),
    update: (change: Change) => cluster.update(id, change),
    status: () => cluster.service(id).scheduleStatus ?? assert.fail('no schedule'),
    answer: () => cluster.service(id).updateStatus?.state,
    complete: () => cluster.report(running()[0]?.id ?? '', TaskState.COMPLETE),
    setClock: (ms: number) => {
      jumpMs = ms;
    },
  };
}

test('a job runs at its due times only, and its history stays bounded', (context) => {
  const { cluster, id, pass, runs, update, answer } = setUp(context);
  update((spec) => setImage(spec, 'other'));
  pass(29_000);
  assert.deepEqual([runs(), answer()], [[], UpdateState.COMPLETED]);
  pass(2_000);
  update((spec) => setImage(spec, 'third'));
  pass(30_000);
  assert.deepEqual(runs(), [1]);
  pass(9 * minute);
  assert.deepEqual(runs(), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  assert.equal(cluster.tasks(id).length, 5);
});

test('no run is repeated or lost, whenever the leader changes', async (context) => {
  const { cluster, pass, runs } = setUp(context);
  for (let second = 0; second < 120; second++) {
    pass(1_000);
    await cluster.restartLoops();
  }
  assert.deepEqual(runs(), [1, 2]);
});

test('due times without a leader become one late run, which counts as missed until it completes', async (context) => {
  const { cluster, pass, runs, status, ending, complete, setClock } = setUp(context);
  const { next } = status();
  ending(TaskState.RUNNING);
  setClock(5 * hour);
  await cluster.restartLoops();
  pass(5_000);
  assert.deepEqual([runs(), status().missed], [[1], next]);
  complete();
  pass(5_000);
  assert.deepEqual([runs(), status().missed, status().run], [[1], undefined, Run.COMPLETE]);
});

test('a clock that jumps ahead is noticed, and one that is set back repeats no run', (context) => {
  const { pass, runs, update, setClock } = setUp(context, scheduled('0 * * * *'));
  pass(1_000);
  setClock(24 * hour);
  pass(12_000);
  assert.deepEqual(runs(), [1]);
  setClock(0);
  update(scheduled('* * * * *'));
  pass(5 * minute);
  assert.deepEqual(runs(), [1]);
  update(force);
  pass(minute);
  assert.deepEqual(runs(), [1, 2, 3]);
});

test('attempts are counted after the clock was set back', (context) => {
  const { pass, runs, update, ending, setClock } = setUp(context, restarting(Condition.ANY, 2n));
  pass(3 * minute);
  setClock(-hour);
  ending(TaskState.FAILED);
  update(force);
  pass(20_000);
  assert.deepEqual(runs(), [1, 2, 3, 4, 4, 4]);
});

test('a due run waits for the former one, which an update does not disturb', (context) => {
  const { pass, runs, update, ending, complete, running } = setUp(context);
  ending(TaskState.RUNNING);
  pass(minute);
  update((spec) => setImage(spec, 'other'));
  pass(3 * minute);
  assert.deepEqual([runs(), running().length], [[1], 1]);
  ending(TaskState.COMPLETE);
  complete();
  pass(10_000);
  assert.deepEqual(runs(), [1, 2]);
});

test('a forced run begins when the former one has stopped, and a rollback forces none', (context) => {
  const { cluster, id, pass, runs, update, ending, answer } = setUp(context);
  ending(TaskState.RUNNING);
  pass(minute);
  cluster.stops = () => false;
  update(force);
  pass(5 * minute);
  assert.deepEqual([runs(), answer()], [[1], undefined]);
  cluster.stops = () => true;
  ending(TaskState.COMPLETE);
  pass(10_000);
  assert.deepEqual([runs(), answer()], [[1, 2, 3], UpdateState.COMPLETED]);
  for (let count = 0; count < 2; count++) {
    const { meta, spec = assert.fail() } = cluster.service(id);
    cluster.control.updateService(id, meta?.version?.index ?? 0n, spec, { rollback: 'previous' });
    pass(2_000);
  }
  assert.deepEqual(runs(), [1, 2, 3]);
});

test('nothing starts beside a task on an unreachable node, until that node is removed', (context) => {
  const { cluster, pass, runs, update, ending } = setUp(context, placed('node.id!=n1'));
  cluster.addNode('n2');
  ending(TaskState.RUNNING);
  pass(40_000);
  cluster.addNode('n3');
  cluster.changeNode('n2', ({ status }) => status && Object.assign(status, { state: NodeStatus_State.DOWN }));
  pass(3 * minute);
  update(force);
  pass(3 * minute);
  assert.deepEqual(runs(), [1]);
  cluster.store.update((tx) => tx.delete('node', 'n2'));
  pass(5_000);
  assert.deepEqual(runs(), [1, 2]);
});

for (const delayMs of [0, 5_000, hour])
  test(`retries after ${delayMs} ms end with the next due time, and a good run clears the failure`, (context) => {
    const { cluster, id, pass, runs, status, ending } = setUp(context, restarting(Condition.ANY, 0n, delayMs));
    ending(TaskState.FAILED);
    pass(3 * minute);
    assert.deepEqual([...new Set(runs())], [1, 2, 3]);
    assert.notEqual(status().failure, '');
    assert.ok(cluster.tasks(id).length <= 6, `${cluster.tasks(id).length} tasks`);
    ending(TaskState.COMPLETE);
    pass(minute);
    assert.deepEqual([status().failure, status().run], ['', Run.COMPLETE]);
  });

test('a client that forced a run waits for limited retries only', (context) => {
  const { pass, update, ending, answer, status } = setUp(context, restarting(Condition.ANY, 1n, 5_000));
  ending(TaskState.FAILED);
  update(force);
  pass(3_000);
  assert.equal(answer(), undefined);
  pass(5_000);
  assert.deepEqual([answer(), status().run], [UpdateState.PAUSED, Run.FAILED]);
  update(restarting(Condition.ANY));
  update(force);
  pass(3_000);
  assert.deepEqual([answer(), status().run], [UpdateState.PAUSED, Run.RUNNING]);
});

test('an update corrects the constraints of a run that has no node', (context) => {
  const { pass, runs, update } = setUp(context, placed('node.id==typo'));
  pass(40_000);
  update(placed());
  pass(5_000);
  assert.deepEqual(runs(), [1]);
});

test('a global job fails without a node, and a new node waits for the next run', (context) => {
  const { cluster, pass, runs, status } = setUp(context, asGlobal, placed('node.id!=n1'));
  pass(40_000);
  assert.match(status().failure, /^it had no task/);
  for (const id of ['n2', 'n3']) cluster.addNode(id);
  pass(10_000);
  assert.deepEqual(runs(), []);
  pass(minute);
  assert.deepEqual([runs(), status().run], [[2, 2], Run.COMPLETE]);
});

test('a run completes when all its slots have', (context) => {
  const { pass, runs, status } = setUp(context, ({ mode }) =>
    Object.assign(mode.value ?? {}, { totalCompletions: 3n }),
  );
  pass(30_000);
  assert.deepEqual([runs(), status().run], [[1], Run.RUNNING]);
  pass(10_000);
  assert.deepEqual([runs(), status().run], [[1, 1, 1], Run.COMPLETE]);
});

test('without its label a job is an ordinary one, and a label that another manager stored takes effect', (context) => {
  const { cluster, id, pass, runs, update, status, answer } = setUp(context);
  update(({ annotations }) => delete annotations?.labels['skein.schedule']);
  pass(2 * minute);
  assert.deepEqual([runs(), answer(), cluster.service(id).scheduleStatus], [[1], undefined, undefined]);
  const service = clone(ServiceSchema, cluster.service(id));
  scheduled('* * * * *')(service.spec ?? assert.fail());
  cluster.store.update((tx) => tx.update('service', service));
  pass(10_000);
  assert.deepEqual([runs(), timestampMs(status().next ?? assert.fail())], [[1], cluster.clock.date() + 20_000]);
  pass(30_000);
  assert.deepEqual(runs(), [1, 2]);
});
