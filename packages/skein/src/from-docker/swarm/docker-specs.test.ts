import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape, toJson } from '@bufbuild/protobuf';
import { ServiceSchema, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type ContainerSpecSchema, type TaskSpec, TaskSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { Mount_Consistency } from '../../base/swarmkit/gen/types_pb.js';
import { withDockerSpecs } from './docker-specs.ts';
import { objectsOf } from './objects.ts';

type Container = MessageInitShape<typeof ContainerSpecSchema>;
const template = (value: Container) => create(TaskSpecSchema, { runtime: { case: 'container', value } });
const shown = (spec: TaskSpec | undefined) => spec && toJson(TaskSpecSchema, spec);

function returned(ofService: Container, ofTask: Container, major = 28) {
  const services = [create(ServiceSchema, { id: 's', spec: { task: template(ofService) }, endpoint: { spec: {} } })];
  const tasks = [create(TaskSchema, { id: 't', serviceId: 's', spec: template(ofTask), endpoint: { spec: {} } })];
  const objects = withDockerSpecs({ ...objectsOf(() => []), services, tasks }, major);
  const [[service], [task]] = [objects.services, objects.tasks];
  return { service: shown(service?.spec?.task), task: shown(task?.spec), endpoint: task?.endpoint?.spec };
}

test('dockerd gets specs in the form that its own conversion gives them', () => {
  const tmpfs = { target: '/t', tmpfsOptions: { sizeBytes: 1n } };
  const stored = {
    healthcheck: { test: ['NONE'] },
    mounts: [{ target: '/b', consistency: Mount_Consistency.CACHED }, tmpfs],
  };
  const healthcheck = { test: ['NONE'], interval: {}, timeout: {}, startPeriod: {}, startInterval: {} };
  for (const [major, options] of [
    [26, ''],
    [27, 'null'],
  ] as const) {
    const mounts = [{ target: '/b' }, { target: '/t', tmpfsOptions: { sizeBytes: 1n, options } }];
    const expected = shown(template({ healthcheck, mounts }));
    assert.deepEqual(returned(stored, stored, major), { service: expected, task: expected, endpoint: undefined });
  }
});

test('a task is outdated for dockerd only if it was outdated for Skein', () => {
  const reordered = returned({ env: ['A=1', 'B=2'], dnsConfig: {} }, { env: ['B=2', 'A=1'] });
  assert.deepEqual(reordered.task, reordered.service);
  assert.deepEqual(returned({ env: ['A=2'] }, { env: ['A=1'] }).task, shown(template({ env: ['A=1'] })));
});
