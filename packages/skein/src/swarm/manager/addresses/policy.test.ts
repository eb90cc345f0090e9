import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { featurePlugin } from '../../../base/index.ts';
import { compileRules, egressLabel, fromLabel, type Labels, modeLabel } from '../../../base/policy/index.ts';
import { NetworkSchema, type Node, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NetworkSpecSchema, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { PluginDescriptionSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { PolicyFeed } from '../sessions/policy-feed.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';

const egress = create(PluginDescriptionSchema, featurePlugin('egress'));
const able = (node: Node) => node.description?.engine?.plugins.push(egress);
const dockerd = (node: Node) => node.description?.engine?.plugins.splice(3);
const label = (labels: Labels) => (spec: ServiceSpec) => Object.assign(spec.annotations?.labels ?? {}, labels);
const audit = { [modeLabel]: 'audit' };

function setUp(node: (node: Node) => unknown = able) {
  const cluster = new TestCluster();
  cluster.addNode('n1', node);
  const network = cluster.createNetwork('backend');
  const add = (name: string, labels: Labels = {}, networks = [network]) =>
    cluster.control.createService(serviceSpec(name, { networks, change: label(labels) })).id;
  return { cluster, network, add, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

test('labels that would have no effect are rejected', async () => {
  await using lab = setUp();
  const { cluster, network, add } = lab;
  const { control } = cluster;
  const createNetwork = (name: string, labels: Labels, driver = 'overlay') =>
    control.createNetwork(create(NetworkSpecSchema, { annotations: { name, labels }, driverConfig: { name: driver } }))
      .id;
  assert.throws(() => add('db', { 'skein.policy.form': 'api' }), /did you mean "skein.policy.from"/);
  assert.throws(() => add('db', { [fromLabel]: 'api' }, ['host']), /its network host has the driver host/);
  assert.throws(() => createNetwork('a', { [fromLabel]: 'api:x' }), /network a: invalid label skein.policy.from/);
  assert.throws(() => createNetwork('a', { [fromLabel]: 'api' }, 'bridge'), /has the driver bridge/);
  const ether = createNetwork('ether', { 'skein.broadcast': 'true' });
  assert.throws(() => add('db', { [fromLabel]: 'api' }, [ether]), /skein.broadcast=true/);
  assert.throws(() => control.relabelNetwork(ether, audit, []), /skein.broadcast=true/);
  assert.throws(() => control.relabelNetwork(ether, {}, ['skein.broadcast']), /fixed at creation/);
  assert.throws(() => control.relabelNetwork(network, {}, ['other']), /has no label "other"/);
  assert.throws(() => control.relabelNetwork(control.findNetwork('ingress').id, audit, []), /stay public/);
  const misplace = ({ task }: ServiceSpec) =>
    task?.runtime.case === 'container' && Object.assign(task.runtime.value.labels, audit);
  assert.throws(() => cluster.update(add('db'), misplace), /no effect on a service's containers/);
});

test('invalid labels that a release stored do not block updates', async () => {
  await using lab = setUp();
  const { cluster, network, add } = lab;
  const stored = { [fromLabel]: 'not valid!', 'skein.policy.owner': 'ops' };
  const id = add('db');
  cluster.store.update((tx) => {
    const service = clone(ServiceSchema, cluster.service(id));
    const backend = clone(NetworkSchema, tx.get('network', network) ?? assert.fail());
    for (const { spec } of [service, backend]) Object.assign(spec?.annotations?.labels ?? {}, stored);
    tx.update('service', service);
    tx.update('network', backend);
  });
  cluster.update(id, (spec) => setImage(spec, 'newer'));
  cluster.control.relabelNetwork(network, { team: 'a' }, []);
  cluster.run(1000);
  assert.equal(cluster.running(id).length, 1);
  assert.equal(compileRules(new PolicyFeed(cluster.store).current()).version, '');
  assert.throws(() => cluster.update(id, label({ [fromLabel]: 'still not!' })), /invalid label/);
  assert.throws(() => cluster.update(id, label({ [modeLabel]: 'enforce' })), /invalid label skein.policy.from/);
  cluster.update(id, (spec) => delete spec.annotations?.labels[fromLabel]);
  const { meta, spec = assert.fail() } = cluster.service(id);
  cluster.control.updateService(id, meta?.version?.index ?? 0n, spec, { rollback: 'previous' });
  assert.deepEqual(cluster.service(id).spec?.annotations?.labels, stored);
});

test('labels that a release stored on the ingress network, or for the host network, guard nothing', async () => {
  await using lab = setUp();
  const { store, control } = lab.cluster;
  const id = lab.add('agent', {}, ['host']);
  store.update((tx) => {
    const service = clone(ServiceSchema, lab.cluster.service(id));
    const ingress = clone(NetworkSchema, control.findNetwork('ingress'));
    for (const { spec } of [service, ingress]) Object.assign(spec?.annotations?.labels ?? {}, { [fromLabel]: 'none' });
    tx.update('service', service);
    tx.update('network', ingress);
  });
  assert.equal(compileRules(new PolicyFeed(store).current()).networks.size, 0);
});

test('only a change of the rules or of an address wakes the streams of all nodes', async () => {
  await using lab = setUp();
  const feed = new PolicyFeed(lab.cluster.store);
  let changes = 0;
  lab.cluster.store.watch((events) => {
    if (feed.notice(events)) changes++;
  });
  lab.cluster.addNode('n2', able);
  const id = lab.add('db');
  lab.cluster.run(1000);
  assert.equal(changes, 1);
  lab.cluster.update(id, label({ [fromLabel]: 'api' }));
  lab.cluster.run(1000);
  assert.equal(changes, 2);
});

test('changed rules restart no task', async () => {
  await using lab = setUp();
  const id = lab.add('db');
  lab.cluster.run(1000);
  const before = lab.cluster.running(id).map((task) => task.id);
  lab.cluster.update(id, label({ [fromLabel]: 'api', [egressLabel]: 'none' }));
  lab.cluster.control.relabelNetwork(lab.network, { [fromLabel]: 'none' }, []);
  lab.cluster.run(10_000);
  assert.deepEqual(
    lab.cluster.tasks(id).map((task) => task.id),
    before,
  );
});

test('members on a dockerd allow an audit, and are named when enforcement is refused', async () => {
  await using lab = setUp(dockerd);
  const { cluster, network, add } = lab;
  const db = add('db', { [fromLabel]: 'api', ...audit });
  cluster.run(1000);
  assert.equal(cluster.running(db).length, 1);
  const named = /cannot enforce skein.policy.from on network backend, .*: db.1 on host-n1\./;
  assert.throws(() => cluster.update(db, (spec) => delete spec.annotations?.labels[modeLabel]), named);
  assert.throws(() => cluster.control.relabelNetwork(network, { [fromLabel]: 'none' }, []), named);
  assert.throws(() => add('cache', { [fromLabel]: 'api' }), named);
});

test('tasks wait for a node that enforces their rules, and say so', async () => {
  await using lab = setUp(dockerd);
  const { cluster, add } = lab;
  const ids = [add('db', { [fromLabel]: 'api' }), add('api'), add('cron', { [egressLabel]: 'none' }, [])];
  cluster.run(1000);
  const [db, api, cron] = ids.map((id) => cluster.tasks(id)[0]?.status?.err ?? '');
  for (const text of [db, api]) assert.match(text ?? '', /a network with skein.policy.from is not available on 1 node/);
  assert.match(cron ?? '', /skein.policy.egress is not available on 1 node/);
  cluster.addNode('n2', able);
  cluster.run(1000);
  assert.deepEqual(
    cluster.running().map(({ nodeId }) => nodeId),
    ['n2', 'n2', 'n2'],
  );
});

test('the rules of a removed service and network last until its containers have stopped', async () => {
  await using lab = setUp();
  const { cluster, network, add } = lab;
  const feed = new PolicyFeed(cluster.store);
  cluster.store.watch((events) => feed.notice(events));
  const guarded = () => [...compileRules(feed.current()).networks.keys()];
  const db = add('db', { [fromLabel]: 'api', other: 'private' });
  cluster.run(1000);
  const sent = feed.current();
  assert.deepEqual(sent.services[0]?.labels, { [fromLabel]: 'api' });
  add('unrelated', {}, []);
  assert.equal(feed.current(), sent);
  cluster.stops = () => false;
  cluster.control.removeService(db);
  cluster.control.removeNetwork(network);
  cluster.run(1000);
  assert.deepEqual(guarded(), [network]);
  cluster.stops = () => true;
  cluster.run(1000);
  assert.deepEqual(guarded(), []);
});
