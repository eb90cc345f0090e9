import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { type ContainerSpecSchema, TaskSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Consistency, Mount_Type, NetworkAttachmentConfigSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';

type Container = MessageInitShape<typeof ContainerSpecSchema>;

const taskOf = (container: Container) => {
  const task = create(TaskSpecSchema, { runtime: { case: 'container', value: container } });
  if (task.runtime.case === 'container') task.runtime.value.image = 'web';
  return task;
};

async function restarts(before: Container, after: Container): Promise<boolean> {
  await using cluster = new TestCluster();
  const { id } = cluster.control.createService({ ...serviceSpec('web'), task: taskOf(before) });
  cluster.run(500);
  const first = cluster.running(id)[0]?.id;
  assert.ok(first);
  cluster.update(id, (spec) => Object.assign(spec, { task: taskOf(after) }));
  cluster.run(7000);
  return cluster.running(id)[0]?.id !== first;
}

const [a, z] = [
  { source: '/a', target: '/a' },
  { source: '/z', target: '/z' },
];

test('a spec that another client has only reordered restarts no task', async () => {
  assert.equal(await restarts({ mounts: [a, z] }, { mounts: [z, a] }), false);
  assert.equal(await restarts({ env: ['B=1', 'A=2'] }, { env: ['A=2', 'B=1'] }), false);
  assert.equal(await restarts({ dnsConfig: {}, privileges: {} }, {}), false);
});

test('an order that has a meaning restarts the tasks', async () => {
  assert.equal(await restarts({ env: ['A=1', 'A=2'] }, { env: ['A=2', 'A=1'] }), true);
  assert.equal(await restarts({ args: ['a', 'b'] }, { args: ['b', 'a'] }), true);
  assert.equal(await restarts({ mounts: [a, z] }, { mounts: [{ ...z, readOnly: true }, a] }), true);
});

/** The specs that dockerd 28 and earlier releases of Skein store for the same request. */
const forms: readonly (readonly [Container, Container])[] = [
  [
    {
      healthcheck: {
        test: ['CMD', 'true'],
        interval: { seconds: 5n },
        timeout: {},
        startPeriod: {},
        startInterval: {},
      },
    },
    { healthcheck: { test: ['CMD', 'true'], interval: { seconds: 5n } } },
  ],
  [
    { mounts: [{ type: Mount_Type.TMPFS, target: '/t', tmpfsOptions: { sizeBytes: 1n, options: 'null' } }] },
    { mounts: [{ type: Mount_Type.TMPFS, target: '/t', tmpfsOptions: { sizeBytes: 1n } }] },
  ],
  [{ mounts: [a] }, { mounts: [{ ...a, consistency: Mount_Consistency.CACHED, bindOptions: {} }] }],
];

test('the forms in which dockerd and Skein store one request restart no task', async () => {
  for (const [ofDockerd, ofSkein] of forms) {
    assert.equal(await restarts(ofDockerd, ofSkein), false);
    assert.equal(await restarts(ofSkein, ofDockerd), false);
  }
  const test = ['CMD', 'true'];
  assert.equal(
    await restarts({ healthcheck: { test, timeout: {} } }, { healthcheck: { test, timeout: { seconds: 1n } } }),
    true,
  );
});

test('an update keeps the stored form of values that the API shows alike', async () => {
  for (const [stored, sent] of forms.slice(0, 2).flatMap((pair) => [pair, pair.toReversed()])) {
    await using cluster = new TestCluster();
    const { id, spec } = cluster.control.createService({ ...serviceSpec('web'), task: taskOf(stored ?? {}) });
    cluster.update(id, (next) => Object.assign(next, { task: taskOf(sent ?? {}) }));
    assert.deepEqual(cluster.control.findService(id).spec?.task, spec?.task);
  }
});

test('networks that move from the service into its template restart no task', async () => {
  await using cluster = new TestCluster();
  const target = cluster.createNetwork('back');
  const networks = [create(NetworkAttachmentConfigSchema, { target, aliases: ['db'] })];
  const { id } = cluster.control.createService({ ...serviceSpec('web'), networks });
  cluster.run(500);
  const first = cluster.running(id)[0]?.id;
  assert.ok(first);
  const runningAfter = (moved: typeof networks) => {
    cluster.update(id, (spec) => Object.assign(spec, { networks: [], task: { ...spec.task, networks: moved } }));
    cluster.run(7000);
    return cluster.running(id)[0]?.id;
  };
  assert.equal(runningAfter(networks), first);
  assert.notEqual(runningAfter(networks.map((each) => ({ ...each, aliases: [] }))), first);
});
