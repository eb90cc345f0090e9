/** A store that knows less than the disks, as after a restore. The expected values are the rules of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImage } from '../testing/cluster.ts';
import { restartTicks, Swarm, signal } from '../testing/database-swarm.ts';
import { constrain, withVolumes } from '../testing/volume-specs.ts';
import { changeClaims, claimsIn, State } from './claims.ts';

/** If the node with the older copy answers first, the user chooses. */
const newestOrWaiting = (node: string) => new RegExp(`^(${node} RUNNING$|PENDING .* host-${node} has a newer one)`);

for (const policy of ['wait', 'follow'])
  for (const [ticks, state] of [
    [1, 'READY'],
    [2, 'STARTING'],
  ] as const)
    test(`${policy}: a restored task that is ${state} on its node does not start once a newer copy is known`, async () => {
      await using swarm = await Swarm.with({ policy });
      await swarm.scale(0n);
      swarm.update(swarm.id(), (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 1n }));
      await swarm.pass(ticks);
      assert.equal(swarm.ps(), `n1 ${state}`);
      const restore = swarm.backUp();
      swarm.setHost('n1', 'off');
      await swarm.assign('n2', true);
      await restore();
      swarm.setHost('n1', 'off');
      await swarm.pass(restartTicks);
      swarm.setHost('n1', 'up');
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^PENDING volume data on host-n1 is not the newest copy: host-n2 has a newer one.*$/);
      await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n2', From: 'n1', Empty: false }, signal));
      await swarm.pass(restartTicks);
      assert.equal(swarm.ps(), 'n2 RUNNING');
    });

for (const policy of ['wait', 'follow', 'share'])
  for (const newest of ['n2', 'n3'])
    test(`${policy}: of two copies that only the disks know, a new service never takes the one before ${newest}'s`, async () => {
      await using swarm = await Swarm.with();
      for (const node of ['n2', 'n3']) {
        const identity = { data: 'same', generation: node === newest ? 2 : 1, owner: 'gone.1' };
        swarm.nodes.get(node).volumes.set('files', { writes: [0], identity });
      }
      await swarm.deploy(withVolumes('heir', ['files'], { policy }));
      assert.match(swarm.ps('heir'), newestOrWaiting(newest));
    });

for (const way of ['a failover', 'assign'])
  for (const choice of ['n1', 'n2'])
    test(`a restore forgets that ${way} took a slot to another's copy: only that slot waits, until ${choice} is chosen`, async () => {
      await using swarm = await Swarm.with({ policy: 'follow' });
      swarm.setActive('n1', 'n2');
      await swarm.deploy(withVolumes('other', ['data'], { policy: 'follow', change: constrain('node.id==n2') }));
      const assign = async (Node: string) => {
        await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node, From: 'n1', Empty: false }, signal));
        swarm.ledger.giveUp('data');
      };
      await swarm.scale(0n);
      const restore = swarm.backUp();
      swarm.setHost('n1', 'off');
      if (way === 'assign') await assign('n2');
      await swarm.scale(1n);
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^n2 RUNNING/);
      await restore();
      swarm.setHost('n1', 'up');
      await swarm.scale(1n);
      swarm.update(swarm.id('other'), (spec) => setImage(spec, 'other:2'));
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^PENDING volume data on host-n1 is not the newest copy: host-n2 has a newer one/);
      assert.equal(swarm.ps('other'), 'n2 RUNNING');
      await assign(choice);
      await swarm.pass(restartTicks);
      assert.deepEqual([swarm.ps(), swarm.ps('other')], [`${choice} RUNNING`, 'n2 RUNNING']);
      assert.deepEqual(await swarm.ls(), [`data n1 ${choice === 'n1' ? 'current' : 'stale'}`, 'data n2 current']);
    });

