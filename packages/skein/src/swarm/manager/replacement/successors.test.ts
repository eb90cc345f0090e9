import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ImageReport_State as Fetch } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import {
  NodeSpec_Availability as Availability,
  EndpointSpecSchema,
  SecretSpecSchema,
} from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  NetworkAttachmentConfigSchema,
  NodeStatus_State,
  UpdateConfig_UpdateOrder as Order,
  PortConfig_PublishMode,
  ResourceRequirementsSchema,
  SecretReferenceSchema,
  UpdateStatus_UpdateState as State,
  TaskState,
  UnfitnessSchema,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, setImage, TestCluster, withoutFeatures } from '../testing/cluster.ts';
import { MovingCluster } from '../testing/moving-cluster.ts';
import { type Change, constrain, containerOf, label, taskOf, withVolumes } from '../testing/volume-specs.ts';

const ready = { state: Fetch.READY, text: '' };
const pulling = { state: Fetch.FETCHING, text: 'pulling web:2: 1MB of 300MB' };
const missing = { state: Fetch.FAILED, text: 'No such image' };

function scene(options: Parameters<typeof serviceSpec>[1] = {}) {
  const cluster = new TestCluster();
  for (const id of ['n2', 'n3']) cluster.addNode(id);
  const { id } = cluster.control.createService(serviceSpec('web', { image: 'web:1', ...options }));
  cluster.run(3_000);
  const first = cluster.running(id).map((task) => task.id);
  return {
    cluster,
    id,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
    task: () => cluster.running(id)[0] ?? assert.fail('no task runs'),
    status: () => cluster.service(id).updateStatus ?? assert.fail('no update'),
    images: () => cluster.running(id).map(({ spec }) => containerOf(spec).image),
    assertUntouched: () =>
      assert.deepEqual(
        cluster.tasks(id).map((task) => [task.id, task.desiredState]),
        first.map((each) => [each, TaskState.RUNNING]),
      ),
    deploy(image: string, change?: Change) {
      cluster.update(id, (spec) => {
        setImage(spec, image);
        change?.(spec);
      });
    },
    /** The registry's answer for web:2. */
    answer(report: (nodeId: string) => typeof ready) {
      cluster.fetches = (image, nodeId) => (image === 'web:2' ? report(nodeId) : ready);
    },
    drain: (nodeId: string) =>
      cluster.changeNode(nodeId, ({ spec }) => Object.assign(spec ?? {}, { availability: Availability.DRAIN })),
    spares: () => ['n1', 'n2', 'n3'].filter((node) => cluster.orders.of(node).some(({ isSpare }) => isSpare)),
  };
}
const config =
  (fields: Parameters<typeof create<typeof UpdateConfigSchema>>[1]): Change =>
  (spec) => {
    spec.update = create(UpdateConfigSchema, fields);
  };

test('an update keeps the task while the image is pulled, and its status says so', async () => {
  await using s = scene();
  s.answer(() => pulling);
  s.deploy('web:2');
  s.cluster.run(1_000);
  const version = s.cluster.service(s.id).meta?.version?.index;
  s.answer(() => ({ ...pulling, text: 'pulling web:2: 2MB of 300MB' }));
  s.cluster.run(600_000, 500);
  s.assertUntouched();
  assert.match(s.task().status?.err ?? '', /^waits for its successor: host-n\d is pulling web:2: 2MB of 300MB$/);
  assert.equal(s.cluster.service(s.id).meta?.version?.index, version, 'a write would make other updates fail');
  const [fetcher] = ['n1', 'n2', 'n3'].filter((node) => s.cluster.orders.of(node).some(({ isSpare }) => !isSpare));
  s.answer(() => ready);
  s.cluster.run(10_000);
  assert.deepEqual([s.images(), s.task().nodeId, s.status().state], [['web:2'], fetcher, State.COMPLETED]);
});

for (const [name, options] of Object.entries({
  'one replica': {},
  'three replicas at once': { replicas: 3, change: config({ parallelism: 0n }) },
  'start-first': { change: config({ parallelism: 1n, order: Order.START_FIRST }) },
  'failure_action continue': { change: config({ parallelism: 1n, failureAction: FailureAction.CONTINUE }) },
  'a global service': { global: true },
}))
  test(`a missing image stops no task of ${name}`, async () => {
    await using s = scene(options);
    s.answer(() => missing);
    s.deploy('web:2');
    s.cluster.run(5_000);
    s.assertUntouched();
    assert.equal(s.status().state, State.PAUSED);
    assert.match(s.status().message, /^update paused before it stopped a task: host-n\d: No such image$/);
    assert.equal(s.task().status?.err, '');
  });

