import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import type { Cluster } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  PluginDescriptionSchema,
  TaskState,
  TaskStatusSchema,
  UpdateStatus_UpdateState as UpdateState,
  UpdateStatusSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { withoutUnfiltered } from '../members/reported.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import { label } from '../testing/volume-specs.ts';
import { forms, WritingCluster } from '../testing/writing-cluster.ts';
import { upgradeSwarm } from './upgrade.ts';

const record = 'skein.stack.writers';
const unrecorded = { compose: true, records: false };

/** Without `fields`, the cluster is that of 0.3.0 or of dockerd. */
function makeOld({ store }: TestCluster, fields: Partial<Cluster> = {}): void {
  const old = { waitsForVolumes: false, answersForTasks: false, defaultsRelease: '', ...fields };
  store.update((tx) => tx.update('cluster', { ...(tx.list('cluster')[0] ?? assert.fail()), ...old }));
}

const upgrade = ({ store }: TestCluster, hostBeganWithWait = false) =>
  upgradeSwarm(store, silentLogger(), hostBeganWithWait);
const labelsOf = (cluster: WritingCluster, name: string) =>
  cluster.service(cluster.id(name)).spec?.annotations?.labels ?? {};
const runningIds = (cluster: WritingCluster) => cluster.running().map(({ id }) => id);

const with040 = { answersForTasks: true };
for (const [name, fields, hosts, isNewHost, waits] of [
  ['0.3.0, opened directly', {}, [], false, true],
  ['0.3.0, whose hosts are all new', {}, ['0.4.0'], true, true],
  ['0.3.0 with --remote-containers', with040, ['0.3.0', '0.4.0'], true, true],
  ['0.3.0 with --remote-containers, opened directly', with040, [], false, true],
  ['0.3.0 with --remote-containers of 0.5.0', { ...with040, chosenDefaults: ['remote-containers'] }, [], true, true],
  ['dockerd', {}, ['migrated'], false, true],
  ['0.5.0 that has adopted 0.3.0', { defaultsRelease: '0.3.0' }, ['0.3.0'], false, true],
  ['0.3.0 with --volumes follow of 0.5.0', { chosenDefaults: ['volumes'] }, ['0.3.0'], false, false],
  ['0.4.0 with --volumes follow', with040, ['0.4.0'], false, false],
  ['0.4.0 with --volumes follow, opened directly', with040, [], true, false],
  ['0.5.0 with --volumes follow', { defaultsRelease: '0.5.0', chosenDefaults: ['volumes'] }, [], true, false],
] as const)
  test(`a swarm of ${name} ${waits ? 'waits' : 'follows'}, and keeps remote-containers`, async () => {
    await using cluster = new WritingCluster(forms['a named volume']);
    makeOld(cluster, structuredClone(fields) as Partial<Cluster>);
    for (const release of hosts)
      cluster.addNode(release, ({ description }) =>
        description?.engine?.plugins.push(
          create(PluginDescriptionSchema, { type: 'Skein', name: `defaults-of-${release}` }),
        ),
      );
    upgrade(cluster, isNewHost);
    const [{ waitsForVolumes, answersForTasks } = assert.fail()] = cluster.store.view((tx) => tx.list('cluster'));
    assert.deepEqual([waitsForVolumes, answersForTasks], [waits, 'answersForTasks' in fields]);
  });

test('the next leader leaves an upgraded swarm alone', async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  makeOld(cluster);
  upgrade(cluster);
  cluster.control.volumes.setDefault('follow');
  cluster.deploy({ db: 1 }, { records: false });
  cluster.store.watch(() => assert.fail('a change'));
  upgrade(cluster);
  assert.equal(labelsOf(cluster, 'shop_db')[record], undefined);
});

for (const [name, form] of Object.entries(forms))
  test(`${name}: a stack gets the record of a new one, keeps its tasks, and takes no further writer`, async () => {
    await using fresh = new WritingCluster(form);
    fresh.deploy({ app: 2, db: 1 }, { compose: true });
    await using cluster = new WritingCluster(form);
    makeOld(cluster);
    cluster.deploy({ app: 2, db: 1 }, unrecorded);
    assert.equal(cluster.settle().running.length, 3);
    const before = runningIds(cluster);
    upgrade(cluster);
    for (const each of ['shop_app', 'shop_db']) assert.deepEqual(labelsOf(cluster, each), labelsOf(fresh, each));
    assert.match(cluster.scale('shop_db', 2), /^WARNING: shop_db.2 has to wait/);
    cluster.settle();
    assert.deepEqual([runningIds(cluster), cluster.findings()], [before, []]);
  });

test('a rollback to a spec from before the upgrade keeps the record', async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  makeOld(cluster);
  cluster.deploy({ db: 1 }, unrecorded);
  cluster.change('shop_db', (spec) => setImage(spec, 'db:2'));
  cluster.settle();
  upgrade(cluster);
  cluster.rollBack('shop_db');
  cluster.scale('shop_db', 2);
  assert.deepEqual(cluster.settle().running, ['shop_db.1']);
});

