import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { scopePlugin, type VolumeScope } from '../../../base/swarmkit/features.ts';
import { NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  NodeStatus_State,
  PluginDescriptionSchema,
  TaskState,
  UpdateConfig_UpdateOrder,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { claimsIn, Kind, writeClaims } from '../data/claims.ts';
import { isAlive, isOnNode, isWanted } from '../model/tasks.ts';
import { setImage, TestCluster } from '../testing/cluster.ts';
import { constrain, label, type Options, withVolumes } from '../testing/volume-specs.ts';

/** n2 and n3 have the plugin `disks`. @param scope undefined for nodes of dockerd, which do not tell it. */
function clusterWith(scope: VolumeScope | undefined) {
  const cluster = new TestCluster();
  const plugins = [{ type: 'Volume', name: 'disks:latest' }, ...(scope ? [scopePlugin('disks:latest', scope)] : [])];
  for (const id of ['n2', 'n3'])
    cluster.addNode(id, ({ description }) =>
      description?.engine?.plugins.push(...plugins.map((each) => create(PluginDescriptionSchema, each))),
    );
  const settle = () => cluster.run(8_000, 500);
  return Object.assign(cluster, {
    settle,
    start(spec: ServiceSpec) {
      const { id } = cluster.control.createService(spec);
      settle();
      return id;
    },
    /** @returns the nodes that may have mounted the volume. */
    holders: (id: string) => cluster.tasks(id).flatMap((task) => (isOnNode(task) ? task.nodeId : [])),
    errors: (id: string) =>
      cluster
        .tasks(id)
        .flatMap((task) => (isWanted(task) && isAlive(task) && task.status?.err) || [])
        .join(),
    lose(nodeId = '', status = {}, availability = NodeSpec_Availability.ACTIVE) {
      cluster.changeNode(nodeId, (node) => {
        Object.assign(node.status ?? {}, { state: NodeStatus_State.DOWN, hostAnswers: false, ...status });
        Object.assign(node.spec ?? {}, { availability });
      });
      settle();
    },
  });
}

const volumeOptions = { driverConfig: { name: 'disks' } };
const service = (name: string, options: Options = {}) =>
  withVolumes(name, ['data'], { policy: 'wait', ...options, mount: { volumeOptions, ...options.mount } });
const other = (nodeId = '') => (nodeId === 'n2' ? 'n3' : 'n2');

test('a successor gets no node until its predecessor has ended, also with start-first and after minutes', async () => {
  for (const order of [UpdateConfig_UpdateOrder.START_FIRST, UpdateConfig_UpdateOrder.STOP_FIRST]) {
    await using cluster = clusterWith('global');
    const change = (spec: ServiceSpec) => Object.assign(spec, { update: create(UpdateConfigSchema, { order }) });
    const id = cluster.start(service('db', { policy: 'follow', change }));
    const [first] = cluster.holders(id);
    cluster.stops = () => false;
    cluster.update(id, constrain(`node.id==${other(first)}`));
    cluster.run(300_000, 10_000);
    assert.deepEqual(cluster.holders(id), [first]);
    assert.equal(cluster.errors(id), `waiting for db.1 on host-${first} to stop, and to unmount volume data`);
    cluster.stops = () => true;
    cluster.settle();
    assert.deepEqual(cluster.holders(id), [other(first)]);
    const [before] = cluster.running(id);
    cluster.update(id, (spec) => setImage(spec, 'db:2'));
    cluster.settle();
    assert.equal(cluster.running(id).length, 1);
    assert.notEqual(cluster.running(id)[0]?.id, before?.id);
  }
});

test('the task of a lost node waits, also through an update, until the user drains that node', async () => {
  await using cluster = clusterWith('global');
  const id = cluster.start(service('db'));
  const [first] = cluster.holders(id);
  cluster.lose(first);
  cluster.run(600_000, 30_000);
  assert.deepEqual(cluster.holders(id), [first]);
  assert.match(cluster.errors(id), /is down, and db\.1 may still write to volume data there/);
  cluster.update(id, constrain(`node.id==${other(first)}`));
  cluster.run(600_000, 30_000);
  assert.deepEqual(cluster.holders(id), [first]);
  cluster.lose(first, { hostAnswers: true }, NodeSpec_Availability.DRAIN);
  assert.deepEqual(cluster.holders(id), [first]);
  cluster.lose(first, {}, NodeSpec_Availability.DRAIN);
  assert.deepEqual(cluster.holders(id).sort(), ['n2', 'n3']);
});

test('a lost node that returns keeps its task', async () => {
  await using cluster = clusterWith('global');
  const id = cluster.start(service('db'));
  const [first] = cluster.running(id);
  cluster.lose(first?.nodeId);
  cluster.lose(first?.nodeId, { state: NodeStatus_State.READY });
  assert.deepEqual([cluster.running(id).map((task) => task.id), cluster.errors(id)], [[first?.id], '']);
});

test('skein.failover replaces the task of a lost host, but not of one that answers', async () => {
  for (const scope of ['global', 'local'] as const) {
    await using cluster = clusterWith(scope);
    const policy = scope === 'local' ? 'follow' : '';
    const id = cluster.start(service('db', { policy, change: label('skein.failover', 'patient') }));
    const [first] = cluster.holders(id);
    cluster.lose(first, { hostAnswers: true });
    assert.deepEqual(cluster.holders(id), [first]);
    cluster.lose(first);
    assert.deepEqual(
      cluster.running(id).map(({ nodeId }) => nodeId),
      [other(first)],
    );
  }
});

test('a global volume has one writer, and readers and sharing services go to its node', async () => {
  await using cluster = clusterWith('global');
  const db = cluster.start(service('db', { replicas: 2 }));
  const [home, ...more] = cluster.holders(db);
  assert.deepEqual(more, []);
  assert.match(cluster.errors(db), /^volume data belongs to db\.\d, and a second writer could destroy it/);
  assert.deepEqual(cluster.holders(cluster.start(service('backup', { replicas: 3, mount: { readOnly: true } }))), [
    home,
    home,
    home,
  ]);
  const away = service('away', { mount: { readOnly: true }, change: constrain(`node.id==${other(home)}`) });
  assert.match(cluster.errors(cluster.start(away)), /^volume data is mounted on host-n\d for /);

  for (const [policy, nodes] of Object.entries({ share: 1, follow: 2 })) {
    await using fresh = clusterWith('global');
    const holders = fresh.holders(fresh.start(service('web', { replicas: 4, policy })));
    assert.deepEqual([holders.length, new Set(holders).size], [4, nodes], policy);
  }
});

test('a service that is created again waits for the task of the removed one', async () => {
  await using cluster = clusterWith('global');
  cluster.stops = () => false;
  cluster.control.removeService(cluster.start(service('db')));
  const id = cluster.start(service('db'));
  assert.deepEqual(cluster.holders(id), []);
  cluster.stops = () => true;
  cluster.settle();
  assert.equal(cluster.running(id).length, 1);
});

test('a task that waits for a plugin leaves its node once that reports the fault, unless its data is there', async () => {
  for (const [scope, policy, moves] of [
    ['global', 'wait', true],
    ['local', 'follow', true],
    ['local', 'wait', false],
  ] as const) {
    await using cluster = clusterWith(scope);
    cluster.behaviour = () => TaskState.PREPARING;
    const id = cluster.start(service('db', { policy }));
    const [first = ''] = cluster.holders(id);
    cluster.behaviour = ({ nodeId }) => (nodeId === first ? undefined : TaskState.RUNNING);
    const fail = (nodeId: string): void => {
      cluster.changeNode(nodeId, ({ description }) => {
        const engine = description?.engine ?? assert.fail();
        engine.plugins = engine.plugins.filter(({ type }) => type !== 'Volume');
      });
      cluster.settle();
    };
    fail(first);
    assert.deepEqual(cluster.holders(id), [moves ? other(first) : first], `${scope} ${policy}`);
    // One that runs stays, and so does one without another node.
    const before = cluster.tasks(id);
    fail(other(first));
    assert.deepEqual(cluster.tasks(id), before);
  }
});

test('a volume of local scope keeps its task on its node', async () => {
  await using cluster = clusterWith('local');
  const id = cluster.start(service('db'));
  cluster.update(id, label('skein.image-first', 'false'));
  cluster.update(id, constrain(`node.id==${other(cluster.holders(id)[0])}`));
  cluster.settle();
  assert.match(cluster.errors(id), /^volume data is on host-n\d, which cannot run the task/);
});

test('a volume whose plugin only the node has named goes to no node without that plugin', async () => {
  await using cluster = clusterWith('global');
  const id = cluster.start(withVolumes('db', ['data'], { change: constrain('node.id==n2') }));
  cluster.store.update((tx) =>
    writeClaims(
      tx,
      claimsIn(tx).all.map((claim) => ({ ...claim, kind: Kind.FREE, plugin: 'disks:latest' })),
    ),
  );
  cluster.update(id, constrain('node.id!=n2', 'node.id!=n3'));
  cluster.settle();
  const { message = '' } = cluster.service(id).updateStatus ?? {};
  assert.match(message, /^update paused before it stopped a task: missing plugin disks:latest of volume data on /);
  assert.deepEqual(cluster.holders(id), ['n2']);
  cluster.update(id, constrain('node.id!=n2'));
  cluster.settle();
  const [{ nodeId, expectedVolumes } = assert.fail()] = cluster.running(id);
  assert.deepEqual([nodeId, expectedVolumes.map(({ plugin }) => plugin)], ['n3', ['disks:latest']]);
});

test('with the plugins of dockerd nodes, tasks spread and fail over as in earlier releases', async () => {
  await using cluster = clusterWith(undefined);
  const id = cluster.start(service('db', { replicas: 2 }));
  assert.deepEqual(cluster.holders(id).sort(), ['n2', 'n3']);
  cluster.lose('n2');
  assert.deepEqual(
    cluster.running(id).map(({ nodeId }) => nodeId),
    ['n3', 'n3'],
  );
});