test('with failure_action rollback, a missing image restores the spec, and clients still see a failure', async () => {
  await using s = scene({ change: config({ parallelism: 1n, failureAction: FailureAction.ROLLBACK }) });
  s.answer(() => missing);
  s.deploy('web:2');
  s.cluster.run(20_000);
  s.assertUntouched();
  assert.equal(containerOf(s.cluster.service(s.id).spec?.task).image, 'web:1');
  assert.equal(s.status().state, State.ROLLBACK_PAUSED);
  assert.match(s.status().message, /No such image/);
});

test('after a refused update, a crash and a drain bring back the image that works', async () => {
  await using s = scene();
  s.answer(() => missing);
  s.deploy('web:2');
  s.cluster.run(5_000);
  s.cluster.report(s.task().id, TaskState.FAILED);
  s.cluster.run(10_000);
  assert.deepEqual(s.images(), ['web:1']);
  const { nodeId } = s.task();
  s.drain(nodeId);
  s.cluster.run(10_000);
  assert.deepEqual([s.images(), s.task().nodeId === nodeId], [['web:1'], false]);
  s.answer(() => ready);
  s.deploy('web:2');
  s.cluster.run(10_000);
  assert.deepEqual(s.images(), ['web:2']);
});

test('after a refused update of a global service, a new node gets the image that works', async () => {
  await using s = scene({ global: true });
  s.answer(() => missing);
  s.deploy('web:2');
  s.cluster.run(5_000);
  s.cluster.addNode('n4');
  s.cluster.run(5_000);
  assert.deepEqual(s.images(), Array(4).fill('web:1'));
});

test('after several refused updates, a rollback leads to the spec that runs', async () => {
  await using s = scene();
  s.answer(() => missing);
  for (let attempt = 0; attempt < 3; attempt++) {
    s.deploy('web:2');
    s.cluster.run(5_000);
  }
  assert.equal(containerOf(s.cluster.service(s.id).previousSpec?.task).image, 'web:1');
});

test('after a refused update, the secrets of the running task cannot be removed', async () => {
  await using s = scene();
  const { control } = s.cluster;
  const { id } = control.createSecret(
    create(SecretSpecSchema, { annotations: { name: 'key' }, data: Buffer.from('1') }),
  );
  const reference = create(SecretReferenceSchema, {
    secretId: id,
    secretName: 'key',
    file: { name: 'key', uid: '0', gid: '0' },
  });
  s.deploy('web:1', ({ task }) => containerOf(task).secrets.push(reference));
  s.cluster.run(10_000);
  s.answer(() => missing);
  s.deploy('web:2', ({ task }) => containerOf(task).secrets.pop());
  s.cluster.run(5_000);
  assert.throws(() => control.removeSecret(id), /in use by the following service: web/);
});

for (const global of [false, true])
  for (const [outcome, image, state] of [
    [ready, 'web:2', State.COMPLETED],
    [missing, 'web:1', State.PAUSED],
  ] as const)
    test(`a task${global ? ' of a global service' : ''} that crashes during the pull returns, and the update ends with ${image}`, async () => {
      await using s = scene({ global });
      const distinct = () => [s.images().length, ...new Set(s.images())];
      const count = s.images().length;
      s.answer(() => pulling);
      s.deploy('web:2');
      s.cluster.run(5_000);
      for (let crash = 0; crash < 3; crash++) {
        s.cluster.report(s.task().id, TaskState.FAILED);
        s.cluster.run(10_000);
        assert.deepEqual([distinct(), s.status().state], [[count, 'web:1'], State.UPDATING]);
      }
      s.answer(() => outcome);
      s.cluster.run(20_000);
      assert.deepEqual([distinct(), s.status().state], [[count, image], state]);
    });

for (const [outcome, state] of [
  [TaskState.RUNNING, State.COMPLETED],
  [TaskState.REJECTED, State.ROLLBACK_PAUSED],
] as const)
  test(`under a new leader, an update whose task crashes during the pull ends when its restart is ${TaskState[outcome]}`, async () => {
    await using s = scene();
    s.answer(() => pulling);
    s.deploy('web:2');
    s.cluster.run(5_000);
    s.cluster.behaviour = () => undefined;
    s.cluster.report(s.task().id, TaskState.FAILED);
    await s.cluster.restartLoops();
    s.cluster.run(30_000);
    assert.equal(s.status().state, State.UPDATING);
    s.cluster.behaviour = () => outcome;
    s.cluster.run(10_000);
    assert.equal(s.status().state, state);
  });

