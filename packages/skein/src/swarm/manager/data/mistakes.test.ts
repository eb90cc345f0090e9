/** Ordinary mistakes with a database. The expected values are the rules of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ReplicatedJobSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState, UpdateConfig_UpdateOrder, UpdateConfigSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { setImage } from '../testing/cluster.ts';
import { restartTicks, Swarm, signal } from '../testing/database-swarm.ts';
import { emptyDisk } from '../testing/volume-nodes.ts';
import { type Change, constrain, label, type Options, withVolumes } from '../testing/volume-specs.ts';
import { changeClaims, claimsIn, movesIn, Need, State } from './claims.ts';

const asJob: Change = (spec) => {
  spec.mode = {
    case: 'replicatedJob',
    value: create(ReplicatedJobSchema, { maxConcurrent: 1n, totalCompletions: 1n }),
  };
};
const startFirst: Change = (spec) => {
  spec.update = create(UpdateConfigSchema, { order: UpdateConfig_UpdateOrder.START_FIRST });
};

test('volume rm --node leaves a copy alone that turns up after its check', async () => {
  await using swarm = await Swarm.with();
  const { volumes } = swarm.nodes.get('n2');
  const removal = swarm.volumes.remove('data', 'n2', signal);
  volumes.set('data', { writes: [0] });
  await assert.rejects(swarm.finish(removal), /get data: no such volume/);
  swarm.setHost('n2', 'off');
  const blind = swarm.volumes.remove('data', 'n2', signal);
  swarm.setHost('n2', 'up');
  await assert.rejects(swarm.finish(blind), /cannot check volume data on n2: it is down/);
  assert.ok(volumes.has('data'));
});

test('volume rm --node does not trust the store that a copy is stale', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  swarm.setHost('n1', 'off');
  const blind = swarm.volumes.remove('data', 'n1', signal);
  swarm.setHost('n1', 'up');
  await assert.rejects(swarm.finish(blind), /cannot check volume data on n1: it is down/);
  assert.ok(swarm.nodes.get('n1').volumes.has('data'));
});

for (const policy of ['wait', 'follow'])
  test(`${policy}: a writer hears of data that has moved to a removed node with only a reader`, async () => {
    await using swarm = await Swarm.with();
    swarm.control.removeService(swarm.id());
    await swarm.pass(6);
    swarm.store.update((tx) => changeClaims(tx, () => []));
    await swarm.deploy(withVolumes('reader', ['data'], { mount: { readOnly: true } }));
    await swarm.move('n2');
    swarm.setHost('n2', 'off');
    await swarm.control.removeNode('n2', true);
    await swarm.deploy(withVolumes('db', ['data'], { policy }));
    if (policy === 'wait') assert.match(swarm.ps(), /^PENDING volume data is on host-n2, which was removed/);
    else assert.ok((await swarm.ls()).includes('data n2 left'));
  });

test('assign --empty also replaces a task that still runs on the copy which it sets aside', async () => {
  await using swarm = await Swarm.with();
  const identity = swarm.nodes.get('n1').volumes.get('data')?.identity ?? assert.fail();
  const successor = { how: 'assigned', nodeId: 'n3', node: 'host-n3', generation: identity.generation + 1 };
  Object.assign(identity, { successor });
  await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n1', From: 'n1', Empty: true }, signal));
  swarm.ledger.choose('data', '');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n1 RUNNING', ['data n1 current', 'data.replaced n1 untracked']]);
});

test('a move fails if its writer is about to start on a new volume elsewhere', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  swarm.setActive('n2');
  await swarm.pass(4);
  assert.match(swarm.ps(), /^n2 READY/);
  swarm.setActive('n2', 'n3');
  await swarm.move('n3');
  assert.match(swarm.store.view(movesIn)[0]?.error ?? '', /^db.1 is failing over to host-n2/);
  await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n1', From: '', Empty: false }, signal));
  swarm.ledger.choose('data', 'n1');
  swarm.setActive('n1');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('no advice leads to the old copy on the target of a move that never arrived', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  await swarm.scale(0n);
  const identity = swarm.nodes.get('n2').volumes.get('data')?.identity ?? assert.fail();
  const successor = { how: 'moved', nodeId: 'n1', node: 'host-n1', generation: identity.generation + 1 };
  Object.assign(identity, { successor });
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING .*: host-n1 has only an older one: compare them/);
});

test('a job waits for a copy whose writer only the disk knows', async () => {
  await using swarm = await Swarm.with();
  swarm.nodes.get('n2').volumes.set('files', { writes: [0], identity: { data: 'a', generation: 1, owner: 'app.1' } });
  swarm.setActive('n1', 'n3');
  await swarm.deploy(withVolumes('app', ['files']));
  const job = withVolumes('job', ['files']);
  asJob(job);
  await swarm.deploy(job);
  assert.match(swarm.ps('job'), /^PENDING volume files is on host-n2, which is drained/);
});

test('a task waits for a missing disk, also after its service was created again, and starts when it is back', async () => {
  await using swarm = await Swarm.with();
  const node = swarm.nodes.get('n1');
  const { disk } = node;
  swarm.setHost('n1', 'off');
  node.disk = emptyDisk();
  swarm.setHost('n1', 'up');
  swarm.control.removeService(swarm.id());
  await swarm.deploy(withVolumes('db', ['data']));
  assert.match(swarm.ps(), /^PENDING volume data on host-n1 is missing: mount its disk/);
  assert.deepEqual(await swarm.ls(), ['data n1 missing']);
  node.disk = disk;
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

for (const isRemoved of [false, true])
  test(`a move ${isRemoved ? 'replaces a removed copy' : 'does not take the place of a missing copy'} of a removed service`, async () => {
    await using swarm = await Swarm.with({ replicas: 2 });
    swarm.control.removeService(swarm.id());
    await swarm.pass(6);
    const node = swarm.nodes.get('n1');
    if (isRemoved) node.remove('data');
    else node.disk = emptyDisk();
    const move = () => swarm.finish(swarm.volumes.startMove({ Volume: 'data', Node: 'n1', From: 'n2' }, signal));
    if (!isRemoved) {
      await assert.rejects(move(), /data of db.1 is missing on host-n1: mount .*"skein volume rm --node host-n1 data"/);
      await swarm.finish(swarm.volumes.remove('data', 'n1', signal));
    }
    await move();
    await swarm.pass(restartTicks);
    assert.deepEqual(await swarm.ls(), ['data n1 current', 'data n2 stale']);
  });

test('a reader hears of a copy whose disk is missing, also if an empty volume has taken its name', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.scale(0n);
  swarm.nodes.get('n1').volumes.set('data', { writes: [] });
  assert.match(
    await swarm.deploy(withVolumes('reader', ['data'], { policy: 'follow', mount: { readOnly: true } })),
    /runs on a new volume: host-n1 has another volume data/,
  );
});

test('removing the service and its volume resets a database, and removing only the volume makes it wait', async () => {
  await using swarm = await Swarm.with();
  const removeVolume = () => {
    const [nodeId = ''] = swarm.store
      .view(claimsIn)
      .all.flatMap(({ state, nodeId }) => (state === State.CURRENT ? nodeId : []));
    swarm.ledger.giveUp('data');
    swarm.nodes.get(nodeId).remove('data');
  };
  await swarm.move('n2');
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  removeVolume();
  await swarm.deploy(withVolumes('db', ['data']));
  assert.match(swarm.ps(), /^n[23] RUNNING$/);
  await swarm.scale(0n);
  removeVolume();
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING volume data on host-n. is missing/);
  await swarm.assign('n1', true);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n1 RUNNING', ['data n1 current', 'data.replaced n1 untracked']]);
});

test('a mistyped node removes no valid copy, and gives the task no empty one', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  await swarm.scale(0n);
  await assert.rejects(
    swarm.finish(swarm.volumes.remove('data', 'n2', signal)),
    /service db may need its data.* add --force/,
  );
  swarm.nodes.get('n3').volumes.set('data', { writes: [] });
  await assert.rejects(swarm.assign('n3'), /volume data on host-n3 is empty.* --empty/);
  for (const node of ['n1', 'n3']) await swarm.finish(swarm.volumes.remove('data', node, signal));
  await swarm.finish(swarm.volumes.remove('data', 'n2', signal, true));
  assert.deepEqual(await swarm.ls(), []);
});

test('a failover sets a stale copy aside, and calls the copy with the data left', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.move('n2');
  const stale = swarm.nodes.get('n1').read('data');
  swarm.setActive('n1');
  await swarm.pass(restartTicks);
  assert.deepEqual(await swarm.ls(), ['data n1 current', 'data n2 left', 'data.replaced n1 untracked']);
  assert.ok(
    !swarm.nodes
      .get('n1')
      .read('data')
      .includes(stale[0] ?? assert.fail()),
  );
});

test('a reset after a failover keeps the copy that was left, and says where', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  swarm.setActive('n2');
  await swarm.pass(restartTicks);
  const old = swarm.nodes.get('n1').read('data');
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  swarm.ledger.giveUp('data');
  swarm.nodes.get('n2').remove('data');
  swarm.setActive('n1');
  // These nodes' reports replace a remark, which the dispatcher would keep.
  const states = new Set<string>();
  swarm.store.watch(() => {
    for (const { nodeId, status } of swarm.tasks())
      states.add(`${nodeId} ${TaskState[status?.state ?? 0]} ${status?.err}`);
  });
  await swarm.deploy(withVolumes('db', ['data'], { policy: 'follow' }));
  assert.deepEqual(
    [...states].filter((state) => state.includes('ASSIGNED')),
    ['n1 ASSIGNED runs on a new volume: the old data stays on host-n1 as data.replaced-ID'],
  );
  const [, kept] = [...swarm.nodes.get('n1').volumes].find(([name]) => name.startsWith('data.replaced-')) ?? [];
  assert.deepEqual(kept?.writes, old);
});

/** `db` had the volume `log` on n1, has failed over to n2 without it, and mounts it again. */
async function splitVolumes(swarm: Swarm, options: Options): Promise<void> {
  const mount = async (...volumes: string[]): Promise<void> => {
    swarm.update(swarm.id(), (spec) => Object.assign(spec, withVolumes('db', volumes, options)));
    await swarm.pass(restartTicks);
  };
  await mount('data', 'log');
  await mount('data');
  swarm.setActive('n2');
  await swarm.pass(restartTicks);
  swarm.setActive('n1', 'n2');
  await mount('data', 'log');
}

