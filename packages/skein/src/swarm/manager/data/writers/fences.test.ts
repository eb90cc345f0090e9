import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeSpec_Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { testSeed } from '../../../../base/testing.ts';
import { isWanted } from '../../model/tasks.ts';
import { setImage } from '../../testing/cluster.ts';
import { FencedCluster } from '../../testing/fenced-cluster.ts';
import { label } from '../../testing/volume-specs.ts';
import { type Deployment, type Form, forms } from '../../testing/writing-cluster.ts';
import { changeClaims, Kind } from '../claims.ts';

const setAvailability = (cluster: FencedCluster, id: string, availability: NodeSpec_Availability) =>
  cluster.changeNode(id, ({ spec }) => spec && Object.assign(spec, { availability }));

/** The database runs on n2. */
async function started(way: Deployment = {}, form: Form = forms.NFS, nodeIds = ['n1', 'n2', 'n3']) {
  const cluster = new FencedCluster(nodeIds, form);
  const others = nodeIds.filter((id) => id !== 'n2');
  for (const id of others) setAvailability(cluster, id, NodeSpec_Availability.PAUSE);
  cluster.deploy({ db: 1 }, way);
  await cluster.pass(3_000);
  // The node finds the data on a server.
  cluster.store.update((tx) => changeClaims(tx, (claim) => ({ ...claim, kind: Kind.FREE })));
  for (const id of others) setAvailability(cluster, id, NodeSpec_Availability.ACTIVE);
  await cluster.pass(12_000);
  assert.deepEqual(writers(cluster), ['n2']);
  return cluster;
}

const writers = (cluster: FencedCluster): string[] => [...cluster.writing.values()];
const hasMoved = (cluster: FencedCluster): boolean => writers(cluster).length === 1 && writers(cluster)[0] !== 'n2';
const reasons = (cluster: FencedCluster): string =>
  cluster
    .tasks()
    .flatMap((task) => (isWanted(task) && task.status?.err) || [])
    .join();

const ways: Record<string, [Deployment, Form]> = {
  'NFS with --compose': [{ compose: true }, forms.NFS],
  "NFS with Docker's client": [{ records: false }, forms.NFS],
  'NFS with skein.failover=fast': [{ change: label('skein.failover', 'fast') }, forms.NFS],
  'a path on a server': [{ records: false }, forms['a bind mount']],
  'an external volume on a server': [{ records: false }, forms['a named volume']],
  'a plugin with skein.failover': [{ change: label('skein.failover', 'patient') }, forms['a global plugin']],
};
for (const [name, [way, form]] of Object.entries(ways))
  test(`${name}: the task leaves a host that is cut off, after that has stopped it`, async () => {
    await using cluster = await started(way, form);
    cluster.cut('n2');
    cluster.set('n2', { hasDaemon: false });
    await cluster.pass(25_000);
    assert.match(
      reasons(cluster),
      /^host-n2 is down, and shop_db.1 may still write .* when host-n1 and host-n3 cannot/,
    );
    await cluster.elect();
    await cluster.pass(50_000);
    assert.deepEqual([hasMoved(cluster), cluster.counts], [true, { killed: 1, overlaps: 0 }]);
  });

const harmless: Record<string, (cluster: FencedCluster) => void> = {
  "the only manager's daemon is away": (cluster) => cluster.set('n1', { hasDaemon: false }),
  "the only manager's host is off": (cluster) => cluster.set('n1', { isOn: false }),
  'the only manager is cut off': (cluster) => cluster.cut('n1'),
  "the writer's daemon is dead": (cluster) => cluster.set('n2', { hasDaemon: false }),
  'only the wire to the manager is cut': (cluster) => cluster.cut('n2', ['n1']),
};
for (const [name, fault] of Object.entries(harmless))
  test(`the writer runs on while ${name}, and afterwards`, async () => {
    await using cluster = await started();
    const before = [...cluster.writing];
    fault(cluster);
    await cluster.pass(120_000);
    assert.deepEqual([...cluster.writing], before);
    cluster.cuts.clear();
    for (const id of ['n1', 'n2']) cluster.set(id, { isOn: true, hasDaemon: true });
    await cluster.pass(20_000);
    assert.deepEqual([[...cluster.writing], reasons(cluster)], [before, '']);
  });

