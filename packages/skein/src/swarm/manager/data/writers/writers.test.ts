import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, setImage } from '../../testing/cluster.ts';
import { MovingCluster } from '../../testing/moving-cluster.ts';
import { constrain, containerOf, label, withVolumes } from '../../testing/volume-specs.ts';
import { type Deployment, type Form, forms, startFirst, WritingCluster } from '../../testing/writing-cluster.ts';
import { caseCounts } from '../cases.ts';
import { changeClaims, Kind, Need, writeClaims } from '../claims.ts';
import { writersQuestion } from './rule.ts';

const compose = { compose: true };
const runs = (...running: string[]) => ({ running, waiting: '' });
const update = (cluster: WritingCluster, name: string) => cluster.change(name, (spec) => setImage(spec, 'db:2'));

/** @returns a list that gets the number of other writers at each start. */
function overlapsIn(cluster: WritingCluster): number[] {
  const counts: number[] = [];
  cluster.onStart = (_, beside) => counts.push(beside.length);
  return counts;
}

for (const [name, form] of Object.entries<Form>(forms)) {
  test(`${name}: a replica beyond the file waits, the command says why, and the label lets it write`, async () => {
    for (const replicas of [1, 2]) {
      await using cluster = new WritingCluster(form);
      assert.equal(cluster.deploy({ db: 1 }, compose), '');
      cluster.settle();
      const warning = cluster.scale('shop_db', 2);
      const { running, waiting } = cluster.settle();
      assert.deepEqual([running, warning], [['shop_db.1'], `WARNING: shop_db.2 has to wait: ${waiting}`]);
      assert.match(
        waiting,
        /belongs to shop_db.1, .*: lower the replicas .*=share in deploy.labels. A database must never get that label$/,
      );
      const [first] = cluster.running();
      assert.equal(cluster.deploy({ db: replicas }, { ...compose, policy: 'share' }) + cluster.scale('shop_db', 2), '');
      assert.deepEqual([cluster.settle(), cluster.findings()], [runs('shop_db.1', 'shop_db.2'), []]);
      assert.ok(cluster.running().some(({ id }) => id === first?.id));
    }
  });

  test(`${name}: no way of raising the replicas adds a writer to data that a service has had alone`, async () => {
    const ways: Record<string, Deployment> = {
      compose,
      stack: {},
      "Docker's client": { records: false },
      '--compose of 0.4.0': { compose: true, records: false },
      ...(form !== forms['a global plugin'] && { follow: { policy: 'follow', records: false } }),
    };
    for (const [wayName, way] of Object.entries(ways)) {
      await using cluster = new WritingCluster(form);
      const overlaps = overlapsIn(cluster);
      const remove = () => cluster.control.removeService(cluster.id('shop_db'));
      const steps = {
        first: () => cluster.deploy({ db: 1 }, way),
        file: () => assert.match(cluster.deploy({ db: 2 }, way), /has to wait: .* A database must never get/),
        lower: () => cluster.deploy({ db: 1 }, way),
        rollback: () => cluster.rollBack('shop_db'),
        'new leader': () => cluster.restartLoops(),
        'from zero': () => [cluster.scale('shop_db', 0), cluster.settle(), cluster.scale('shop_db', 2)],
        'after stack rm': () => [remove(), cluster.settle(), cluster.deploy({ db: 3 }, way)],
        'under a new name': () =>
          form.source('shop_db') === form.source('shop_pg') && [remove(), cluster.deploy({ pg: 2 }, way)],
      };
      for (const [stepName, step] of Object.entries(steps)) {
        await step();
        assert.deepEqual([cluster.settle().running.length, Math.max(...overlaps)], [1, 0], `${wayName}: ${stepName}`);
      }
    }
  });

  test(`${name}: replicas that have written together from the start can grow, shrink and return`, async () => {
    await using cluster = new WritingCluster(form);
    const steps = [
      [2, () => cluster.deploy({ web: 2, cron: 1 }, compose)],
      [3, () => cluster.deploy({ web: 3, cron: 1 }, compose)],
      [1, () => cluster.scale('shop_web', 1)],
      [3, () => cluster.scale('shop_web', 3)],
      [0, () => cluster.services.map(({ id }) => cluster.control.removeService(id))],
      [3, () => cluster.deploy({ web: 3 }, compose)],
    ] as const;
    for (const [replicas, step] of steps) {
      step();
      const { running, waiting } = cluster.settle();
      assert.deepEqual([running.filter((slot) => slot.includes('web')).length, waiting], [replicas, '']);
    }
  });

  test(`${name}: a renamed service waits on every node, also while the old one restarts, until that is gone`, async () => {
    await using cluster = new WritingCluster(form, ['n1', 'n2']);
    cluster.deploy({ db: 1 });
    cluster.settle();
    assert.match(
      cluster.deploy({ postgres: 1 }),
      /^WARNING: shop_postgres.1 has to wait: .*--prune.*"skein service rm shop_db"/,
    );
    cluster.settle();
    cluster.report(cluster.running()[0]?.id ?? '', TaskState.FAILED);
    assert.deepEqual(cluster.settle().running, ['shop_db.1']);
    const nodeId = cluster.running()[0]?.nodeId;
    // The scheduler would prefer the other node.
    cluster.create(serviceSpec('crowd', { change: constrain(`node.id==${nodeId}`) }));
    cluster.settle();
    cluster.deploy({ postgres: 1 }, { prune: true });
    assert.deepEqual(cluster.settle(), runs('crowd.1', 'shop_postgres.1'));
    // Only the name leads a service to the node of its data.
    if (!form.isRemote && form.source('shop_db') === form.source('shop_postgres'))
      assert.equal(cluster.running(cluster.id('shop_postgres'))[0]?.nodeId, nodeId);
  });

  test(`${name}: with start-first, the old task stops first`, async () => {
    await using cluster = new WritingCluster(form);
    const overlaps = overlapsIn(cluster);
    assert.match(cluster.deploy({ db: 1 }, { ...compose, change: startFirst }), /the old task of shop_db stops first/);
    cluster.settle();
    update(cluster, 'shop_db');
    assert.deepEqual([cluster.settle(), overlaps], [runs('shop_db.1'), [0, 0]]);
  });

  test(`${name}: a second stack waits until both ask to share`, async () => {
    await using cluster = new WritingCluster(form);
    cluster.deploy({ db: 1 }, compose);
    cluster.settle();
    assert.match(
      cluster.deploy({ db: 1 }, { ...compose, stack: 'copy' }),
      /has to wait: .* give copy_db and shop_db the label/,
    );
    assert.deepEqual(cluster.settle().running, ['shop_db.1']);
    for (const stack of ['shop', 'copy']) cluster.deploy({ db: 1 }, { ...compose, stack, policy: 'share' });
    assert.deepEqual(cluster.settle(), runs('copy_db.1', 'shop_db.1'));
  });
}

