import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import { NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  NodeStatus_State,
  ResourceRequirementsSchema,
  TaskState,
  UpdateConfig_FailureAction,
  UpdateConfig_UpdateOrder,
  UpdateConfigSchema,
  UpdateStatus_UpdateState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { partOf, testSeed } from '../../../base/testing.ts';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import { VolumeControl } from '../control/volumes.ts';
import { isAlive, isWanted } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import {
  type Change,
  constrain,
  containerOf,
  label,
  type Options,
  taskOf,
  withVolumes,
} from '../testing/volume-specs.ts';
import { claimsIn, State, writeClaims } from './claims.ts';

const settleMs = 8_000;

function threeNodes() {
  const cluster = new TestCluster();
  for (const id of ['n2', 'n3']) cluster.addNode(id);
  const settle = () => cluster.run(settleMs, 500);
  return Object.assign(cluster, {
    settle,
    start(spec: ServiceSpec) {
      const { id } = cluster.control.createService(spec);
      settle();
      return id;
    },
    /** @returns the nodes of the slots, in their order. */
    where: (id: string) =>
      cluster
        .running(id)
        .toSorted((a, b) => Number(a.slot - b.slot))
        .map(({ nodeId }) => nodeId),
    /** Makes a node the scheduler's last choice. */
    crowd(nodeId: string | undefined) {
      cluster.control.createService(
        serviceSpec(`crowd-${nodeId}`, { replicas: 9, change: constrain(`node.id==${nodeId}`) }),
      );
      settle();
    },
    scale(id: string, replicas: number) {
      cluster.update(id, (spec) => Object.assign(spec.mode.value ?? {}, { replicas: BigInt(replicas) }));
      settle();
    },
    setNode(nodeId: string | undefined, status: object, availability = NodeSpec_Availability.ACTIVE) {
      cluster.changeNode(nodeId ?? '', (node) => {
        Object.assign(node.status ?? {}, { message: '', hostAnswers: false, ...status });
        Object.assign(node.spec ?? {}, { availability });
      });
      settle();
    },
    errors: (id: string) =>
      cluster
        .tasks(id)
        .filter((task) => isWanted(task) && isAlive(task))
        .map(({ status }) => status?.err)
        .join(''),
    assign(request: { Volume: string; Node: string; Empty?: boolean }) {
      const nodeVolumes = partOf<NodeVolumes>({ list: async () => partOf<Inventory>({ volumes: [] }) });
      const control = new VolumeControl({ store: cluster.store, logger: silentLogger(), nodeVolumes, copied: () => 0 });
      return control.assign({ From: '', Empty: false, ...request }, new AbortController().signal);
    },
  });
}

const [down, ready] = [{ state: NodeStatus_State.DOWN }, { state: NodeStatus_State.READY }];

test('slots return to their volumes through a seeded series of changes', async () => {
  await using cluster = threeNodes();
  const spec = () => withVolumes('db', ['data-{{.Task.Slot}}'], { replicas: 3 });
  let id = cluster.start(spec());
  const homes = cluster.where(id);
  cluster.crowd(homes[0]);
  const steps: Record<string, (round: number) => unknown> = {
    update: (round) => cluster.update(id, (each) => setImage(each, `db:${round}`)),
    crash: () => cluster.running(id).map((task) => cluster.report(task.id, TaskState.FAILED)),
    'scale to zero': () => [0, 3].map((count) => cluster.scale(id, count)),
    'scale to one': () => [1, 3].map((count) => cluster.scale(id, count)),
    'create again': () => {
      cluster.control.removeService(id);
      cluster.settle();
      id = cluster.start(spec());
    },
    'new leader': () => cluster.restartLoops(),
  };
  const names = Object.keys(steps);
  for (let round = 0, state = testSeed(); round < 30; round++) {
    state = (state * 48_271) % 2_147_483_647;
    const name = names[round] ?? names[state % names.length] ?? '';
    await steps[name]?.(round);
    cluster.run(20_000, 500);
    assert.deepEqual(cluster.where(id), homes, `round ${round}: ${name}`);
  }
});

test('a new leader learns the volumes of tasks that an earlier release or dockerd has placed', async () => {
  await using cluster = threeNodes();
  const id = cluster.start(withVolumes('db', ['data']));
  const homes = cluster.where(id);
  cluster.crowd(homes[0]);
  cluster.store.update((tx) => writeClaims(tx, []));
  await cluster.restartLoops();
  for (const count of [0, 1]) cluster.scale(id, count);
  assert.deepEqual(cluster.where(id), homes);
});

test('scaling down keeps the first slot, also while that one does not run', async () => {
  await using cluster = threeNodes();
  const id = cluster.start(withVolumes('db', ['data'], { replicas: 2 }));
  const [home] = cluster.where(id);
  cluster.report(cluster.running(id).find(({ slot }) => slot === 1n)?.id ?? '', TaskState.FAILED);
  cluster.scale(id, 1);
  assert.deepEqual(
    cluster.running(id).map(({ slot, nodeId }) => [slot, nodeId]),
    [[1n, home]],
  );
});

test('a task with data stays while its host answers, and then fails over with a remark', async () => {
  await using cluster = threeNodes();
  const id = cluster.start(withVolumes('db', ['data'], { policy: 'follow' }));
  const task = cluster.running(id)[0] ?? assert.fail();
  cluster.setNode(task.nodeId, { ...down, hostAnswers: true });
  assert.deepEqual(
    cluster.tasks(id).map((each) => each.id),
    [task.id],
  );
  cluster.scale(id, 0);
  cluster.scale(id, 1);
  assert.match(cluster.errors(id), /which answers, but its daemon does not/);
  cluster.behaviour = () => undefined;
  cluster.setNode(task.nodeId, down);
  assert.equal(cluster.errors(id), `runs on a new volume: the old data is on host-${task.nodeId}`);
  cluster.behaviour = () => TaskState.RUNNING;
  cluster.setNode(task.nodeId, ready);
  const [now] = cluster.where(id);
  const claims = cluster.store.view(claimsIn).all.map(({ nodeId, state }) => [nodeId, state]);
  assert.deepEqual(claims, [
    [task.nodeId, State.LEFT],
    [now, State.CURRENT],
  ]);
});

test('a task with data is replaced when the host of its silent daemon is gone, too', async () => {
  await using cluster = threeNodes();
  const id = cluster.start(withVolumes('db', ['data'], { policy: 'follow' }));
  const [home] = cluster.where(id);
  cluster.setNode(home, { ...down, hostAnswers: true });
  assert.deepEqual(cluster.where(id), [home]);
  cluster.setNode(home, down);
  assert.equal(cluster.where(id).filter((node) => node !== home).length, 1);
});

const harms: [string, (cluster: ReturnType<typeof threeNodes>, node: string, id: string) => void][] = [
  ['is down', (cluster, node) => cluster.setNode(node, down)],
  ['is drained', (cluster, node) => cluster.setNode(node, ready, NodeSpec_Availability.DRAIN)],
  ['was removed from the swarm', (cluster, node) => cluster.control.removeNode(node, true)],
  ['cannot run the task', (cluster, node, id) => cluster.update(id, constrain(`node.id!=${node}`))],
];
for (const [why, harm] of harms)
  test(`a service that asks for it waits for a node that ${why}, until the user gives its data up`, async () => {
    await using cluster = threeNodes();
    cluster.crowd('n1');
    // Otherwise an update that no node can run leaves the task alone.
    const change = label('skein.image-first', 'false');
    const id = cluster.start(withVolumes('db', ['data', 'wal'], { policy: 'wait', change }));
    const [home = ''] = cluster.where(id);
    harm(cluster, home, id);
    cluster.run(90_000, 5_000);
    assert.deepEqual(
      cluster.where(id).filter((node) => node !== home),
      [],
    );
    assert.match(
      cluster.errors(id),
      new RegExp(`^volume data is on host-${home}, which ${why}.*"skein volume (move|assign) data NODE"`),
    );
    await assert.rejects(cluster.assign({ Volume: 'data', Node: 'n1' }), /host-n1 has no volume data.*--empty/);
    assert.deepEqual((await cluster.assign({ Volume: 'data', Node: 'n1', Empty: true })).Volumes, ['data', 'wal']);
    cluster.settle();
    assert.deepEqual(cluster.where(id), ['n1']);
  });

for (const order of [UpdateConfig_UpdateOrder.STOP_FIRST, UpdateConfig_UpdateOrder.START_FIRST])
  test(`${UpdateConfig_UpdateOrder[order]}: a task does not leave its data because its predecessor fills the node`, async () => {
    await using cluster = threeNodes();
    const change: Change = (spec) => {
      taskOf(spec).resources = create(ResourceRequirementsSchema, { reservations: { nanoCpus: 3_000_000_000n } });
      spec.update = create(UpdateConfigSchema, { order });
    };
    const id = cluster.start(withVolumes('db', ['data'], { change }));
    const homes = cluster.where(id);
    cluster.update(id, (spec) => setImage(spec, 'db:2'));
    cluster.settle();
    assert.deepEqual(cluster.where(id), homes);
    assert.equal(containerOf(cluster.running(id)[0]?.spec).image, 'db:2');
  });

const mounts: [string, string[], Options, boolean][] = [
  [
    'NFS',
    ['data'],
    { policy: 'wait', mount: { volumeOptions: { driverConfig: { options: { type: 'nfs4', device: ':/x' } } } } },
    false,
  ],
  ['a cache', ['data'], { policy: 'share', mount: { volumeOptions: { labels: { 'skein.cache': 'true' } } } }, false],
  ['a volume of each node', ['data-{{.Node.ID}}'], { policy: 'wait' }, false],
  ['a socket of the host', ['/var/run/docker.sock'], { policy: 'share' }, false],
  ['a path, with follow', ['/srv/data'], { policy: 'follow' }, false],
  ['a path', ['/srv/data'], {}, true],
];
for (const [what, sources, options, stays] of mounts)
  test(`${what} ${stays ? 'ties' : 'does not tie'} a task to its node`, async () => {
    await using cluster = threeNodes();
    const id = cluster.start(withVolumes('db', sources, options));
    cluster.setNode(cluster.where(id)[0], ready, NodeSpec_Availability.DRAIN);
    assert.equal(cluster.where(id).length, stays ? 0 : 1);
    assert.equal(cluster.store.view(claimsIn).all.filter(({ state }) => state === State.LEFT).length, 0);
  });

test('only services that share go to a volume that others use', async () => {
  await using cluster = threeNodes();
  const specs = [
    withVolumes('app', ['static'], { policy: 'share', replicas: 2 }),
    withVolumes('web', ['static'], { policy: 'share' }),
  ];
  const ids = specs.map((spec) => cluster.control.createService(spec).id);
  cluster.settle();
  const nodes = ids.flatMap(cluster.where);
  assert.deepEqual(nodes, Array(3).fill(nodes[0]));
  assert.notEqual(cluster.where(cluster.start(withVolumes('other', ['static'])))[0], nodes[0]);
});

test('a service with a new name finds the volume of a removed one', async () => {
  await using cluster = threeNodes();
  const id = cluster.start(withVolumes('db', ['data']));
  const homes = cluster.where(id);
  cluster.crowd(homes[0]);
  cluster.control.removeService(id);
  assert.deepEqual(cluster.where(cluster.start(withVolumes('postgres', ['data']))), homes);
});

test('mistakes in the labels are refused', async () => {
  await using cluster = threeNodes();
  const refuses = (options: Options, error: RegExp) =>
    assert.throws(() => cluster.control.createService(withVolumes('db', ['data'], options)), error);
  const everywhere = serviceSpec('agent', { global: true, change: label('skein.volumes', 'wait') });
  assert.throws(() => cluster.control.createService(everywhere), /no effect on a global service/);
  refuses({ policy: 'wiat' }, /skein.volumes: "wiat" is not .*"wait"/);
  refuses({ change: label('skein.volume', 'wait') }, /unknown label "skein.volume".*skein.volumes/);
  refuses(
    { mount: { volumeOptions: { labels: { 'skein.cache': 'yes' } } } },
    /skein.cache: "yes" is not "true" or "false"/,
  );
});

test('rebalancing replaces as few tasks as needed, one at a time, and none with data', async () => {
  await using cluster = threeNodes();
  for (const node of ['n2', 'n3']) cluster.setNode(node, down);
  const [web = '', db = ''] = [
    serviceSpec('web', { replicas: 6 }),
    withVolumes('db', ['data'], { replicas: 2, policy: 'share' }),
  ].map(cluster.start);
  for (const node of ['n2', 'n3']) cluster.setNode(node, ready);
  const { Tasks, Skipped } = cluster.control.rebalance([], false);
  assert.deepEqual([Tasks.length, Skipped.map(({ Service }) => Service)], [4, ['db']]);
  for (let step = 0; step < 200; step++) {
    cluster.run(100);
    assert.ok(cluster.running(web).length >= 5);
  }
  assert.deepEqual(cluster.where(web).sort(), ['n1', 'n1', 'n2', 'n2', 'n3', 'n3']);
  assert.deepEqual([cluster.tasks(web).length, cluster.where(db)], [10, ['n1', 'n1']]);
  cluster.settle();
  assert.equal(cluster.service(web).updateStatus, undefined);
  assert.deepEqual(cluster.control.rebalance(['web'], false), { Tasks: [], Skipped: [], IsQueued: true });
});

test('a rebalancing that fails says so, and restores no earlier spec', async () => {
  await using cluster = threeNodes();
  for (const node of ['n2', 'n3']) cluster.setNode(node, down);
  const update = create(UpdateConfigSchema, { parallelism: 1n, failureAction: UpdateConfig_FailureAction.ROLLBACK });
  const web = cluster.start(serviceSpec('web', { replicas: 3, change: (spec) => Object.assign(spec, { update }) }));
  cluster.update(web, (spec) => setImage(spec, 'web:2'));
  cluster.run(30_000, 500);
  cluster.setNode('n2', ready);
  cluster.behaviour = () => TaskState.FAILED;
  cluster.control.rebalance([], false);
  cluster.settle();
  const { updateStatus, spec } = cluster.service(web);
  assert.deepEqual([updateStatus?.state, containerOf(spec?.task).image], [UpdateStatus_UpdateState.COMPLETED, 'web:2']);
  assert.match(cluster.control.rebalanceProgress().Error, /the successor of web\.\d has failed/);
});