test('the writer of two hosts runs on if the manager announces its shutdown, and otherwise returns with it', async () => {
  for (const isAnnounced of [true, false]) {
    await using cluster = await started({}, forms.NFS, ['n1', 'n2']);
    if (isAnnounced) cluster.setStatus('n1', { vacatedUntilMs: cluster.clock.date() + 600_000 });
    await cluster.pass(2_000);
    cluster.set('n1', { isOn: false });
    await cluster.pass(60_000);
    assert.equal(writers(cluster).length, Number(isAnnounced));
    cluster.set('n1', { isOn: true });
    await cluster.pass(20_000);
    assert.deepEqual([writers(cluster).length, cluster.counts.overlaps], [1, 0]);
  }
});

test('without a fence, the task waits through updates and a new deployment, until the user drains its node', async () => {
  await using cluster = await started({ records: false, change: label('skein.failover', 'fast') });
  cluster.changeNode('n2', ({ description }) => {
    const engine = description?.engine ?? assert.fail();
    engine.plugins = engine.plugins.filter(({ name }) => name !== 'fence');
  });
  await cluster.pass(2_000);
  cluster.cut('n2');
  const steps = [
    () => {},
    () => cluster.change('shop_db', (spec) => setImage(spec, 'db:2')),
    () => cluster.scale('shop_db', 0),
    () => cluster.scale('shop_db', 1),
    () => cluster.control.removeService(cluster.id('shop_db')),
    () => cluster.deploy({ db: 1 }, { records: false }),
  ];
  for (const [index, step] of steps.entries()) {
    step();
    await cluster.pass(90_000);
    assert.deepEqual(writers(cluster), ['n2'], `step ${index}`);
  }
  assert.match(reasons(cluster), /there: if that host is off, drain or remove it$/);
  cluster.set('n2', { isOn: false });
  setAvailability(cluster, 'n2', NodeSpec_Availability.DRAIN);
  await cluster.pass(5_000);
  assert.ok(hasMoved(cluster));
});

test("a service that may have several writers fails over at once, and its host's tasks run on", async () => {
  await using cluster = await started({ policy: 'share' });
  cluster.cut('n2');
  await cluster.pass(60_000);
  assert.deepEqual([writers(cluster).length, cluster.counts.killed], [2, 0]);
});

test('no order of cuts, dead daemons, power cuts, elections and updates adds a writer', async (t) => {
  let state = (testSeed() % 2_147_483_646) + 1;
  const below = (count: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return Math.floor(state / 7) % count;
  };
  let killed = 0;
  for (let round = 0; round < 6; round++) {
    const nodeIds = ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, 2 + below(4));
    await using cluster = await started({ records: below(2) === 0 }, forms.NFS, nodeIds);
    const any = (): string => nodeIds[below(nodeIds.length)] ?? '';
    const repair = (): void => {
      cluster.cuts.clear();
      for (const id of nodeIds) cluster.set(id, { isOn: true, hasDaemon: true });
    };
    const actions = Object.entries<(id: string) => unknown>({
      'cut off': (id) => cluster.cut(id),
      'cut one wire of': (id) => cluster.cut(id, [any()]),
      'kill the daemon of': (id) => cluster.set(id, { hasDaemon: false }),
      'switch off': (id) => cluster.set(id, { isOn: false }),
      'mend one wire of': (id) => cluster.cuts.delete([id, any()].sort().join(' ')),
      elect: () => cluster.elect(),
      update: () => cluster.change('shop_db', (spec) => setImage(spec, `db:${below(99)}`)),
      repair,
      'repair all, and then cut off': async (id) => [repair(), await cluster.pass(1_000 * below(15)), cluster.cut(id)],
    });
    const history = [`seed ${testSeed()}, round ${round}`];
    for (let step = 0; step < 20; step++) {
      const [name, action] = actions[below(actions.length)] ?? assert.fail();
      const id = below(2) === 0 ? any() : (writers(cluster)[0] ?? any());
      const seconds = 1 + below(below(2) === 0 ? 10 : 70);
      history.push(`${name} ${id}, then ${seconds} s`);
      await action(id);
      await cluster.pass(seconds * 1_000);
      assert.equal(cluster.counts.overlaps, 0, history.join('\n'));
    }
    repair();
    await cluster.pass(90_000);
    assert.deepEqual([writers(cluster).length, cluster.counts.overlaps], [1, 0], history.join('\n'));
    killed += cluster.counts.killed;
  }
  t.diagnostic(`fences have killed ${killed} tasks`);
});