test('a later deployment replaces the one that waits, and ends its pull', async () => {
  await using s = scene();
  s.answer(() => pulling);
  s.deploy('web:2');
  s.cluster.run(5_000);
  s.deploy('web:3');
  s.cluster.run(10_000);
  assert.deepEqual([s.images(), s.cluster.tasks(s.id).length], [['web:3'], 2]);
  const ordered = ['n1', 'n2', 'n3'].flatMap((node) =>
    s.cluster.orders.of(node).map(({ container }) => container?.image),
  );
  assert.deepEqual(new Set(ordered), new Set(['web:3']));
});

test('a return to the running spec takes the wait out of the status', async () => {
  await using s = scene();
  s.answer(() => pulling);
  s.deploy('web:2');
  s.cluster.run(5_000);
  s.deploy('web:1');
  s.cluster.run(1_000);
  s.assertUntouched();
  assert.equal(s.task().status?.err, '');
});

test('another node takes the successor if one cannot get the image, and a new leader continues', async () => {
  await using s = scene();
  s.answer((nodeId) => (nodeId === 'n3' ? pulling : missing));
  s.deploy('web:2');
  s.cluster.run(5_000);
  await s.cluster.restartLoops();
  s.cluster.run(5_000);
  s.assertUntouched();
  s.answer((nodeId) => (nodeId === 'n3' ? ready : missing));
  s.cluster.run(10_000);
  assert.deepEqual([s.images(), s.task().nodeId], [['web:2'], 'n3']);
});

test('all nodes of a global service have the image before its first task stops', async () => {
  await using s = scene({ global: true });
  s.answer((nodeId) => (nodeId === 'n3' ? pulling : ready));
  s.deploy('web:2');
  s.cluster.run(20_000);
  s.assertUntouched();
  s.answer(() => ready);
  s.cluster.run(10_000);
  assert.deepEqual(s.images(), ['web:2', 'web:2', 'web:2']);
});

const reserve =
  (gigabytes: bigint): Change =>
  (spec) => {
    taskOf(spec).resources = create(ResourceRequirementsSchema, {
      reservations: { memoryBytes: gigabytes * 1024n ** 3n },
    });
  };
const hostPort: Change = (spec) => {
  const ports = [{ targetPort: 80, publishedPort: 80, publishMode: PortConfig_PublishMode.HOST }];
  spec.endpoint = create(EndpointSpecSchema, { ports });
};

for (const [name, change, cause] of [
  [
    'a constraint that no node meets',
    constrain('node.labels.disk==ssd'),
    /not satisfied on 3 nodes.*node.labels.disk==ssd$/,
  ],
  ['a reservation that no node has', reserve(9n), /insufficient resources on 3 nodes.*9216 MiB$/],
] as const)
  test(`${name} stops no task`, async () => {
    await using s = scene();
    s.deploy('web:2', change);
    s.cluster.run(10_000);
    s.assertUntouched();
    assert.match(s.status().message, cause);
  });

test('a network without addresses stops no task, unless the task has one there', async () => {
  await using s = scene();
  const target = s.cluster.createNetwork('small', '10.9.0.0/29');
  const filler = s.cluster.control.createService(serviceSpec('filler', { replicas: 2, networks: [target] })).id;
  s.cluster.run(3_000);
  s.deploy('web:2', (spec) => taskOf(spec).networks.push(create(NetworkAttachmentConfigSchema, { target })));
  s.cluster.run(10_000);
  s.assertUntouched();
  assert.match(s.status().message, /no addresses? left/);
  s.cluster.update(filler, (spec) => setImage(spec, 'filler:2'));
  s.cluster.run(30_000);
  assert.equal(s.cluster.service(filler).updateStatus?.state, State.COMPLETED);
});