test('the services and replicas of a file write together without a warning, unless a label asks for one writer', async () => {
  for (const options of [compose, {}]) {
    await using cluster = new WritingCluster(forms['a named volume']);
    assert.equal(cluster.deploy({ app: 2, worker: 1 }, options), '');
    assert.deepEqual([cluster.settle(), cluster.findings()], [runs('shop_app.1', 'shop_app.2', 'shop_worker.1'), []]);
    cluster.deploy({ app: 2, worker: 1, db: 1 }, { ...options, policy: 'wait' });
    assert.match(cluster.settle().waiting, /^volume data on host-n1 belongs to .*: use another name or node/);
  }
});

test('a service that has left the file keeps running through restarts, but does not return after it was scaled away', async () => {
  for (const form of [forms['a named volume'], forms['a bind mount'], forms['a global plugin']]) {
    await using cluster = new WritingCluster(form);
    cluster.deploy({ db: 1, tool: 1 });
    cluster.settle();
    cluster.deploy({ db: 1 });
    for (const name of ['shop_db', 'shop_tool']) update(cluster, name);
    assert.deepEqual(cluster.settle(), runs('shop_db.1', 'shop_tool.1'));
    assert.match(cluster.findings().join(), /^shop_db.1 shop_tool.1 .*: the file no longer declares/);
    cluster.scale('shop_tool', 0);
    cluster.settle();
    assert.match(cluster.scale('shop_tool', 1), /has to wait: .* no longer declares shop_tool, so remove it/);
    assert.deepEqual(cluster.settle().running, ['shop_db.1']);
    cluster.deploy({ db: 1, tool: 1 });
    assert.deepEqual(cluster.settle(), runs('shop_db.1', 'shop_tool.1'));
  }
});

test('outside of stacks, a path has one writer unless the swarm follows. Writers from before keep it', async () => {
  await using cluster = new WritingCluster(forms['a bind mount']);
  cluster.control.volumes.setDefault('follow');
  assert.match(
    cluster.create(cluster.specOf('db', { replicas: 2 })),
    /^WARNING: db.2 will write to path \/srv\/data on host-n1/,
  );
  cluster.settle();
  cluster.control.volumes.setDefault('wait');
  assert.equal(update(cluster, 'db'), '');
  assert.deepEqual(cluster.settle(), runs('db.1', 'db.2'));
  assert.match(cluster.scale('db', 3), /^WARNING: db.3 has to wait: .* give db the label skein.volumes=share\./);
  assert.deepEqual(cluster.settle().running, ['db.1', 'db.2']);
  cluster.change('db', label('skein.volumes', 'share'));
  assert.deepEqual([cluster.settle(), cluster.findings()], [runs('db.1', 'db.2', 'db.3'), []]);
});

