/** Nothing removes the last reachable copy, and no advice leads to an outdated one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { restartTicks, Swarm, signal } from '../testing/database-swarm.ts';
import { constrain, withVolumes } from '../testing/volume-specs.ts';
import { claimsIn, isUndecided } from './claims.ts';
import { isPrunable } from './pruning.ts';

const prunes = (swarm: Swarm, nodeId: string, volume = 'data'): boolean =>
  swarm.store.view((tx) => isPrunable(tx, nodeId, volume));

async function assertKept(swarm: Swarm, nodeId: string): Promise<void> {
  assert.ok((await swarm.ls()).includes(`data ${nodeId} left`), `${await swarm.ls()}`);
  assert.equal(prunes(swarm, nodeId), false);
  assert.equal(await swarm.finish(swarm.volumes.isNeeded('data', nodeId, '', signal)), true);
  await assert.rejects(swarm.finish(swarm.volumes.remove('data', nodeId, signal)), /add --force/);
}

test('the source of a move is stale only while its successor answers, and no prune takes it', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  swarm.setHost('n2', 'off');
  await assertKept(swarm, 'n1');
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  await swarm.move('n3');
  swarm.setHost('n2', 'off');
  assert.deepEqual(await swarm.ls(), ['data n1 stale', 'data n2 stale', 'data n3 current']);
  assert.equal(prunes(swarm, 'n1'), false);
  assert.equal(await swarm.finish(swarm.volumes.isNeeded('data', 'n1', '', signal)), false);
  await swarm.finish(swarm.volumes.remove('data', 'n1', signal));
});

for (const way of ['a failover', 'assign --empty'])
  test(`the new volume of ${way} does not replace the source of an earlier move, not even by a move back`, async () => {
    await using swarm = await Swarm.with({ policy: way === 'a failover' ? 'follow' : 'wait' });
    await swarm.move('n2');
    const files = swarm.nodes.get('n1').read('data');
    swarm.setHost('n2', 'off');
    await (way === 'a failover' ? swarm.pass(3 * restartTicks) : swarm.assign('n3', true));
    assert.match(swarm.ps(), /^n3 RUNNING/);
    await assertKept(swarm, 'n1');
    await swarm.move('n1');
    const [name, kept] = [...swarm.nodes.get('n1').volumes].find(([each]) => each.startsWith('data.replaced-')) ?? [];
    assert.deepEqual(kept?.writes, files);
    assert.equal(prunes(swarm, 'n1', name), false);
    await assert.rejects(swarm.finish(swarm.volumes.remove(name ?? '', 'n1', signal)), /add --force/);
  });

test('a prune takes the volume of a service that the user has removed, but not of one that a restore has', async () => {
  await using swarm = await Swarm.with();
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  assert.equal(prunes(swarm, 'n1'), true);
  const restore = swarm.backUp();
  await swarm.deploy(withVolumes('db', ['data']));
  await swarm.deploy(withVolumes('app', ['files'], { change: constrain('node.id==n2') }));
  await restore();
  assert.deepEqual([prunes(swarm, 'n1'), prunes(swarm, 'n2', 'files')], [false, false]);
  await swarm.pass(restartTicks);
  assert.deepEqual([prunes(swarm, 'n1'), prunes(swarm, 'n2', 'files')], [false, false]);
});

test('a snapshot from before a move brings back a stale copy, which nothing offers', async () => {
  await using swarm = await Swarm.with();
  const node = swarm.nodes.get('n1');
  const snapshot = structuredClone(node.disk);
  await swarm.move('n2');
  await swarm.move('n3');
  for (const id of ['n1', 'n2']) await swarm.finish(swarm.volumes.remove('data', id, signal));
  swarm.setHost('n1', 'off');
  node.disk = snapshot;
  swarm.setHost('n1', 'up');
  await swarm.pass(restartTicks);
  assert.deepEqual(await swarm.ls(), ['data n1 stale', 'data n3 current']);
  assert.deepEqual(swarm.store.view(claimsIn).all.filter(isUndecided), []);
});

test('a forgotten service waits for its copy, although another one has taken that over', async () => {
  await using swarm = await Swarm.with();
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  await swarm.deploy(withVolumes('other', ['data']));
  await swarm.forgetClaims();
  await swarm.pass(restartTicks);
  await swarm.deploy(withVolumes('db', ['data']));
  assert.match(swarm.ps(), /^PENDING volume data on host-n1 belongs to other.1/);
});

test('after a restore, each writer that has joined a copy since the backup waits for it', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.deploy(withVolumes('second', ['data'], { policy: 'follow', change: constrain('node.id!=n1') }));
  await swarm.deploy(
    withVolumes('other', ['data'], { policy: 'follow', change: constrain('node.id!=n1', 'node.id!=n2') }),
  );
  const scale = async (replicas: bigint): Promise<string> => {
    for (const name of ['db', 'second'])
      swarm.update(swarm.id(name), (spec) => Object.assign(spec.mode.value ?? {}, { replicas }));
    await swarm.pass(2 * restartTicks);
    return `${swarm.ps()}\n${swarm.ps('second')}`;
  };
  await scale(0n);
  const restore = swarm.backUp();
  for (const id of ['n1', 'n2']) swarm.setHost(id, 'off');
  assert.match(await scale(1n), /^n3 RUNNING.*\nn3 RUNNING/);
  await restore();
  for (const id of ['n1', 'n2']) swarm.setHost(id, 'up');
  assert.match(await scale(1n), /^PENDING .* host-n3 has a newer one.*\nPENDING .* host-n3 has a newer one/);
});