test('with follow, a task whose volumes are on two nodes waits while both could run it', async () => {
  for (const policy of ['follow', '']) {
    const options = { policy, change: label('skein.image-first', 'false') };
    await using swarm = await Swarm.with(options);
    if (!policy) swarm.volumes.setDefault('follow');
    await splitVolumes(swarm, options);
    assert.match(swarm.ps(), /PENDING volume data is on host-n2 and volume log is on host-n1: bring them together/);
    swarm.setActive('n2');
    await swarm.pass(restartTicks);
    assert.equal(swarm.ps(), 'n2 RUNNING');
  }
});

test('a replica and a reader that fail over to one node get the same new volume, but no second writer', async () => {
  await using swarm = await Swarm.with({ policy: 'follow', replicas: 2 });
  await swarm.deploy(withVolumes('reader', ['data'], { policy: 'follow', mount: { readOnly: true } }));
  swarm.setActive('n3');
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^n3 RUNNING\nPENDING volume data on host-n3 belongs to db.1/);
  assert.equal(swarm.ps('reader'), 'n3 RUNNING');
  assert.deepEqual(await swarm.ls(), ['data n1 left', 'data n2 current', 'data n3 current']);
});

test('a copy has one writer, unless services ask to share it', async () => {
  await using swarm = await Swarm.with({ change: label('com.docker.stack.namespace', 'shop') });
  swarm.setActive('n1');
  await swarm.scale(2n);
  assert.match(
    swarm.ps(),
    /^n1 RUNNING\nPENDING volume data on host-n1 belongs to db.1, and a second writer could destroy it/,
  );
  await swarm.scale(1n);
  assert.match(
    await swarm.deploy(withVolumes('copy', ['data'], { policy: 'follow' })),
    /^WARNING: copy.1 has to wait: volume data on host-n1 belongs to db.1/,
  );
  swarm.control.removeService(swarm.id('copy'));
  // Docker's client writes each service of its file.
  const { id, meta, spec = assert.fail() } = swarm.service(swarm.id());
  swarm.control.updateService(id, meta?.version?.index ?? 0n, spec, { rollback: 'none', deploymentId: 'second' });
  const php = withVolumes('php', ['data'], { change: label('com.docker.stack.namespace', 'shop') });
  swarm.control.createService(php, 'second');
  swarm.clock.advance(0);
  await swarm.pass(1);
  assert.match(swarm.ps('php'), /^n1 /);
});

