import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { ImageReport_State } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  ContainerSpec_PullOptionsSchema,
  EndpointSpecSchema,
  type ServiceSpec,
} from '../../../base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  MountSchema,
  ResourceRequirementsSchema,
  UpdateStatus_UpdateState as State,
  TaskState,
  TaskStatusSchema,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { isWanted } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import { containerOf } from '../testing/volume-specs.ts';

type Change = (spec: ServiceSpec) => void;

const imageOf = ({ spec }: Task) => containerOf(spec).image;
const label =
  (key: string, value: string): Change =>
  (spec) =>
    Object.assign(spec.annotations?.labels ?? {}, { [key]: value });
const site = label('skein.https', 'shop.example.com:8080');
const volume: Change = ({ task }) =>
  containerOf(task).mounts.push(create(MountSchema, { type: Mount_Type.VOLUME, source: 'data', target: '/data' }));
/** Chooses `pause` and `stop-first`. */
const asDocker: Change = (spec) => {
  spec.update = create(UpdateConfigSchema, { parallelism: 1n });
};
const replicas =
  (count: number): Change =>
  ({ mode }) =>
    Object.assign(mode.value ?? {}, { replicas: BigInt(count) });
const publish =
  (targetPort: number): Change =>
  (spec) => {
    spec.endpoint = create(EndpointSpecSchema, { ports: [{ publishedPort: 81, targetPort }] });
  };