for (const [name, change] of Object.entries({ port: hostPort, reservation: reserve(6n) }))
  for (const replicas of [1, 3])
    test(`the successors of ${replicas} tasks wait for the ${name} on the nodes that have the image`, async () => {
      await using s = scene({ replicas, change });
      const fetchers = new Set<string>();
      s.answer((nodeId) => {
        fetchers.add(nodeId);
        return ready;
      });
      s.cluster.store.watch(() => {
        for (const { nodeId, spec } of s.cluster.tasks(s.id))
          if (nodeId && containerOf(spec).image === 'web:2' && !fetchers.has(nodeId))
            s.cluster.failures.push(new Error(`${nodeId} lacks the image`));
      });
      s.cluster.stops = () => s.cluster.clock.elapsed() % 3_000 === 0;
      s.deploy('web:2');
      s.cluster.run(30_000);
      s.cluster.checkFailures();
      assert.deepEqual(s.images(), Array(replicas).fill('web:2'));
    });

test('with skein.image-first=false, a task stops first, and no node is told to fetch', async () => {
  await using s = scene({ change: label('skein.image-first', 'false') });
  const old = s.task().id;
  s.cluster.fetches = () => assert.fail('an order');
  s.deploy('web:2');
  s.cluster.run(100);
  assert.equal(s.cluster.tasks(s.id).find(({ id }) => id === old)?.desiredState, TaskState.SHUTDOWN);
  s.cluster.run(5_000);
});

const limitMemory: Change = ({ task }) =>
  Object.assign(task ?? {}, { resources: create(ResourceRequirementsSchema, { limits: { memoryBytes: 1n << 27n } }) });
const limitPids: Change = ({ task }) => Object.assign(containerOf(task), { pidsLimit: 20n });

for (const global of [false, true])
  for (const [name, image, change, stops] of [
    ['a limit of memory', 'web:1', limitMemory, true],
    ['a limit of processes', 'web:1', limitPids, true],
    ['a limit and an image', 'web:2', limitPids, false],
    ['a variable', 'web:1', (({ task }) => containerOf(task).env.push('A=1')) as Change, false],
  ] as const)
    test(`where no node can start tasks, ${name} ${stops ? 'stops a' : 'stops no'} task${global ? ' of a global service' : ''}`, async () => {
      await using s = scene({ global });
      const setUnfit = (subject?: string) => {
        const unfit = subject ? create(UnfitnessSchema, { subject }) : undefined;
        for (const id of ['n1', 'n2', 'n3'])
          s.cluster.changeNode(id, ({ status }) => Object.assign(status ?? {}, { unfit }));
        s.cluster.fetches = () => (subject ? { state: Fetch.FAILED, text: subject } : ready);
      };
      const count = s.images().length;
      setUnfit('it has no threads left');
      s.deploy(image, change);
      s.cluster.run(10_000);
      assert.deepEqual(
        [s.images().length, s.status().state],
        stops ? [count - 1, State.UPDATING] : [count, State.PAUSED],
      );
      setUnfit();
      s.cluster.run(20_000);
      assert.deepEqual([s.images().length, s.status().state], [count, stops ? State.COMPLETED : State.PAUSED]);
    });

test('nodes that take no orders are updated as with Docker', async () => {
  await using s = scene();
  for (const id of ['n1', 'n2', 'n3']) s.cluster.changeNode(id, withoutFeatures);
  s.answer(() => pulling);
  s.deploy('web:2');
  s.cluster.run(10_000);
  assert.deepEqual([s.images(), s.spares()], [['web:2'], []]);
});

test('a drained node keeps a task until another node has its image', async () => {
  await using s = scene({ replicas: 2 });
  const { id, nodeId } = s.task();
  const own = () => s.cluster.tasks(s.id).find((task) => task.id === id);
  s.cluster.fetches = () => ({ ...missing, text: 'the login has expired' });
  s.drain(nodeId);
  s.cluster.run(30_000);
  s.assertUntouched();
  assert.match(own()?.status?.err ?? '', /waits for its successor: host-n\d: the login has expired/);
  s.cluster.fetches = () => ready;
  s.cluster.run(70_000);
  assert.equal(own()?.desiredState, TaskState.SHUTDOWN);
  assert.equal(s.cluster.running(s.id).length, 2);
});

test('a drained node stops a task that no other node can run', async () => {
  await using s = scene({ change: constrain('node.id==n2') });
  s.drain('n2');
  s.cluster.run(300);
  assert.deepEqual(s.cluster.running(s.id), []);
});

