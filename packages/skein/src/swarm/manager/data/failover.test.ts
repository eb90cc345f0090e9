import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { durationFromMs } from '@bufbuild/protobuf/wkt';
import { NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  MountSchema,
  NodeStatus_State,
  PlacementSchema,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { stateOf } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';

/** The dispatcher's writes for a host that is gone, and when the node has missed its heartbeats as well. */
const silent = 'host does not answer';
const missed = 'heartbeat failure';

const volume = { type: Mount_Type.VOLUME, source: 'data', target: '/data' };
const pinned = 'node.hostname == host-n2';

interface Wishes {
  readonly mount?: Partial<typeof volume> & { readOnly?: boolean };
  readonly failover?: string;
  readonly constraint?: string;
  readonly global?: boolean;
}

/** Three nodes whose tasks may leave their data, and a service whose first task runs on n2. */
function setUp({ mount, failover, constraint, global = false }: Wishes) {
  const cluster = new TestCluster();
  cluster.control.volumes.setDefault('follow');
  const change = (spec: ServiceSpec): void => {
    if (failover !== undefined && spec.annotations) spec.annotations.labels['skein.failover'] = failover;
    if (mount && spec.task?.runtime.case === 'container')
      spec.task.runtime.value.mounts = [create(MountSchema, { ...volume, ...mount })];
    if (constraint && spec.task) spec.task.placement = create(PlacementSchema, { constraints: [constraint] });
  };
  cluster.addNode('n2');
  cluster.changeNode('n1', ({ spec }) => spec && Object.assign(spec, { availability: NodeSpec_Availability.PAUSE }));
  const { id } = cluster.control.createService(serviceSpec('db', { global, change }));
  cluster.run(500);
  cluster.addNode('n3');
  const [first] = cluster.running(id);
  assert.equal(first?.nodeId, 'n2');
  const lose = (message: string) =>
    cluster.changeNode(
      'n2',
      ({ status }) => status && Object.assign(status, { state: NodeStatus_State.DOWN, message }),
    );
  /** `node STATE` of the tasks that are wanted. */
  const wanted = () =>
    cluster
      .tasks(id)
      .filter((task) => task.desiredState <= TaskState.RUNNING)
      .map((task) => `${task.nodeId} ${TaskState[stateOf(task)]}`)
      .sort();
  return { cluster, id, first, lose, wanted };
}

test('a task without data is replaced as soon as its host is gone', async () => {
  for (const mount of [undefined, { readOnly: true }, { source: '' }, { type: Mount_Type.TMPFS }]) {
    const { cluster, lose, wanted } = setUp(mount ? { mount } : {});
    await using _ = cluster;
    lose(silent);
    cluster.run(500);
    assert.deepEqual(wanted(), ['n3 RUNNING']);
  }
});

test('a task with data is replaced only when its node has missed its heartbeats', async () => {
  for (const mount of [{}, { type: Mount_Type.BIND, source: '/srv' }]) {
    const { cluster, lose, wanted } = setUp({ mount });
    await using _ = cluster;
    lose(silent);
    cluster.run(20_000);
    assert.deepEqual(wanted(), ['n2 RUNNING']);
    lose(missed);
    cluster.run(500);
    assert.deepEqual(wanted(), ['n3 RUNNING']);
  }
});

test('a task with data that no other node may run is left alone until one may', async () => {
  const { cluster, first, lose, wanted } = setUp({ mount: {}, constraint: pinned });
  await using _ = cluster;
  lose(missed);
  cluster.run(120_000);
  assert.deepEqual(wanted(), ['n2 RUNNING']);
  cluster.addNode('n2');
  cluster.run(10_000);
  assert.deepEqual(
    cluster.running().map(({ id }) => id),
    [first?.id],
  );
  lose(missed);
  cluster.addNode('n4', ({ description }) => description && Object.assign(description, { hostname: 'host-n2' }));
  cluster.run(500);
  assert.deepEqual(wanted(), ['n4 RUNNING']);
});

test('a label chooses: fast although there is data, patient or never although there is none', async () => {
  const cases = [
    { wishes: { mount: {}, failover: 'fast' }, afterSilence: 'n3', afterHeartbeats: 'n3' },
    { wishes: { failover: 'patient' }, afterSilence: 'n2', afterHeartbeats: 'n3' },
    { wishes: { failover: 'never' }, afterSilence: 'n2', afterHeartbeats: 'n2' },
  ];
  for (const { wishes, afterSilence, afterHeartbeats } of cases) {
    const { cluster, lose, wanted } = setUp(wishes);
    await using _ = cluster;
    lose(silent);
    cluster.run(500);
    assert.deepEqual(wanted(), [`${afterSilence} RUNNING`], wishes.failover);
    lose(missed);
    cluster.run(500);
    assert.deepEqual(wanted(), [`${afterHeartbeats} RUNNING`], wishes.failover);
  }
  assert.throws(() => setUp({ failover: 'slow' }), /label skein\.failover: slow is not one of fast, patient, never/);
});

test('a node that is back before the replacement has started keeps its task; later it does not', async () => {
  for (const state of [undefined, TaskState.PREPARING, TaskState.READY, TaskState.STARTING]) {
    const { cluster, id, first, lose, wanted } = setUp({});
    await using _ = cluster;
    cluster.behaviour = () => state;
    lose(silent);
    cluster.run(500);
    assert.equal(wanted().length, state === TaskState.STARTING ? 1 : 2);
    cluster.addNode('n2');
    cluster.behaviour = () => TaskState.RUNNING;
    cluster.run(10_000);
    const [left, ...others] = cluster.running(id);
    assert.deepEqual(others, []);
    assert.equal(left?.id === first?.id, state !== TaskState.STARTING, `replacement was ${TaskState[state ?? 0]}`);
    assert.equal(cluster.service(id).updateStatus, undefined, 'this is no update');
  }
});

test('a task of a global service stays with its node, and follows an update when the node is back', async () => {
  const { cluster, id, first, lose } = setUp({ global: true });
  await using _ = cluster;
  cluster.run(500);
  lose(missed);
  cluster.run(60_000);
  assert.ok(cluster.running(id).some((task) => task.id === first?.id));
  cluster.update(id, (spec) => setImage(spec, 'other:1'));
  cluster.run(30_000);
  assert.equal(cluster.service(id).updateStatus?.message, 'update completed', 'the lost node does not hold it up');
  assert.ok(cluster.running(id).some((task) => task.id === first?.id));
  cluster.addNode('n2');
  cluster.run(30_000);
  const images = cluster
    .running(id)
    .map(({ nodeId, spec }) => `${nodeId} ${spec?.runtime.case === 'container' && spec.runtime.value.image}`);
  assert.deepEqual(images.sort(), ['n2 other:1', 'n3 other:1']);
});

test('the replacement of a stopping task waits for its whole grace period', async () => {
  const { cluster, id, first } = setUp({ mount: {} });
  await using _ = cluster;
  cluster.update(id, (spec) => {
    if (spec.task?.runtime.case === 'container') spec.task.runtime.value.stopGracePeriod = durationFromMs(120_000);
  });
  cluster.run(10_000);
  const [current] = cluster.running(id);
  assert.notEqual(current?.id, first?.id);
  cluster.stops = () => false;
  cluster.changeNode(current?.nodeId ?? '', ({ spec }) => {
    if (spec) spec.availability = NodeSpec_Availability.DRAIN;
  });
  cluster.run(119_000, 1_000);
  assert.deepEqual(cluster.running(id), []);
  cluster.stops = () => true;
  cluster.run(1_000);
  assert.equal(cluster.running(id).length, 1);
});