test('a forgotten copy stops the slot that it names, and the one whose data it continues', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.deploy(withVolumes('other', ['data'], { policy: 'follow' }));
  await swarm.scale(0n);
  const restore = swarm.backUp();
  swarm.setActive('n3');
  swarm.setHost('n1', 'off');
  await swarm.pass(restartTicks);
  await swarm.scale(1n);
  assert.match(`${swarm.ps()}, ${swarm.ps('other')}`, /^n3 RUNNING.*, n3 RUNNING/);
  await restore();
  swarm.setHost('n1', 'up');
  await swarm.scale(1n);
  await swarm.pass(restartTicks);
  for (const name of ['db', 'other']) assert.match(swarm.ps(name), /^PENDING .* host-n3 has a newer one/, name);
  for (const From of ['n1', 'n2']) {
    await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n3', From, Empty: false }, signal));
    await swarm.pass(restartTicks);
  }
  assert.deepEqual([swarm.ps(), swarm.ps('other')], ['n3 RUNNING', 'n3 RUNNING']);
});

test('a forgotten slot that takes the copy of another service keeps track of its own', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.move('n2');
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  swarm.setHost('n2', 'off');
  swarm.nodes.get('n3').volumes.set('data', { writes: [0], identity: { data: 'a', generation: 1, owner: 'gone.1' } });
  await swarm.forgetClaims();
  swarm.control.removeNode('n2', false);
  await swarm.deploy(withVolumes('db', ['data'], { policy: 'follow' }));
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n3 RUNNING', ['data n1 left', 'data n2 left', 'data n3 current']]);
});

test('a forgotten slot returns to the copy that names it, also if a reader was there first', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.scale(0n);
  swarm.store.update((tx) => changeClaims(tx, () => []));
  await swarm.deploy(withVolumes('reader', ['data'], { policy: 'follow', mount: { readOnly: true } }));
  swarm.nodes.get('n2').volumes.set('data', { writes: [0], identity: { data: 'a', generation: 1, owner: 'gone.1' } });
  await swarm.scale(1n);
  assert.deepEqual([swarm.ps('reader'), swarm.ps()], ['n1 RUNNING', 'n1 RUNNING']);
});

test('no advice leads to other data on the target of a forgotten move', async () => {
  await using swarm = await Swarm.with();
  await swarm.scale(0n);
  const restore = swarm.backUp();
  await swarm.move('n2');
  Object.assign(swarm.nodes.get('n2').volumes.get('data')?.identity ?? assert.fail(), { data: 'a', owner: 'gone.1' });
  await restore();
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING .*: host-n2 has another one of that name: compare them/);
});

test('after a restore, removing the older copy leads the task to the newer one', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore();
  await swarm.pass(restartTicks);
  const removal = swarm.volumes.remove('data', 'n1', signal, true);
  // A task may be placed before n2 has answered again.
  const claims = await swarm.finish(removal.then(() => swarm.store.view(claimsIn).all));
  assert.deepEqual(
    claims.map(({ nodeId, state }) => [nodeId, state]),
    [['n2', State.CURRENT]],
  );
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n2 current']]);
});

test('after a restore, the task waits for the newer copy also if the older one is removed while that is away', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore();
  await swarm.pass(restartTicks);
  swarm.setHost('n2', 'off');
  await swarm.pass(restartTicks);
  await swarm.finish(swarm.volumes.remove('data', 'n1', signal, true));
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data is on host-n2, which is down/);
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n2 current']]);
});

for (const latest of ['n1', 'n2', 'n3'])
  test(`of the copies that name a forgotten slot, it takes none but the latest one on ${latest}`, async () => {
    await using swarm = await Swarm.with({ policy: 'follow' });
    for (const [id, { volumes }] of swarm.nodes.all) {
      const copy = volumes.get('data') ?? { writes: [0] };
      const generation = (swarm.store.view(claimsIn).all[0]?.generation ?? 0) + (id === latest ? 2 : 1);
      volumes.set('data', { ...copy, identity: { data: id, ...copy.identity, generation, owner: 'other.1' } });
    }
    await swarm.deploy(withVolumes('other', ['data'], { policy: 'follow' }));
    assert.match(swarm.ps('other'), newestOrWaiting(latest));
  });

test('a task that fails over keeps track of its old copy, whose writer only the disk knows', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  swarm.nodes.get('n2').volumes.set('data', { writes: [0], identity: { data: 'a', generation: 1, owner: 'app.1' } });
  swarm.setActive('n1');
  await swarm.deploy(withVolumes('app', ['data'], { policy: 'follow' }));
  assert.deepEqual([swarm.ps('app'), await swarm.ls()], ['n1 RUNNING', ['data n1 current', 'data n2 left']]);
});