test('one other node keeps the image of a single replica, and takes it over, also under a new leader', async () => {
  await using s = scene();
  const [spare, ...more] = s.spares();
  assert.deepEqual([spare === undefined, spare === s.task().nodeId, more], [false, false, []]);
  // The scheduler would prefer the third node now.
  s.cluster.control.createService(serviceSpec('other', { replicas: 2, change: constrain(`node.id==${spare}`) }));
  s.cluster.run(1_000);
  const { nodeId } = s.task();
  await s.cluster.restartLoops();
  s.cluster.changeNode(nodeId, ({ status }) => Object.assign(status ?? {}, { state: NodeStatus_State.DOWN }));
  s.cluster.run(5_000);
  assert.equal(s.task().nodeId, spare);
  assert.deepEqual(
    s.spares(),
    ['n1', 'n2', 'n3'].filter((id) => id !== spare && id !== nodeId),
  );
  s.cluster.control.removeService(s.id);
  s.cluster.run(2_000);
  assert.deepEqual(s.spares(), []);
});

test('a spare image goes to another node if the first has no room', async () => {
  await using s = scene();
  const [full] = s.spares();
  s.cluster.fetches = (_, nodeId) => (nodeId === full ? missing : ready);
  s.cluster.run(15_000);
  assert.deepEqual(
    s.spares(),
    ['n1', 'n2', 'n3'].filter((id) => id !== full && id !== s.task().nodeId),
  );
});

for (const [name, change] of Object.entries<Change>({
  'several replicas': (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 2n }),
  'a constraint to one node': constrain('node.id==n2'),
  'skein.failover=never': label('skein.failover', 'never'),
  'a volume': (spec) => Object.assign(spec, { task: withVolumes('web', ['data']).task }),
}))
  test(`a service with ${name} has no spare image`, async () => {
    await using s = scene({ change });
    assert.deepEqual([s.images().length > 0, s.spares()], [true, []]);
  });

async function withDatabase() {
  const cluster = await MovingCluster.with(withVolumes('db', ['data'], { policy: 'wait' }));
  return { cluster, db: cluster.running()[0] ?? assert.fail() };
}

test("an update of a database asks only its data's node, and a constraint away from there stops nothing", async () => {
  const { cluster, db } = await withDatabase();
  await using _ = cluster;
  const isPaused = () => cluster.service(db.serviceId).updateStatus?.state === State.PAUSED;
  cluster.fetches = (_, nodeId) => (nodeId === 'n1' ? missing : assert.fail(`${nodeId} is asked`));
  cluster.update(db.serviceId, (spec) => setImage(spec, 'db:2'));
  await cluster.until('the update is refused', isPaused);
  cluster.fetches = () => ready;
  cluster.update(db.serviceId, constrain('node.id==n2'));
  await cluster.until('the update is refused', isPaused);
  assert.match(cluster.service(db.serviceId).updateStatus?.message ?? '', /volume data/);
  assert.deepEqual(
    cluster.running().map(({ id }) => id),
    [db.id],
  );
  cluster.update(db.serviceId, constrain());
  await cluster.until('the update ends', () => cluster.service(db.serviceId).updateStatus?.state === State.COMPLETED);
  assert.equal(cluster.running()[0]?.nodeId, 'n1');
});

test('a move of a volume fails before its task stops if the target cannot get the image', async () => {
  const { cluster, db } = await withDatabase();
  await using _ = cluster;
  cluster.fetches = () => missing;
  await cluster.startMove('n2');
  await cluster.until('the move ends', () => cluster.isQuiet);
  assert.deepEqual([cluster.move.error, cluster.tasks().map(({ id }) => id)], ['host-n2: No such image', [db.id]]);
});

test('"node drain" fails before it changes anything if no other node can get an image', async () => {
  const { cluster } = await withDatabase();
  await using _ = cluster;
  const web = cluster.control.createService(serviceSpec('web', { image: 'web:1', replicas: 3 })).id;
  await cluster.until('web runs', () => cluster.running(web).length === 3);
  cluster.fetches = (image) => (image === 'web:1' ? missing : ready);
  await cluster.finish(cluster.drains.start('n1', false, cluster.signal));
  await cluster.until('the drain fails', () => cluster.drains.inspect('n1').Phase === 'failed');
  assert.match(
    cluster.drains.inspect('n1').Message,
    /^web.\d could not start on another node: host-n\d: No such image$/,
  );
  assert.deepEqual(
    [cluster.moves, cluster.tasks().length, cluster.node('n1').spec?.availability],
    [[], 4, Availability.ACTIVE],
  );
});