test('a replica that waits is not let in', async () => {
  await using cluster = new WritingCluster(forms['a named volume'], ['n1']);
  makeOld(cluster, { waitsForVolumes: true, defaultsRelease: '0.5.0' });
  cluster.deploy({ db: 2 }, { records: false });
  assert.deepEqual(cluster.settle().running, ['shop_db.1']);
  upgrade(cluster);
  assert.equal(labelsOf(cluster, 'shop_db')[record], 'revision=1 replicas=1 services=shop_db');
  assert.deepEqual(cluster.settle().running, ['shop_db.1']);
});

test("a renamed service that waits does not leave for another node's empty volume", async () => {
  for (const isRenamedFirst of [true, false]) {
    await using cluster = new WritingCluster(forms['a named volume'], ['n1', 'n2']);
    makeOld(cluster, { waitsForVolumes: true, defaultsRelease: '0.5.0' });
    cluster.deploy({ db: 1 }, { records: false });
    cluster.settle();
    if (!isRenamedFirst) upgrade(cluster);
    cluster.settle();
    cluster.deploy({ postgres: 1 }, { records: false });
    cluster.settle();
    upgrade(cluster);
    const { running, waiting } = cluster.settle();
    assert.deepEqual(running, ['shop_db.1']);
    assert.match(waiting, /--prune/);
  }
});

test('a service with another image that an earlier release has kept waiting is not let in', async () => {
  await using cluster = new WritingCluster(forms['a named volume'], ['n1', 'n2']);
  makeOld(cluster, { waitsForVolumes: true, defaultsRelease: '0.5.0' });
  cluster.deploy({ db: 1 }, { records: false, isSeen: false });
  cluster.settle();
  cluster.deploy({ vectors: 1 }, { records: false, change: (spec) => setImage(spec, 'pgvector') });
  cluster.settle();
  cluster.store.update((tx) =>
    tx.update('service', { ...cluster.service(cluster.id('shop_vectors')), deploymentId: '' }),
  );
  upgrade(cluster);
  const { running, waiting } = cluster.settle();
  assert.deepEqual(running, ['shop_db.1']);
  assert.match(waiting, /--prune/);
});

test('a stack with a record stays as it is, and the services of 0.2.0 get the label of --compose', async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  cluster.deploy({ db: 1 }, { compose: true });
  cluster.scale('shop_db', 3);
  cluster.deploy({ db: 1, cache: 1 }, { ...unrecorded, stack: 'blog', policy: '' });
  cluster.change('blog_cache', label('skein.volumes', 'follow'));
  const before = cluster.service(cluster.id('shop_db'));
  makeOld(cluster);
  upgrade(cluster);
  assert.equal(cluster.service(before.id), before);
  assert.deepEqual(
    ['blog_db', 'blog_cache'].map((name) => labelsOf(cluster, name)['skein.volumes']),
    ['share', 'follow'],
  );
});

test('the output that 0.5.0 has quoted goes, and its nodes do not bring it back', async () => {
  await using cluster = new TestCluster();
  const { id } = cluster.control.createService(serviceSpec('web'));
  cluster.run(2_000);
  const [task = assert.fail()] = cluster.running();
  const [bare, err] = ['task: non-zero exit (1)', 'task: non-zero exit (1): last output: hunter2'];
  const status = create(TaskStatusSchema, { state: TaskState.FAILED, err });
  cluster.store.update((tx) => {
    tx.update('task', { ...task, status });
    tx.update('service', { ...cluster.service(id), updateStatus: create(UpdateStatusSchema, { message: err }) });
  });
  makeOld(cluster);
  upgrade(cluster);
  const ended = cluster.store.view((tx) => tx.get('task', task.id)) ?? assert.fail();
  assert.deepEqual([ended.status?.err, cluster.service(id).updateStatus?.message], [bare, bare]);
  const from = (engineVersion: string, about: typeof task): string =>
    withoutUnfiltered(status, about, create(NodeSchema, { description: { engine: { engineVersion } } })).err;
  assert.deepEqual([from('0.5.0', task), from('0.6.0', ended), from('0.6.0', task)], [bare, bare, err]);
});

for (const state of [UpdateState.UPDATING, UpdateState.PAUSED])
  test(`a rebalancing that 0.5.0 has left as ${UpdateState[state]} ends without an update`, async () => {
    await using cluster = new TestCluster();
    const { id } = cluster.control.createService(serviceSpec('web', { image: 'web:1' }));
    cluster.update(id, (spec) => setImage(spec, 'web:2'));
    cluster.run(10_000, 500);
    cluster.addNode('n2');
    const displacedTasks = cluster.running(id).map((task) => task.id);
    const updateStatus = create(UpdateStatusSchema, { state, message: 'rebalancing in progress' });
    cluster.store.update((tx) => tx.update('service', { ...cluster.service(id), displacedTasks, updateStatus }));
    upgrade(cluster);
    cluster.run(10_000, 500);
    assert.deepEqual(
      [cluster.running(id).map(({ nodeId }) => nodeId), cluster.service(id).updateStatus?.state],
      [[state === UpdateState.UPDATING ? 'n2' : 'n1'], UpdateState.COMPLETED],
    );
  });
