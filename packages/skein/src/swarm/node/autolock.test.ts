import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ClusterSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { eventually } from '../../base/testing.ts';
import { formatUnlockKey, isLocked, ManagerKeys, newUnlockKey, parseUnlockKey } from '../keys/index.ts';
import type { SwarmNode } from './index.ts';
import { openNode, request, setAutolock } from './testing.ts';

const lockedMessage =
  'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.';

/** Copies the state of a running node, as a crash leaves it. */
function crashCopy(t: TestContext, stateDirectory: string): string {
  const copy = mkdtempSync(join(tmpdir(), 'skein-crash-'));
  t.after(() => rmSync(copy, { recursive: true, force: true }));
  cpSync(stateDirectory, copy, { recursive: true });
  return copy;
}

async function stopped(t: TestContext, port: number, change: (node: SwarmNode) => Promise<string>) {
  const { node, stateDirectory } = await openNode(t);
  await node.init({ ...request, listenAddress: `127.0.0.1:${port}` });
  const key = await change(node);
  node.control().confirmUnlockKey(key);
  await eventually('the files are locked', () => isLocked(stateDirectory));
  const copy = crashCopy(t, stateDirectory);
  await node[Symbol.asyncDispose]();
  return { key, stateDirectory: copy };
}

test('a locked manager starts only with the unlock key, and has everything it had', async (t) => {
  const { key, stateDirectory } = await stopped(t, 23791, (node) => setAutolock(node, true));
  const { node } = await openNode(t, { stateDirectory });
  assert.equal(node.status().localNodeState, 'locked');
  assert.equal(node.status().error, lockedMessage);
  assert.throws(() => node.control(), { code: 'Unavailable', message: lockedMessage });
  await assert.rejects(node.leave(false), /encrypted and locked.*--force/);
  await assert.rejects(node.init(request), /already part of a swarm/);
  await assert.rejects(node.unlock('SWMKEY-1-x'), { code: 'InvalidArgument', message: 'invalid key string' });
  await assert.rejects(node.unlock(formatUnlockKey(newUnlockKey())), {
    code: 'Unauthenticated',
    message: 'swarm could not be unlocked: invalid key provided',
  });
  assert.equal(node.status().localNodeState, 'locked');
  await node.unlock(key);
  assert.equal(node.control().unlockKey(), key);
  await eventually('the node is active', () => node.status().localNodeState === 'active');
  await assert.rejects(node.unlock(key), { code: 'Conflict', message: 'swarm is not locked' });
  await setAutolock(node, false);
  await eventually('the files are open', () => !isLocked(stateDirectory));
});

test('a locked manager ends the etcd that a killed daemon left running', { timeout: 30_000 }, async (t) => {
  const { stateDirectory } = await stopped(t, 23796, (node) => setAutolock(node, true));
  const etcd = join(stateDirectory, 'manager', 'etcd');
  mkdirSync(etcd);
  const wait = 'setInterval(() => {}, 1_000)';
  const left = spawn(process.execPath, ['-e', wait, '--', `--data-dir=${join(etcd, 'data')}`]);
  t.after(() => left.kill());
  const ended = once(left, 'exit');
  await once(left, 'spawn');
  writeFileSync(join(etcd, 'pid'), String(left.pid));
  const { node } = await openNode(t, { stateDirectory });
  assert.equal(node.status().localNodeState, 'locked');
  assert.deepEqual(await ended, [null, 'SIGKILL']);
});

test('the disk of a locked manager reveals neither the TLS key nor what an earlier copy could open', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  await node.init({ ...request, listenAddress: '127.0.0.1:23792' });
  const earlier = readFileSync(join(stateDirectory, 'keys.json'));
  const [former = '', ...others] = ManagerKeys.open(stateDirectory).ids;
  assert.deepEqual(others, []);
  const key = await setAutolock(node, true);
  node.control().confirmUnlockKey(key);
  await eventually('the files are locked', () => isLocked(stateDirectory));
  await eventually('the former data key is gone', () => {
    return !ManagerKeys.open(stateDirectory, parseUnlockKey(key)).has(former);
  });
  const copy = crashCopy(t, stateDirectory);
  await node[Symbol.asyncDispose]();
  assert.doesNotMatch(readFileSync(join(copy, 'certificates/swarm-node.key'), 'latin1'), /PRIVATE KEY/);
  writeFileSync(join(copy, 'keys.json'), earlier);
  const thief = await openNode(t, { stateDirectory: copy });
  assert.match(thief.node.status().error, /encrypted with key/);
});

test('a new unlock key is used once somebody has read it, and until then the former one works', async (t) => {
  const { key, stateDirectory } = await stopped(t, 23793, (node) => setAutolock(node, true));
  const first = await openNode(t, { stateDirectory });
  await first.node.unlock(key);
  const next = await setAutolock(first.node, true, true);
  assert.notEqual(next, key);
  const copy = crashCopy(t, stateDirectory);
  first.node.control().confirmUnlockKey(next);
  await first.node[Symbol.asyncDispose]();

  const unread = await openNode(t, { stateDirectory: copy });
  await unread.node.unlock(key);
  assert.equal(unread.node.control().unlockKey(), next);
  await unread.node[Symbol.asyncDispose]();

  const read = await openNode(t, { stateDirectory });
  await assert.rejects(read.node.unlock(key), /invalid key provided/);
  await read.node.unlock(next);
});

test('a worker with the locked keys of an attempt to become a manager starts without them', async (t) => {
  const manager = await openNode(t);
  await manager.node.init({ ...request, listenAddress: '127.0.0.1:23795' });
  const { worker: joinToken = '' } = manager.node.control().cluster().rootCa?.joinTokens ?? {};
  const worker = await openNode(t);
  const { stateDirectory } = worker;
  await worker.node.join({ ...request, listenAddress: '127.0.0.1', remoteAddresses: ['127.0.0.1:23795'], joinToken });
  const copy = crashCopy(t, stateDirectory);
  await worker.node[Symbol.asyncDispose]();
  mkdirSync(join(copy, 'manager'));
  ManagerKeys.open(copy).lock(newUnlockKey());
  const { node } = await openNode(t, { stateDirectory: copy });
  await eventually('the node is active', () => node.status().localNodeState === 'active');
  assert.ok(!existsSync(join(copy, 'keys.json')));
});

test('a swarm whose unlock key nobody has read restarts without it', async (t) => {
  const { node, stateDirectory } = await openNode(t);
  const spec = create(ClusterSpecSchema, { encryptionConfig: { autoLockManagers: true } });
  await node.init({ ...request, listenAddress: '127.0.0.1:23794', spec });
  const key = node.control().unlockKey();
  assert.match(key, /^SWMKEY-1-/);
  const copy = crashCopy(t, stateDirectory);
  await node[Symbol.asyncDispose]();
  const again = await openNode(t, { stateDirectory: copy });
  assert.equal(again.node.control().unlockKey(), key);
});
