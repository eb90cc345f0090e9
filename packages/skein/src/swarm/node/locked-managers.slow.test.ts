/** Several managers with autolock. Needs etcd. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { ClusterSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { CAConfigSchema } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { isLocked, keysPath, ManagerKeys, parseUnlockKey } from '../keys/index.ts';
import { openNode, request, setAutolock } from './testing.ts';

/** Starts three managers on loopback addresses. */
async function threeManagers(t: TestContext, port: number) {
  const at = (host: number) => ({
    ...request,
    listenAddress: `127.0.0.${host}:${port}`,
    advertiseAddress: `127.0.0.${host}`,
  });
  const first = await openNode(t);
  await first.node.init(at(41));
  const { manager: joinToken = '' } = first.node.control().cluster().rootCa?.joinTokens ?? {};
  const join = async (host: number) => {
    const other = await openNode(t);
    await other.node.join({ ...at(host), remoteAddresses: [`127.0.0.41:${port}`], joinToken });
    return other;
  };
  return [first, await join(42), await join(43)] as const;
}

/** On a busy machine, another manager than the first may lead by now. */
async function leaderFirst(managers: Awaited<ReturnType<typeof threeManagers>>): Promise<typeof managers> {
  const leads = ({ node }: (typeof managers)[number]): boolean =>
    node.control().findNode(node.status().nodeId).managerStatus?.leader === true;
  const leader = await eventually('one manager leads', () => managers.find(leads));
  const [second, third] = managers.filter((manager) => manager !== leader);
  return [leader, second ?? leader, third ?? leader];
}

const keysOf = (directory: string, unlockKey: string) =>
  ManagerKeys.open(directory, parseUnlockKey(unlockKey)).ids.join();

test('autolock locks all managers with a new data key; a new unlock key and a returning manager follow', async (t) => {
  const managers = await leaderFirst(await threeManagers(t, 23811));
  const [leader, , away] = managers;
  const former = ManagerKeys.open(leader.stateDirectory).ids.join();
  const key = await setAutolock(leader.node, true);
  leader.node.control().confirmUnlockKey(key);
  await eventually('all files are locked with one new data key', () => {
    assert.ok(managers.every(({ stateDirectory }) => isLocked(stateDirectory)));
    const ids = new Set(managers.map(({ stateDirectory }) => keysOf(stateDirectory, key)));
    assert.equal(ids.size, 1, [...ids].join(' '));
    assert.ok(!ids.has(former) && ![...ids][0]?.includes(','), [...ids].join(' '));
    return true;
  });

  await away.node[Symbol.asyncDispose]();
  const next = await setAutolock(leader.node, true, true);
  leader.node.control().confirmUnlockKey(next);
  const returned = await openNode(t, { stateDirectory: away.stateDirectory });
  assert.equal(returned.node.status().localNodeState, 'locked');
  await returned.node.unlock(key);
  await eventually('every manager has the new unlock key', () => {
    for (const { stateDirectory } of managers) keysOf(stateDirectory, next);
    return true;
  });
  await eventually('the returned manager has the state', () => returned.node.control().unlockKey() === next);
});

/** @returns the data keys that have been on a disk without protection: those `present`, and all that appear from now on. */
function watchOpenKeys(
  t: TestContext,
  managers: readonly { readonly stateDirectory: string }[],
  present: readonly string[],
): ReadonlySet<string> {
  const seen = new Set(present);
  const { adopt } = ManagerKeys.prototype;
  t.mock.method(ManagerKeys.prototype, 'adopt', function (this: ManagerKeys, ...keys: Parameters<typeof adopt>) {
    adopt.apply(this, keys);
    for (const { stateDirectory } of managers) {
      // Opening would create the directory of a manager that the test has already removed.
      if (!existsSync(keysPath(stateDirectory)) || isLocked(stateDirectory)) continue;
      for (const id of ManagerKeys.open(stateDirectory).ids) seen.add(id);
    }
  });
  return seen;
}

test('a manager that was away while the data key changed gets it from the others', async (t) => {
  const managers = await leaderFirst(await threeManagers(t, 23812));
  const [leader, other, away] = managers;
  const former = ManagerKeys.open(leader.stateDirectory).ids;
  const open = watchOpenKeys(t, managers, former);
  await away.node[Symbol.asyncDispose]();
  const key = await setAutolock(leader.node, true);
  leader.node.control().confirmUnlockKey(key);
  await eventually('the others have one new data key', () => {
    const ids = [leader, other].map(({ stateDirectory }) => keysOf(stateDirectory, key));
    assert.ok(ids[0] === ids[1] && !ids[0]?.includes(','), ids.join(' '));
    return true;
  });
  const returned = await openNode(t, { stateDirectory: away.stateDirectory });
  await eventually('the returned manager has the state and the key', () => {
    assert.equal(returned.node.control().unlockKey(), key);
    assert.equal(keysOf(away.stateDirectory, key), keysOf(leader.stateDirectory, key));
    return true;
  });
  assert.deepEqual([...open], former, 'only the former key was ever on a disk without protection');
});

test('three managers rotate their root CA, and a new manager is locked from the beginning', async (t) => {
  const port = 23813;
  const managers = await leaderFirst(await threeManagers(t, port));
  const [{ node }] = managers;
  const key = await setAutolock(node, true);
  node.control().confirmUnlockKey(key);
  const { spec, meta } = node.control().cluster();
  const next = clone(ClusterSpecSchema, spec ?? assert.fail());
  next.caConfig = Object.assign(next.caConfig ?? create(CAConfigSchema), { forceRotate: 1n });
  const rotation = { workerToken: false, managerToken: false, unlockKey: false };
  // The data key changes at the same time, so the version may be old.
  await eventually('the rotation begins', async () => {
    const version = node.control().cluster().meta?.version?.index ?? meta?.version?.index ?? 0n;
    return (await node.control().updateCluster(version, next, rotation)) !== undefined;
  });
  const rootCa = () => node.control().cluster().rootCa;
  await eventually('the rotation ends', () => rootCa()?.rootRotation === undefined);

  const joined = await openNode(t);
  const joinToken = rootCa()?.joinTokens?.manager ?? '';
  const address = { listenAddress: `127.0.0.44:${port}`, remoteAddresses: [`127.0.0.42:${port}`] };
  await joined.node.join({ ...request, advertiseAddress: '', ...address, joinToken });
  assert.ok(isLocked(joined.stateDirectory));
  await eventually('all managers answer', () =>
    [...managers, joined].every((manager) => manager.node.control().unlockKey() === key),
  );
});
