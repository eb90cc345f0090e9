import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_UpdateOrder,
  UpdateConfigSchema,
  UpdateStatus_UpdateState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';

const local = { 'skein.publish.8080.address': '127.0.0.1' };

function specOf(name: string, labels: Record<string, string>): ServiceSpec {
  const spec = serviceSpec(name, { replicas: 2 });
  Object.assign(spec.annotations?.labels ?? {}, labels);
  spec.endpoint = create(EndpointSpecSchema, { ports: [{ publishedPort: 8080, targetPort: 80 }] });
  return spec;
}

function update(cluster: TestCluster, id: string, change: (spec: ServiceSpec) => void): void {
  const { spec, meta } = cluster.control.findService(id);
  const changed = clone(ServiceSpecSchema, spec ?? assert.fail());
  change(changed);
  cluster.control.updateService(id, meta?.version?.index ?? 0n, changed, { rollback: 'none' });
  cluster.run(30_000);
}
const relabel = (labels: Record<string, string>) => (spec: ServiceSpec) =>
  Object.assign(spec.annotations?.labels ?? {}, labels);

function start(cluster: TestCluster, spec: ServiceSpec): string {
  const { id } = cluster.control.createService(spec);
  cluster.run(500);
  return id;
}
/** @returns for each running task, how many ports an earlier release sees, and the addresses of the others. */
const portsOf = (cluster: TestCluster, id: string) =>
  cluster
    .running(id)
    .map(({ endpoint }) => [
      endpoint?.ports.length,
      ...(endpoint?.scopedPorts ?? []).map(({ scope }) => scope?.addresses.join()),
    ]);

test('a label that limits a port replaces the tasks, which hide the port from other versions, and keeps it taken', async () => {
  await using cluster = new TestCluster();
  const id = start(cluster, specOf('web', {}));
  assert.deepEqual(portsOf(cluster, id), [[1], [1]]);
  update(cluster, id, relabel(local));
  assert.deepEqual(portsOf(cluster, id), [
    [0, '127.0.0.1/32'],
    [0, '127.0.0.1/32'],
  ]);
  assert.deepEqual(cluster.control.findService(id).spec?.endpoint?.ports, []);
  assert.throws(() => cluster.control.createService(specOf('other', {})), /port '8080' is already in use/);
  update(cluster, id, ({ annotations }) => delete annotations?.labels['skein.publish.8080.address']);
  assert.deepEqual(portsOf(cluster, id), [[1], [1]]);
});

test('the update of a global service passes a node that cannot limit its port, and stops the public task there', async () => {
  for (const order of [UpdateConfig_UpdateOrder.STOP_FIRST, UpdateConfig_UpdateOrder.START_FIRST]) {
    await using cluster = new TestCluster();
    for (const name of ['n1', 'n3']) cluster.addNode(name, ({ description }) => description?.engine?.plugins.splice(3));
    cluster.addNode('n2');
    const spec = specOf('web', {});
    spec.mode = create(ServiceSpecSchema, { mode: { case: 'global', value: {} } }).mode;
    spec.update = create(UpdateConfigSchema, { parallelism: 1n, order });
    const id = start(cluster, spec);
    assert.deepEqual(portsOf(cluster, id), [[1], [1], [1]]);
    update(cluster, id, relabel(local));
    assert.deepEqual(portsOf(cluster, id), [[0, '127.0.0.1/32']]);
    assert.equal(cluster.control.findService(id).updateStatus?.state, UpdateStatus_UpdateState.COMPLETED);
  }
});

test('a mistake that an earlier release stored blocks no update, but a new one does', async () => {
  await using cluster = new TestCluster();
  assert.throws(() => start(cluster, specOf('web', { 'skein.ingress.source': 'clients' })), /did you mean "client"/);
  const { id } = cluster.control.createService(specOf('web', {}));
  cluster.store.update((tx) => {
    const service = clone(ServiceSchema, tx.get('service', id) ?? assert.fail());
    relabel({ 'skein.ingress.source': 'clients' })(service.spec ?? assert.fail());
    tx.update('service', service);
  });
  update(cluster, id, relabel({ team: 'web' }));
  assert.throws(() => update(cluster, id, relabel({ 'skein.ingress.source': 'klient' })), /did you mean "client"/);
});

test('changed balance labels reach the running tasks', async () => {
  await using cluster = new TestCluster();
  const id = start(cluster, specOf('web', { 'skein.balance.prefer': 'node' }));
  const before = cluster.running(id).map((task) => task.id);
  update(cluster, id, ({ annotations }) =>
    Object.assign(annotations ?? {}, { labels: { 'skein.balance.sticky': 'client' } }),
  );
  assert.deepEqual(
    cluster.running(id).map((task) => [task.id, task.serviceAnnotations?.labels]),
    before.map((task) => [task, { 'skein.balance.sticky': 'client' }]),
  );
});
