import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SecretSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { eventually } from '../../base/testing.ts';
import { isLocked } from '../keys/index.ts';
import type { SwarmNode } from './index.ts';
import { readMembership } from './state.ts';
import { openNode, request, setAutolock } from './testing.ts';

const secretNames = (node: SwarmNode) =>
  node.control().store.view((tx) => tx.list('secret').map(({ spec }) => spec?.annotations?.name));

/** Saves a backup and unpacks it in a new data root. @returns the state directory there. */
async function restore(t: TestContext, node: SwarmNode): Promise<string> {
  const dataRoot = mkdtempSync(join(tmpdir(), 'skein-restored-'));
  t.after(() => rmSync(dataRoot, { recursive: true, force: true }));
  const archive = join(dataRoot, 'backup.tar');
  writeFileSync(archive, await buffer(await node.backup(t.signal)));
  execFileSync('tar', ['-x', '-f', archive, '-C', dataRoot]);
  return join(dataRoot, 'swarm');
}

test('a backup of a running manager starts on another host, with another address', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  const nodeId = await node.init({ ...request, listenAddress: '127.0.0.1:23801' });
  node.control().createSecret(create(SecretSpecSchema, { annotations: { name: 'kept' }, data: Buffer.from('x') }));
  const restored = await restore(t, node);
  assert.deepEqual(
    readdirSync(stateDirectory).filter((name) => name.startsWith('backup')),
    [],
  );
  node.control().createSecret(create(SecretSpecSchema, { annotations: { name: 'later' }, data: Buffer.from('x') }));

  // The port of the old manager is taken, as if its host had an address that this one lacks.
  const other = await openNode(t, { stateDirectory: restored });
  assert.equal(other.node.status().localNodeState, 'error');
  await assert.rejects(other.node.init({ ...request, listenAddress: '127.0.0.1:23802' }), /already part of a swarm/);
  const again = { ...request, listenAddress: '127.0.0.1:23802', forceNewCluster: true };
  assert.equal(await other.node.init(again), nodeId);
  assert.deepEqual(secretNames(other.node), ['kept']);
  assert.deepEqual(other.node.status().remoteManagers, [{ nodeId, address: '127.0.0.1:23802' }]);
  // A running manager can change its address in the same way.
  assert.equal(await other.node.init({ ...again, listenAddress: '127.0.0.1:23803' }), nodeId);
  assert.deepEqual(secretNames(other.node), ['kept']);
  assert.equal(readMembership(restored)?.choosesAddress, false, 'an address that the user chose stays');
});

test('a manager that continues alone tells the other nodes its new address for WireGuard', async (t) => {
  const { node } = await openNode(t);
  const wireguard = { ...request, listenAddress: '127.0.0.1:23806', usesWireguard: true };
  const nodeId = await node.init({ ...wireguard, dataPathAddress: '127.0.0.2' });
  const address = () => node.control().store.view((tx) => tx.get('node', nodeId)?.wireguardAddr);
  assert.equal(address(), '127.0.0.2');
  for (const dataPathAddress of ['127.0.0.3', '']) {
    await node.init({ ...wireguard, dataPathAddress, forceNewCluster: true });
    assert.equal(address(), dataPathAddress);
  }
});

test('a backup of a locked manager needs the unlock key', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  const spec = { ...request, listenAddress: '127.0.0.1:23804' };
  await node.init(spec);
  const key = await setAutolock(node, true);
  node.control().confirmUnlockKey(key);
  await eventually('the files are locked', () => isLocked(stateDirectory));
  const restored = await restore(t, node);
  await node[Symbol.asyncDispose]();
  const other = await openNode(t, { stateDirectory: restored });
  assert.equal(other.node.status().localNodeState, 'locked');
  await assert.rejects(other.node.init({ ...spec, forceNewCluster: true }), /needs to be unlocked/);
  await other.node.unlock(key);
  await other.node.init({ ...spec, forceNewCluster: true });
});

test('a manager that has lost a file makes no backup, because that could not be restored', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  await node.init({ ...request, listenAddress: '127.0.0.1:23807' });
  rmSync(join(stateDirectory, 'keys.json'));
  await assert.rejects(node.backup(t.signal), /keys\.json is missing/);
});

test('only a manager can force a new cluster', async (t) => {
  const manager = await openNode(t);
  await manager.node.init({ ...request, listenAddress: '127.0.0.1:23805' });
  const { worker: joinToken = '' } = manager.node.control().cluster().rootCa?.joinTokens ?? {};
  const worker = await openNode(t);
  const join = { ...request, listenAddress: '127.0.0.1', remoteAddresses: ['127.0.0.1:23805'], joinToken };
  await worker.node.join(join);
  await assert.rejects(worker.node.init({ ...request, forceNewCluster: true }), /not a swarm manager/);
  await assert.rejects(worker.node.backup(t.signal), /not a swarm manager/);
});