for (const name of ['a named volume', 'a bind mount'] as const)
  test(`${name}: a service that Docker's client has renamed waits for the old one, and then gets its node`, async () => {
    await using cluster = new WritingCluster(forms[name], ['n1', 'n2']);
    cluster.deploy({ db: 1 }, { records: false });
    cluster.settle();
    const [old] = cluster.running();
    const renamed = cluster.deploy(
      { postgres: 1 },
      { records: false, change: (spec) => Object.assign(containerOf(spec.task), { image: 'ubuntu:24', env: ['V=2'] }) },
    );
    assert.match(renamed, /^WARNING: shop_postgres.1 has to wait: .* belongs to shop_db.1.* deploy with --prune/);
    assert.match(cluster.settle().waiting, /belongs to shop_db.1/);
    cluster.deploy({ postgres: 1 }, { records: false, prune: true });
    assert.deepEqual([cluster.settle().waiting, cluster.running().map(({ nodeId }) => nodeId)], ['', [old?.nodeId]]);
  });

test("Docker's client can add a second service with the same program, or with another, to a file", async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  cluster.deploy({ db: 1 }, { records: false });
  cluster.settle();
  const change = (spec: ServiceSpec) => spec.annotations?.name === 'shop_tool' && setImage(spec, 'tool');
  cluster.run(120_000, 1_000);
  cluster.deploy({ tool: 1, second: 1, db: 1 }, { records: false, change });
  assert.deepEqual([cluster.settle().waiting, cluster.running().length], ['', 3]);
});

test("the services of one file write together, however slowly Docker's client creates them", async () => {
  await using cluster = new WritingCluster(forms['a bind mount']);
  const change = (spec: ServiceSpec) => void containerOf(spec.task).env.push(`ROLE=${spec.annotations?.name}`);
  assert.equal(cluster.deploy({ app: 1, worker: 1 }, { records: false, pauseMs: 90_000, change }), '');
  assert.deepEqual([cluster.settle(), cluster.findings()], [runs('shop_app.1', 'shop_worker.1'), []]);
});

test("a service with another image waits, too, however soon Docker's client has left the writer out", async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  const change = (spec: ServiceSpec) => spec.annotations?.name === 'shop_vectors' && setImage(spec, 'pgvector');
  cluster.deploy({ db: 1 }, { records: false, pauseMs: 1_000 });
  cluster.deploy({ vectors: 1 }, { records: false, change });
  assert.match(cluster.settle().waiting, /belongs to shop_db.1.* If the file has both, .* deploy it again/);
  update(cluster, 'shop_db');
  assert.deepEqual(cluster.settle().running, ['shop_db.1']);
  for (const replicas of [0, 1]) {
    cluster.scale('shop_db', replicas);
    assert.deepEqual(cluster.settle().running, ['shop_vectors.1']);
  }
  cluster.deploy({ db: 1, vectors: 1 }, { records: false, change });
  assert.deepEqual(cluster.settle(), runs('shop_db.1', 'shop_vectors.1'));
});

test('without a deployment, the services of a stack write together unless they run one program', async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  const change = (spec: ServiceSpec) => spec.annotations?.name === 'shop_tool' && setImage(spec, 'tool');
  cluster.deploy({ db: 1, tool: 1, postgres: 1 }, { records: false, isSeen: false, pauseMs: 1_000, change });
  assert.deepEqual(cluster.settle().running, ['shop_db.1', 'shop_tool.1']);
});

test("in a swarm that follows, a service that Docker's client has renamed only gets a warning", async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  cluster.control.volumes.setDefault('follow');
  cluster.deploy({ db: 1 }, { records: false });
  cluster.settle();
  const renamed = cluster.deploy({ postgres: 1 }, { records: false });
  assert.match(renamed, /^WARNING: shop_postgres.1 will write to .* beside shop_db.1.* "skein service rm shop_db"/);
  assert.deepEqual([cluster.settle().waiting, cluster.findings().length], ['', 1]);
  cluster.control.removeService(cluster.id('shop_db'));
  assert.deepEqual([cluster.settle().waiting, cluster.findings()], ['', []]);
});

test('writers that have run together move together', async () => {
  await using cluster = await MovingCluster.with(withVolumes('db', ['data'], { policy: 'share', replicas: 2 }));
  await cluster.until('both run', () => cluster.running().length === 2);
  cluster.update(cluster.running()[0]?.serviceId ?? '', label('skein.volumes', 'wait'));
  await cluster.startMove('n2');
  await cluster.pass(30_000);
  assert.deepEqual(cluster.containers(), ['n2', 'n2']);
});

