/** After a restore, a task that waits for its data also waits for every node. Each test follows a remedy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImage } from '../testing/cluster.ts';
import { restartTicks, Swarm, signal } from '../testing/database-swarm.ts';
import { emptyDisk } from '../testing/volume-nodes.ts';
import { withVolumes } from '../testing/volume-specs.ts';
import { changeClaims, movesIn, Phase, type State } from './claims.ts';

const waitsFor = (node: string) => new RegExp(`^PENDING volume \\w+ may have a newer copy .* \\(host-${node}\\)`);

/** The user has replaced the copy on n1 while that was off, so its disk does not know of the one on n2. */
async function forgottenCopy(policy: string, takeAway: (swarm: Swarm) => void): Promise<Swarm> {
  const swarm = await Swarm.with({ policy });
  const restore = swarm.backUp();
  swarm.setHost('n1', 'off');
  await swarm.assign('n2', true);
  await restore();
  takeAway(swarm);
  swarm.setHost('n1', 'up');
  await swarm.pass(100);
  return swarm;
}

for (const policy of ['wait', 'share', 'follow']) {
  test(`${policy}: a task waits for a node that is off, also under a new leader, and then finds its newer copy`, async () => {
    await using swarm = await forgottenCopy(policy, (each) => each.setHost('n2', 'off'));
    await swarm.restartLoops();
    await swarm.pass(100);
    assert.match(swarm.ps(), waitsFor('n2'));
    await assert.rejects(swarm.move('n3'), /may have a newer copy/);
    swarm.setHost('n2', 'up');
    await swarm.pass(restartTicks);
    assert.match(swarm.ps(), /^PENDING .* host-n2 has a newer one/);
  });

  test(`${policy}: a disk that is not mounted holds back only the volumes that it had`, async () => {
    let mount = () => {};
    await using swarm = await forgottenCopy(policy, (each) => {
      const node = each.nodes.get('n2');
      const { disk } = node;
      each.setHost('n2', 'off');
      Object.assign(node, { disk: emptyDisk(), missing: new Set(['data']) });
      each.setHost('n2', 'up');
      mount = () => void Object.assign(node, { disk, missing: new Set() });
    });
    await swarm.deploy(withVolumes('other', ['files'], { policy }));
    assert.match(swarm.ps('other'), /RUNNING$/);
    assert.match(swarm.ps(), waitsFor('n2'));
    mount();
    await swarm.pass(restartTicks);
    assert.match(swarm.ps(), /^PENDING .* host-n2 has a newer one/);
  });
}

/** The database has got a new volume on n3, which joined after the backup. The disk of n1 does not know that. */
async function forgottenNode(): Promise<Swarm> {
  const swarm = await Swarm.with();
  swarm.awaitsForgottenNodes = true;
  swarm.setHost('n3', 'off');
  swarm.removeNode('n3');
  const restore = swarm.backUp();
  swarm.join('n3');
  swarm.setHost('n3', 'up');
  swarm.setHost('n1', 'off');
  await swarm.assign('n3', true);
  swarm.setHost('n3', 'off');
  await restore();
  for (const id of ['n1', 'n3']) swarm.setHost(id, 'up');
  await swarm.pass(100);
  assert.match(swarm.ps(), /^PENDING .* a node that joined after the backup of the managers \(host-n3\)/);
  return swarm;
}

test('a task waits for a node that joined after the backup, and finds its copy when it has joined again', async () => {
  await using swarm = await forgottenNode();
  swarm.join('n3');
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING .* host-n3 has a newer one/);
});

test('removing a node that joined after the backup ends the wait', async () => {
  await using swarm = await forgottenNode();
  swarm.setHost('n3', 'off');
  assert.deepEqual(['host-n2', 'host-n3'].map(swarm.control.removeForgottenNode), [false, true]);
  assert.ok(swarm.control.cluster().blacklistedCertificates.n3);
  swarm.ledger.giveUp('data');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('removing the node ends the wait', async () => {
  await using swarm = await forgottenCopy('wait', (each) => each.setHost('n2', 'off'));
  swarm.control.removeNode('n2', false);
  swarm.ledger.giveUp('data');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('"volume assign" ends the wait for one volume, and the copy that returns later is kept', async () => {
  await using swarm = await forgottenCopy('wait', (each) => each.setHost('n2', 'off'));
  await swarm.deploy(withVolumes('other', ['files']));
  await swarm.assign('n1');
  assert.equal(swarm.ps(), 'n1 RUNNING');
  assert.match(swarm.ps('other'), waitsFor('n2'));
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  assert.deepEqual((await swarm.ls()).slice(0, 2), ['data n1 current', 'data n2 left']);
  assert.match(swarm.ps('other'), /RUNNING$/);
});

test('a node that has answered may go down again, even in a swarm that had no volume', async () => {
  await using swarm = await Swarm.with();
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  swarm.nodes.get('n1').remove('data');
  await swarm.forgetClaims();
  swarm.setHost('n3', 'off');
  await swarm.deploy(withVolumes('other', ['files']));
  assert.match(swarm.ps('other'), /^n[12] RUNNING/);
});

test('a restore stops no running task, and ends a move that the backup had begun', async () => {
  await using swarm = await Swarm.with();
  swarm.nodes.transferMs = 60_000;
  await swarm.finish(swarm.volumes.startMove({ Volume: 'data', Node: 'n2', From: '' }, signal));
  const [task] = swarm.running();
  await swarm.backUp()();
  swarm.setHost('n3', 'off');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.running()[0]?.id, swarm.store.view(movesIn)[0]?.phase], [task?.id, Phase.FAILED]);
});

test('a claim in a state of a later release lets the task wait, until the user chooses', async () => {
  await using swarm = await Swarm.with();
  await swarm.scale(0n);
  swarm.store.update((tx) => changeClaims(tx, (claim) => [claim, { ...claim, nodeId: 'n3', state: 99 as State }]));
  swarm.setHost('n3', 'off');
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING volume data is in a state that Skein does not know: .*volume assign data NODE/);
  await swarm.assign('n1');
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('an overloaded node gets more time for its next answer', async () => {
  await using swarm = await Swarm.with();
  await swarm.scale(0n);
  swarm.nodes.listMs = 8_000;
  await swarm.backUp()();
  await swarm.scale(1n);
  await swarm.pass(70);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('an update right after a restore waits for the nodes, and is not refused', async () => {
  await using swarm = await Swarm.with();
  await swarm.backUp()();
  swarm.setHost('n3', 'off');
  swarm.update(swarm.id(), (spec) => setImage(spec, 'db:2'));
  await swarm.pass(40);
  assert.equal(swarm.service(swarm.id()).updateStatus?.isRefused, false);
});