test('with start-first, the only writer stops first, and the command says so', async () => {
  await using swarm = await Swarm.with({ change: startFirst });
  swarm.update(swarm.id(), (spec) => setImage(spec, 'db:2'));
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), swarm.tasks().length], ['n1 RUNNING', 2]);
  assert.match(
    await swarm.deploy(withVolumes('aa', ['one'], { change: startFirst })),
    /the old task of aa stops first/,
  );
  assert.match(
    await swarm.deploy(withVolumes('bb', ['two'], { change: startFirst, policy: 'follow' })),
    /two tasks of bb write to volume two at once/,
  );
});

test('jobs and readers go to the data, a move waits for a run, and any other service hears of its new volume', async () => {
  await using swarm = await Swarm.with();
  assert.equal(await swarm.deploy(withVolumes('reader', ['data'], { mount: { readOnly: true } })), '');
  assert.equal(await swarm.deploy(withVolumes('job', ['data'], { change: asJob })), '');
  assert.deepEqual([swarm.ps('reader'), swarm.ps('job')], ['n1 RUNNING', 'n1 RUNNING']);
  await swarm.move('n2');
  assert.deepEqual(
    [swarm.ps('reader'), swarm.tasks(swarm.id('job')).map(({ status }) => status?.state)],
    ['n2 RUNNING', [TaskState.COMPLETE]],
  );
  const pinned = withVolumes('pinned', ['data'], { mount: { readOnly: true }, change: constrain('node.id==n3') });
  assert.match(await swarm.deploy(pinned), /^WARNING: pinned.1 has to wait: volume data is on host-n2/);
  assert.equal(
    await swarm.deploy(withVolumes('renamed', ['data'])),
    'WARNING: renamed.1 runs on a new volume: host-n2 has another volume data',
  );
  assert.deepEqual(
    swarm.store
      .view(claimsIn)
      .ofSlot('renamed', 1n)
      .map(({ beside }) => beside),
    [['n2']],
  );
});