/** The name of an image says what its tasks do: `crash`, `hang`, `rejected`, `worker`, or else listen on 8080 and 9100. */
function scene(...changes: Change[]) {
  const cluster = new TestCluster();
  cluster.fetches = (image) => ({
    state: image === 'typo' ? ImageReport_State.FAILED : ImageReport_State.READY,
    text: '',
  });
  cluster.behaviour = (task) => {
    if (imageOf(task).startsWith('crash')) return TaskState.FAILED;
    if (imageOf(task) === 'rejected') return TaskState.REJECTED;
    const listening = { ports: imageOf(task) === 'worker' ? [] : ['8080/tcp', '9100/tcp'], afterMs: 100_000 };
    const container = imageOf(task) === 'hang' ? { isLate: true } : { listening };
    const timestamp = timestampFromMs(cluster.clock.date());
    const status = create(TaskStatusSchema, { state: TaskState.RUNNING, container, timestamp });
    cluster.store.update((tx) => tx.update('task', { ...task, status }));
    return undefined;
  };
  cluster.stops = (task) => {
    const status = create(TaskStatusSchema, { state: TaskState.SHUTDOWN, container: task.status?.container });
    cluster.store.update((tx) => tx.update('task', { ...task, status }));
    return false;
  };
  const spec = serviceSpec('web', { image: 'one' });
  for (const change of changes) change(spec);
  const { id } = cluster.control.createService(spec);
  cluster.run(1_000);
  const service = () => cluster.service(id);
  let hadGap = false;
  const run = (ms = 20_000): void => {
    for (let left = ms; left > 0; left -= 100) {
      cluster.run(100);
      hadGap ||= !cluster.running(id).some((task) => imageOf(task) !== 'hang');
    }
  };
  const change = (...more: Change[]): void => {
    cluster.update(id, (next) => {
      for (const each of more) each(next);
    });
    run();
  };
  return {
    ...{ cluster, id, service, run, change, hadGap: () => hadGap },
    release: (image: string, ...more: Change[]) => change((next) => setImage(next, image), ...more),
    state: () => [State[service().updateStatus?.state ?? 0], ...cluster.running(id).map(imageOf).sort()].join(' '),
    previous: () => containerOf(service().previousSpec?.task).image,
    expected: () => cluster.tasks(id).find(isWanted)?.expectedPorts,
    rollBack() {
      const { meta, spec: own = assert.fail() } = service();
      cluster.control.updateService(id, meta?.version?.index ?? 0n, own, { rollback: 'previous' });
      run();
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

for (const bad of ['crash', 'hang']) {
  test(`a service without data returns from a release that does "${bad}", and a further rollback changes nothing`, async () => {
    await using s = scene();
    s.release(bad);
    assert.deepEqual([s.state(), s.hadGap()], ['ROLLBACK_COMPLETED one', true]);
    const tasks = s.cluster.running(s.id);
    s.rollBack();
    assert.deepEqual([s.state(), s.cluster.running(s.id)], ['ROLLBACK_COMPLETED one', tasks]);
  });

  test(`a site serves throughout a release that does "${bad}", a good one, and a rollback`, async () => {
    await using s = scene(site);
    s.release(bad);
    assert.equal(s.state(), 'ROLLBACK_COMPLETED one');
    s.release('two');
    assert.equal(s.state(), 'COMPLETED two');
    s.rollBack();
    assert.deepEqual([s.state(), s.hadGap()], ['ROLLBACK_COMPLETED one', false]);
  });

  test(`a service with data stops at a release that does "${bad}", however often it is deployed`, async () => {
    await using s = scene(volume);
    for (const image of [bad, bad, 'crash2']) {
      s.release(image);
      assert.match(s.service().updateStatus?.message ?? '', /^update paused .*"skein service rollback web"/);
    }
    s.rollBack();
    assert.equal(s.state(), 'ROLLBACK_COMPLETED one');
  });
}

test('a site stops first with data, with a chosen order, and without room', async () => {
  const large: Change = ({ task }) =>
    Object.assign(task ?? {}, {
      resources: create(ResourceRequirementsSchema, { reservations: { memoryBytes: 5n * 1024n ** 3n } }),
    });
  for (const reason of [volume, asDocker, large]) {
    await using s = scene(site, reason);
    s.release('two');
    assert.deepEqual([s.state(), s.hadGap()], ['COMPLETED two', true]);
  }
});

test('a site keeps its old task beside one that has paused the update, also after a crash', async () => {
  await using s = scene(site, (spec) => {
    spec.update = create(UpdateConfigSchema, { parallelism: 1n, lacksOrder: true });
  });
  s.release('hang');
  assert.equal(s.state(), 'PAUSED hang one');
  s.cluster.report(s.cluster.running(s.id).find((task) => imageOf(task) === 'one')?.id ?? '', TaskState.FAILED);
  s.run();
  assert.equal(s.state(), 'PAUSED hang one');
});

test('a service does not return to a version that has never run', async () => {
  await using s = scene((spec) => setImage(spec, 'crash'));
  s.release('crash2');
  assert.equal(s.state(), 'PAUSED');
  s.release('two');
  s.release('crash');
  assert.equal(s.state(), 'ROLLBACK_COMPLETED two');
});

test('an unchanged deployment keeps the target of a rollback', async () => {
  await using s = scene();
  s.release('two');
  s.release('two');
  s.change(({ task }) =>
    Object.assign(containerOf(task), { pullOptions: create(ContainerSpec_PullOptionsSchema, { registryAuth: 'new' }) }),
  );
  assert.equal(s.previous(), 'one');
});

test('a paused update whose tasks have recovered is the target of the next rollback', async () => {
  await using s = scene(volume);
  s.cluster.update(s.id, (spec) => setImage(spec, 'two'));
  s.run(1_000);
  s.cluster.report(s.cluster.running(s.id)[0]?.id ?? '', TaskState.FAILED);
  s.run(80_000);
  assert.equal(s.state(), 'PAUSED two');
  s.release('three');
  assert.equal(s.previous(), 'two');
});

test('after a refused update, new replicas get the version that works, and a rollback keeps them', async () => {
  await using s = scene();
  s.release('typo');
  s.change(replicas(3));
  assert.equal(s.state(), 'PAUSED one one one');
  s.rollBack();
  assert.equal(s.state(), 'ROLLBACK_COMPLETED one one one');
});

test('after a paused update, scaling and restarts use the version that works', async () => {
  await using s = scene(asDocker, replicas(2));
  s.release('crash');
  s.change(replicas(4));
  assert.equal(s.state(), 'PAUSED one one one');
  for (const { id } of s.cluster.running(s.id)) s.cluster.report(id, TaskState.FAILED);
  s.run();
  assert.equal(s.state(), 'PAUSED one one one');
});

test('an update fails if only the replica that it adds does', async () => {
  await using s = scene();
  const { behaviour } = s.cluster;
  s.cluster.behaviour = (task) => (task.slot === 2n ? TaskState.STARTING : behaviour(task));
  s.release('two', replicas(2));
  assert.equal(s.state(), 'UPDATING two');
  s.cluster.report(s.cluster.tasks(s.id).find(({ slot }) => slot === 2n)?.id ?? '', TaskState.FAILED);
  s.run();
  assert.equal(s.state(), 'ROLLBACK_COMPLETED one');
});

test('a task is expected at the ports of its predecessor, and where clients are sent', async () => {
  const both = ['8080/tcp', '9100/tcp'];
  for (const [before, after, required, usual] of [
    [[], [], [], both],
    [[publish(8080)], [], ['8080/tcp'], both],
    [[publish(8080)], [publish(3000)], ['3000/tcp'], both],
    [[publish(443)], [], [], both],
    [[site], [label('skein.https', 'shop.example.com:3000')], ['3000/tcp'], both],
    [[label('skein.https', 'a.example.com:8080,b.example.com:1')], [], ['8080/tcp'], both],
    [[], [label('skein.ready', '0')], undefined, undefined],
    [[(spec) => setImage(spec, 'worker')], [], undefined, undefined],
  ] as [Change[], Change[], string[]?, string[]?][]) {
    await using s = scene(...before);
    s.release('two', ...after);
    assert.deepEqual([s.expected()?.required, s.expected()?.usual], [required, usual]);
  }
});

test("a task gets three times its predecessor's start, or the time of the label", async () => {
  await using s = scene(site);
  assert.deepEqual([s.expected()?.required, s.expected()?.timeoutMs], [['8080/tcp'], 180_000]);
  s.release('two');
  assert.equal(s.expected()?.timeoutMs, 300_000);
  s.release('three', label('skein.ready', '20s'));
  assert.equal(s.expected()?.timeoutMs, 20_000);
});

test('a rollback from a server to a worker expects no port', async () => {
  await using s = scene((spec) => setImage(spec, 'worker'));
  s.release('two');
  s.rollBack();
  assert.deepEqual([s.state(), s.expected()], ['ROLLBACK_COMPLETED worker', undefined]);
});

test('a service with data returns only if no later version has started', async () => {
  await using s = scene(volume);
  s.release('rejected');
  assert.equal(s.state(), 'ROLLBACK_COMPLETED one');
  s.release('crash');
  s.release('rejected');
  assert.equal(s.state(), 'PAUSED');
});

test("a site's old task serves until the new one has passed the monitoring", async () => {
  await using s = scene(site);
  const [old] = s.cluster.running(s.id);
  s.cluster.update(s.id, (spec) => setImage(spec, 'two'));
  s.run(4_000);
  s.cluster.report(s.cluster.running(s.id).find((task) => task.id !== old?.id)?.id ?? '', TaskState.FAILED);
  s.run();
  assert.deepEqual([s.state(), s.cluster.running(s.id)[0]?.id], ['ROLLBACK_COMPLETED one', old?.id]);
});

test('a rollback skips a version that has crashed ever since its update', async () => {
  await using s = scene();
  s.release('two');
  for (let crash = 0; crash < 2; crash++) {
    s.cluster.report(s.cluster.running(s.id)[0]?.id ?? '', TaskState.FAILED);
    s.run(10_000);
  }
  s.release('two');
  s.release('crash');
  assert.equal(s.state(), 'ROLLBACK_COMPLETED one');
});

test('a site keeps its route after a wrong port, and after a refused update with another name', async () => {
  await using s = scene(site);
  assert.throws(
    () => s.change(label('skein.https', 'shop.example.com:808')),
    /listens on 8080\/tcp, 9100\/tcp, but not on 808/,
  );
  s.release('typo', label('skein.https', 'new.example.com:8080'));
  assert.deepEqual(
    [s.service().spec?.annotations?.labels['skein.https'], s.hadGap()],
    ['shop.example.com:8080', false],
  );
});

for (const [rounds, target] of [
  [1, 'two'],
  [2, 'one'],
] as const)
  test(`if all tasks of a young release have crashed ${rounds} times, the next one falls back to "${target}"`, async () => {
    await using s = scene(replicas(2));
    s.release('two');
    for (let round = 0; round < rounds; round++) {
      for (const { id } of s.cluster.running(s.id)) s.cluster.report(id, TaskState.FAILED);
      s.run(6_000);
    }
    s.release('crash');
    assert.equal(s.state(), `ROLLBACK_COMPLETED ${target} ${target}`);
  });