for (const policy of ['wait', 'follow'])
  test(`${policy}: after the restore of a backup from before a move, the task waits and names the newer copy`, async () => {
    await using swarm = await Swarm.with({ policy });
    const restore = swarm.backUp();
    await swarm.move('n2');
    await restore();
    await swarm.pass(restartTicks);
    assert.match(
      swarm.ps(),
      /^PENDING .* the newest one is on host-n2: use it with "skein volume assign --from host-n1 data host-n2"/,
    );
    assert.deepEqual(await swarm.ls(), ['data n1 left', 'data n2 left']);
    await assert.rejects(swarm.finish(swarm.volumes.remove('data', 'n2', signal)), /add --force/);
    await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n2', From: 'n1', Empty: false }, signal));
    await swarm.pass(restartTicks);
    assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n1 stale', 'data n2 current']]);
  });

test('after an unnoticed restore, the source of a move refuses its task while the target is down, also without any claim', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore(false);
  swarm.setHost('n2', 'off');
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data on host-n1 was replaced by a copy on host-n2/);
  swarm.store.update((tx) => changeClaims(tx, () => []));
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data is on host-n2, which is down/);
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n2 RUNNING');
});

for (const stray of [[], [0]])
  test(`a stray volume with ${stray.length} files does not stand in for the target of a forgotten move`, async () => {
    await using swarm = await Swarm.with();
    await swarm.scale(0n);
    const written = swarm.nodes.get('n1').read('data');
    await swarm.move('n2');
    swarm.setHost('n2', 'off');
    swarm.nodes.get('n3').volumes.set('data', { writes: stray });
    await swarm.forgetClaims();
    assert.equal(await swarm.finish(swarm.volumes.locate('data', '--node', signal)), 'n2');
    // As if the move had ended after its seal.
    swarm.nodes.get('n2').volumes.delete('data');
    swarm.setHost('n2', 'up');
    await swarm.scale(1n);
    const move = (From: string) => swarm.finish(swarm.volumes.startMove({ Volume: 'data', Node: 'n2', From }, signal));
    assert.match(swarm.ps(), /^PENDING volume data on host-n2 is missing/);
    assert.ok((await swarm.ls()).includes('data n1 left'), 'the only copy must not be called stale');
    await assert.rejects(move('n3'), /host-n2 has a volume data of its own, for db.1/);
    await swarm.assign('n1');
    assert.equal(swarm.ps(), 'n1 RUNNING');
    assert.deepEqual(swarm.nodes.get('n1').read('data').slice(0, written.length), written);
  });

test('a swarm that has lost its store gives each replica its own copy again', async () => {
  await using swarm = await Swarm.with({ replicas: 3 });
  const nodes = () =>
    swarm
      .running()
      .toSorted((a, b) => Number(a.slot - b.slot))
      .map(({ nodeId }) => nodeId);
  await swarm.scale(0n);
  const [one, three] = [swarm.nodes.get('n1'), swarm.nodes.get('n3')];
  [one.disk, three.disk] = [three.disk, one.disk];
  swarm.store.update((tx) => changeClaims(tx, () => []));
  await swarm.scale(3n);
  assert.deepEqual(nodes(), ['n3', 'n2', 'n1']);
});

test('a slot returns to its anonymous volume, which the restored store had forgotten', async () => {
  await using swarm = await Swarm.with();
  await swarm.deploy(withVolumes('app', [], { policy: 'share', replicas: 0 }));
  const identity = { data: 'a', generation: 1, owner: 'app.1' };
  swarm.nodes.get('n3').volumes.set('app.1.hash', { writes: [0], identity, slot: `${swarm.id('app')}.1` });
  await swarm.backUp()();
  await swarm.pass(2);
  swarm.update(swarm.id('app'), (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 1n }));
  await swarm.pass(6);
  assert.equal(swarm.ps('app'), 'n3 RUNNING');
});
