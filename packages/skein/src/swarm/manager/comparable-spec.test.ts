import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { type ContainerSpecSchema, TaskSpecSchema } from '../gen/specs_pb.js';
import { serviceSpec, TestCluster } from './testing/cluster.ts';

type Container = MessageInitShape<typeof ContainerSpecSchema>;

async function restarts(before: Container, after: Container): Promise<boolean> {
  await using cluster = new TestCluster();
  const taskOf = (container: Container) => {
    const task = create(TaskSpecSchema, { runtime: { case: 'container', value: container } });
    if (task.runtime.case === 'container') task.runtime.value.image = 'web';
    return task;
  };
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
