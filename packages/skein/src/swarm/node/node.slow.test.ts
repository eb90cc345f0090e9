import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../base/index.ts';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { VxlanMark } from '../agent/index.ts';
import { agentDirectory, readMembership } from './state.ts';
import { openNode, request, stopUntilExpired } from './testing.ts';
import type { SwarmNode } from './types.ts';

test('init fails if the manager cannot reach itself, and can be repeated', async (t) => {
  const { node, executor, stateDirectory } = await openNode(t);
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() });
  const describe = t.mock.method(executor, 'describe', () => Promise.reject(new Error('no description')));
  const refused = assert.rejects(node.init(request), {
    code: 'Unavailable',
    message:
      /^this node cannot reach its own manager at 127\.0\.0\.1:23771: .* No swarm was created \(no description\)$/,
  });
  while (node.status().error === '') await sleep(10);
  t.mock.timers.tick(21_000);
  await refused;
  assert.equal(node.status().localNodeState, 'inactive');
  assert.ok(!existsSync(stateDirectory));
  describe.mock.restore();
  assert.match(await node.init(request), /^[0-9a-z]{25}$/);
});

test('a manager behind NAT, which cannot reach its advertised address, still advertises it', async (t) => {
  const { node } = await openNode(t);
  // TEST-NET-1 (RFC 5737): no host has this address.
  const advertiseAddress = '192.0.2.7:2377';
  const nodeId = await node.init({ ...request, listenAddress: '0.0.0.0:23772', advertiseAddress });
  assert.equal(node.status().localNodeState, 'active');
  assert.equal(node.status().nodeAddress, '192.0.2.7');
  assert.deepEqual(node.status().remoteManagers, [{ nodeId, address: advertiseAddress }]);
  const itself = node.control().store.view((transaction) => transaction.get('node', nodeId));
  assert.equal(itself?.status?.addr, '192.0.2.7');
  assert.equal(itself?.managerStatus?.addr, advertiseAddress);
});

test('a public address gets WireGuard, and plaintext only on request', async (t) => {
  const open = {
    ...request,
    listenAddress: '127.0.0.1:23776',
    advertiseAddress: '203.0.113.7',
    usesWireguard: undefined,
  };
  const pathOf = async (node: SwarmNode, change: object) => {
    await node.init({ ...open, ...change });
    const { wireguard, hasChosenVxlan } = node.control().cluster();
    await node.leave(true);
    return { wireguard, hasChosenVxlan };
  };
  assert.deepEqual(await pathOf((await openNode(t)).node, {}), { wireguard: true, hasChosenVxlan: false });

  const lacking = new SkeinError('FailedPrecondition', 'no module');
  const { node } = await openNode(t, { requireWireguard: () => Promise.reject(lacking) });
  await assert.rejects(node.init(open), /no module.* 203\.0\.113\.7 is public.*skein swarm init --data-path vxlan/);
  assert.deepEqual(await pathOf(node, { usesWireguard: false }), { wireguard: false, hasChosenVxlan: true });
  assert.deepEqual(await pathOf(node, { dataPathAddress: '10.0.0.7' }), { wireguard: false, hasChosenVxlan: false });
});

test('a node with a public address joins a plain swarm only after that has chosen plaintext', async (t) => {
  const [{ node: manager }, { node: worker }] = [await openNode(t), await openNode(t)];
  await manager.init({ ...request, listenAddress: '127.0.0.1:23777', usesWireguard: undefined });
  const joinToken = manager.control().cluster().rootCa?.joinTokens?.worker ?? '';
  const place = { listenAddress: '127.0.0.1:23778', dataPathAddress: '203.0.113.8' };
  const join = () => worker.join({ ...request, ...place, remoteAddresses: ['127.0.0.1:23777'], joinToken });
  await assert.rejects(join(), /203\.0\.113\.8 is public.*--data-path wireguard.*--data-path vxlan/);
  assert.equal(manager.control().store.view((tx) => tx.list('node')).length, 1);
  await manager.control().changeNetwork({ addressPools: [], wireguard: false });
  await join();
  assert.equal(worker.status().localNodeState, 'active');
});

const toPublic = { advertiseAddress: '', dataPathAddress: '203.0.113.9', managerAddress: '' };