test('a new service hears of a node that cannot be asked, until that shows that it has no such volume', async () => {
  await using swarm = await Swarm.with();
  const beside = () =>
    swarm.store
      .view(claimsIn)
      .ofSlot('new', 1n)
      .flatMap((claim) => claim.beside);
  swarm.setHost('n3', 'off');
  assert.match(
    await swarm.deploy(withVolumes('new', ['fresh'])),
    /host-n3 does not answer, and may have another volume fresh/,
  );
  assert.deepEqual(beside(), ['n3']);
  swarm.setHost('n3', 'up');
  await swarm.pass(2);
  assert.deepEqual(beside(), []);
});

test('the copies of 0.3.0 get their identity without a restart', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  const before = swarm.running();
  for (const [, { volumes }] of swarm.nodes.all) for (const copy of volumes.values()) copy.identity = undefined;
  swarm.store.update((tx) => {
    changeClaims(tx, (claim) => ({ ...claim, data: '', generation: 0, need: Need.EXISTING, userId: '' }));
    for (const task of tx.list('task')) tx.update('task', { ...task, expectedVolumes: [] });
  });
  await swarm.restartLoops();
  await swarm.pass(restartTicks);
  const [stale, valid] = ['n1', 'n2'].map((id) => swarm.nodes.get(id).volumes.get('data')?.identity);
  assert.deepEqual(
    [stale?.data, stale?.successor?.node, valid?.owner, valid?.successor],
    [valid?.data, 'host-n2', 'db.1', undefined],
  );
  assert.deepEqual(
    swarm.running().map(({ id }) => id),
    before.map(({ id }) => id),
  );
});