test('replicas with a path on separate nodes get no warning', async () => {
  for (const policy of ['follow', 'wait'] as const) {
    await using cluster = new WritingCluster(forms['a bind mount'], ['n1', 'n2']);
    cluster.control.volumes.setDefault(policy);
    assert.equal(cluster.create(cluster.specOf('db', { replicas: 2 })), '');
    assert.deepEqual([cluster.settle(), cluster.findings()], [runs('db.1', 'db.2'), []]);
  }
});

const harmless: Record<string, Form> = {
  'a configuration file': { source: () => '/srv/nginx.conf' },
  'a socket': { source: () => '/srv/app/php.sock' },
  "the host's /run": { source: () => '/run/postgresql' },
  'a directory for logs': { source: () => '/srv/logs', mount: { target: '/var/log/nginx' } },
  'a read-only mount': { source: () => '/srv/data', mount: { readOnly: true } },
  'a volume for each slot': { source: () => 'data-{{.Task.Slot}}' },
  'a cache': { source: () => 'cache', mount: { volumeOptions: { labels: { 'skein.cache': 'true' } } } },
};
for (const [name, form] of Object.entries(harmless))
  test(`a service with ${name} can be scaled`, async () => {
    await using cluster = new WritingCluster(form);
    cluster.deploy({ web: 1 }, compose);
    cluster.settle();
    assert.equal(cluster.scale('shop_web', 2), '');
    assert.deepEqual([cluster.settle(), cluster.findings()], [runs('shop_web.1', 'shop_web.2'), []]);
  });

test('start-first overlaps with a configuration file, and with the label', async () => {
  for (const [source, policy] of [['/srv/nginx.conf'], ['uploads', 'share']] as const) {
    await using cluster = new WritingCluster({ source: () => source });
    const overlaps = overlapsIn(cluster);
    cluster.deploy({ web: 1 }, { ...compose, ...(policy && { policy }), change: startFirst });
    cluster.settle();
    update(cluster, 'shop_web');
    assert.deepEqual([cluster.settle(), overlaps], [runs('shop_web.1'), [0, 1]]);
  }
});

test('a single file, and a volume of each node, have one writer', async () => {
  for (const source of ['/srv/app.db', 'data-{{.Node.ID}}']) {
    await using cluster = new WritingCluster({ source: () => source });
    cluster.deploy({ db: 1 }, compose);
    cluster.scale('shop_db', 2);
    assert.equal(cluster.settle().running.length, 1, source);
  }
});

test('after the user has removed the volume, a new deployment may have several replicas', async () => {
  await using cluster = new WritingCluster(forms['a named volume']);
  cluster.deploy({ web: 1 });
  cluster.settle();
  cluster.store.update((tx) => changeClaims(tx, (claim) => ({ ...claim, data: 'first', need: Need.EXISTING })));
  cluster.settle();
  cluster.control.removeService(cluster.id('shop_web'));
  cluster.settle();
  cluster.store.update((tx) => writeClaims(tx, []));
  assert.equal(cluster.deploy({ web: 2 }), '');
  assert.deepEqual(cluster.settle(), runs('shop_web.1', 'shop_web.2'));
});

test('a path or an external volume that its node finds on a server gets no second writer on another node', async () => {
  for (const form of [forms['a bind mount'], forms['a named volume']]) {
    await using cluster = new WritingCluster(form, ['n1', 'n2']);
    cluster.deploy({ db: 1 }, { records: false });
    cluster.settle();
    cluster.store.update((tx) => changeClaims(tx, (claim) => ({ ...claim, kind: Kind.FREE })));
    cluster.scale('shop_db', 2);
    assert.deepEqual(cluster.settle().running, ['shop_db.1']);
  }
});

test('without a record, any number of tasks begin on NFS', async () => {
  await using other = new WritingCluster(forms.NFS);
  assert.equal(other.deploy({ web: 2 }, { records: false }), '');
  assert.deepEqual([other.settle(), other.findings()], [runs('shop_web.1', 'shop_web.2'), []]);
});

test('skein.failover neither lets a task start without its volume, nor adds a writer', async () => {
  for (const failover of ['fast', 'patient']) {
    await using cluster = new WritingCluster(forms['a named volume']);
    cluster.create(cluster.specOf('db', { policy: '', change: label('skein.failover', failover) }));
    cluster.settle();
    cluster.scale('db', 2);
    assert.deepEqual(cluster.settle().running, ['db.1']);
    cluster.scale('db', 1);
    cluster.addNode('n2');
    cluster.changeNode('n1', ({ status }) => status && Object.assign(status, { state: NodeStatus_State.DOWN }));
    assert.deepEqual([cluster.settle().running, cluster.running()[0]?.nodeId], [['db.1'], 'n1']);
  }
});

test('each case of the rule has run in the tests above', () => {
  const counts = [...(caseCounts.get(writersQuestion) ?? assert.fail())];
  assert.deepEqual(
    counts.filter(([, count]) => count === 0),
    [],
  );
});