test('a node of a plain swarm gets a public address only on request, also while no manager answers', async (t) => {
  const [{ node: manager }, { node: worker, stateDirectory }] = [await openNode(t), await openNode(t)];
  await manager.init({ ...request, listenAddress: '127.0.0.1:23791', usesWireguard: undefined });
  const joinToken = manager.control().cluster().rootCa?.joinTokens?.worker ?? '';
  await worker.join({ ...request, listenAddress: '127.0.0.1:23792', remoteAddresses: ['127.0.0.1:23791'], joinToken });
  const stored = () => readMembership(stateDirectory)?.addresses.dataPath;
  for (const node of [manager, worker])
    await assert.rejects(node.changeAddress(toPublic), /113\.9 is public.*--data-path wireguard.*--allow-plaintext/);
  assert.equal(stored(), '127.0.0.1');
  await worker.changeAddress({ ...toPublic, allowsPlaintext: true });
  assert.equal(stored(), '203.0.113.9');
  await worker.changeAddress({ ...toPublic, dataPathAddress: '10.0.0.9' });

  manager.control().changeNetwork({ addressPools: [], wireguard: false });
  await eventually('the worker knows the choice', () => new VxlanMark(agentDirectory(stateDirectory)).isSet);
  await manager[Symbol.asyncDispose]();
  await worker[Symbol.asyncDispose]();
  const { node: restarted } = await openNode(t, { stateDirectory });
  const waiting = restarted.changeAddress(toPublic);
  await eventually('the address is stored', () => stored() === '203.0.113.9');
  await Promise.all([assert.rejects(waiting, { name: 'AbortError' }), restarted[Symbol.asyncDispose]()]);
});

test('--force-new-cluster moves a plain swarm to a public address only with --data-path vxlan', async (t) => {
  const { node } = await openNode(t);
  const plain = { ...request, listenAddress: '127.0.0.1:23793', usesWireguard: undefined };
  await node.init(plain);
  const moved = { ...plain, forceNewCluster: true, dataPathAddress: '203.0.113.9' };
  await assert.rejects(node.init(moved), /113\.9 is public.*--force-new-cluster --data-path vxlan/);
  await node.init({ ...moved, usesWireguard: false });
  assert.equal(node.control().cluster().hasChosenVxlan, true);
});

test('--force-new-cluster does not change to WireGuard', async (t) => {
  const { node } = await openNode(t);
  const plain = { ...request, listenAddress: '127.0.0.1:23775' };
  await node.init(plain);
  await assert.rejects(node.init({ ...plain, forceNewCluster: true, usesWireguard: true }), {
    code: 'InvalidArgument',
    message: /keeps the data path: change it afterwards/,
  });
  assert.equal(node.status().localNodeState, 'active');
});

test('a host leaves the swarm even if its networks cannot be removed, and can create another one', async (t) => {
  const { node, stateDirectory } = await openNode(t, { leave: () => Promise.reject(new Error('link is busy')) });
  await node.init({ ...request, listenAddress: '127.0.0.1:23773' });
  await assert.rejects(node.leave(true), /^Error: link is busy$/);
  assert.ok(!existsSync(stateDirectory));
  await node.init({ ...request, listenAddress: '127.0.0.1:23773' });
});

test('init fails if the membership cannot be stored, and can be repeated', async (t) => {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'skein-node-'));
  const inTheWay = join(stateDirectory, 'node.json.new');
  const { node, executor } = await openNode(t, { stateDirectory });
  const described = t.mock.method(executor, 'describe', async () => {
    mkdirSync(inTheWay, { recursive: true });
    return executor.description;
  });
  await assert.rejects(node.init({ ...request, listenAddress: '127.0.0.1:23774' }), { code: 'EISDIR' });
  described.mock.restore();
  assert.ok(!existsSync(stateDirectory));
  await node.init({ ...request, listenAddress: '127.0.0.1:23774' });
});

test('a manager whose certificate expired while it was off comes back', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  const nodeId = await node.init({ ...request, listenAddress: '127.0.0.1:23776' });
  await stopUntilExpired(node, stateDirectory);
  const { node: again } = await openNode(t, { stateDirectory });
  await eventually(
    () => `the manager's own node is ready: ${again.status().error}`,
    () => again.control().findNode(nodeId).status?.state === NodeStatus_State.READY,
  );
});
