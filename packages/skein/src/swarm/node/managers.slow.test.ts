/** Several managers in one process, each with an etcd of its own. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { clone } from '@bufbuild/protobuf';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { ManagerStatus_Reachability, NodeRole, NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { FileEncryption } from '../manager/members/file-encryption.ts';
import { Members } from '../replication/members.ts';
import { OwnMember } from '../replication/own-member.ts';
import type { SwarmNode } from './index.ts';
import { readMembership } from './state.ts';
import { openNode, request, stopUntilExpired } from './testing.ts';

const port = 23_790;
const address = (index: number): string => `127.0.0.${index}:${port}`;

interface StartedNode {
  readonly node: SwarmNode;
  readonly stateDirectory: string;
}

/** @param advertised the first manager's address for the others. */
async function startManagers(t: TestContext, count: number, advertised = '127.0.0.1'): Promise<StartedNode[]> {
  const nodes: StartedNode[] = [];
  for (let index = 1; index <= count; index++) {
    const { node, stateDirectory } = await openNode(t);
    const advertiseAddress = index === 1 ? advertised : `127.0.0.${index}`;
    const own = { listenAddress: address(index), advertiseAddress, dataPathAddress: '' };
    const [first] = nodes;
    if (first === undefined) await node.init({ ...request, ...own });
    else {
      const joinToken = first.node.control().cluster().rootCa?.joinTokens?.manager ?? '';
      await node.join({ ...own, remoteAddresses: [address(1)], joinToken, availability: 'active' });
    }
    nodes.push({ node, stateDirectory });
  }
  return nodes;
}

const nodesOf = (node: SwarmNode): Node[] => node.control().store.view((tx) => tx.list('node'));
/** `leader`, `reachable` or `unreachable` for each manager, by ID. */
function statuses(node: SwarmNode): Record<string, string> {
  return Object.fromEntries(
    nodesOf(node).flatMap(({ id, managerStatus }) => {
      if (managerStatus === undefined) return [];
      const { leader, reachability } = managerStatus;
      return [[id, leader ? 'leader' : (ManagerStatus_Reachability[reachability] ?? '').toLowerCase()]];
    }),
  );
}

function setRole(manager: SwarmNode, nodeId: string, role: NodeRole): void {
  const { spec, meta } = manager.control().findNode(nodeId);
  const next = clone(NodeSpecSchema, spec ?? assert.fail());
  next.desiredRole = role;
  manager.control().updateNode(nodeId, meta?.version?.index ?? 0n, next);
}

test('managers join, are demoted and promoted again, and leave', { timeout: 120_000 }, async (t) => {
  const started = (await startManagers(t, 3)) as [StartedNode, StartedNode, StartedNode];
  const [first, second, third] = [started[0].node, started[1].node, started[2].node];
  const ids = [first, second, third].map((node) => node.status().nodeId) as [string, string, string];
  await eventually(
    () => `every manager knows the three managers: ${JSON.stringify([first, second, third].map(statuses))}`,
    () =>
      [first, second, third].every(
        (node) => Object.values(statuses(node)).sort().join() === 'leader,reachable,reachable',
      ),
    15_000,
  );
  setRole(first, ids[1], NodeRole.WORKER);
  const { stateDirectory } = started[1];
  while (existsSync(join(stateDirectory, 'manager'))) await setImmediate();
  assert.equal(readMembership(stateDirectory)?.role, 'worker', 'a crash now would leave a manager without its files');
  await eventually('the second is a worker', () => !second.status().controlAvailable, 15_000);
  await eventually('two managers are left', () => Object.keys(statuses(third)).length === 2, 15_000);
  setRole(first, ids[1], NodeRole.MANAGER);
  await eventually('the second is a manager again', () => second.status().controlAvailable, 15_000);
  await third.leave(true);
  await eventually(
    () => `the third is no longer a manager: ${JSON.stringify(statuses(first))}`,
    () => Object.keys(statuses(first)).sort().join() === [ids[0], ids[1]].sort().join(),
    15_000,
  );
});

test('clients see a manager or a worker during a change of role, and nothing in between', async (t) => {
  const [{ node: first }, { node: second }] = (await startManagers(t, 2)) as [StartedNode, StartedNode];
  const seen = new Set<string>();
  const look = () => {
    const { controlAvailable, error } = second.status();
    if (/promote it first/.test(error)) seen.add(error);
    try {
      second.control();
      seen.add(`${controlAvailable} manager`);
    } catch (refusal) {
      seen.add(`${controlAvailable} ${/Worker nodes/.test(String(refusal)) ? 'worker' : refusal}`);
    }
  };
  const stop = new AbortController();
  const repeat = async (act: () => unknown) => {
    for (; !stop.signal.aborted; await sleep(1)) await act();
  };
  // The first manager goes from two to one and back meanwhile.
  const watching = Promise.all([repeat(look), repeat(() => first.managerGroup()?.current(t.signal))]);
  try {
    for (const role of [NodeRole.WORKER, NodeRole.MANAGER]) {
      setRole(first, second.status().nodeId, role);
      await eventually('the role has changed', () => second.status().controlAvailable === (role === NodeRole.MANAGER));
      await eventually('the node has a session', () => second.status().error === '');
    }
  } finally {
    stop.abort();
  }
  await watching;
  assert.deepEqual([...seen].sort(), ['false worker', 'true manager']);
});

test('a host whose etcd the others refuse is told so, and leaves no node behind', async (t) => {
  const [first] = (await startManagers(t, 2)) as [StartedNode];
  const { node, stateDirectory } = await openNode(t);
  // It ends like etcd 3.4 among members of 3.5, then like 3.6 among those of 3.5.16. It hides its version like an earlier Skein.
  const programs = mkdtempSync(`${stateDirectory}-bin`);
  const { PATH } = process.env;
  t.after(() => {
    process.env.PATH = PATH;
    rmSync(programs, { recursive: true });
  });
  process.env.PATH = `${programs}:${PATH}`;
  const joinToken = first.node.control().cluster().rootCa?.joinTokens?.manager ?? '';
  const own = { listenAddress: address(3), advertiseAddress: '127.0.0.3', dataPathAddress: '' };
  for (const [line, refusal] of [
    [
      '{"level":"fatal","msg":"discovery failed","error":"incompatible with current running cluster"}',
      /etcd release is older than that of the other managers: install the version/,
    ],
    [
      '{"level":"fatal","msg":"discovery failed","error":"membership: too many learner members in cluster"}',
      /first run etcd 3\.5\.26 or a later 3\.5 on all managers/,
    ],
  ] as const) {
    writeFileSync(join(programs, 'etcd'), `#!/bin/sh\necho '${line}' >&2\nexit 1\n`, { mode: 0o755 });
    await assert.rejects(
      node.join({ ...own, remoteAddresses: [address(1)], joinToken, availability: 'active' }),
      refusal,
    );
    assert.deepEqual([nodesOf(first.node).length, node.status().localNodeState], [2, 'inactive']);
  }
});

/** Passes connections on to a manager. @returns a function after which nothing answers, as if its host were cut off. */
async function startRelay(t: TestContext, from: number, to: number): Promise<() => void> {
  const pairs: (readonly [Socket, Socket])[] = [];
  let isCut = false;
  const server = createServer((near) => {
    const far = connect(to, '127.0.0.1');
    pairs.push([near, far]);
    for (const socket of [near, far]) socket.on('error', () => {});
    if (!isCut) near.pipe(far).pipe(near);
  });
  t.after(() => {
    server.close();
    for (const socket of pairs.flat()) socket.destroy();
  });
  await new Promise<void>((resolve) => server.listen(from, '127.0.0.1', resolve));
  return () => {
    isCut = true;
    for (const [near, far] of pairs) {
      near.unpipe(far);
      far.unpipe(near);
    }
  };
}

test('a worker finds the next leader within seconds if the host of its manager is cut off', async (t) => {
  const relayed = `127.0.0.1:${port - 1}`;
  const cutOff = await startRelay(t, port - 1, port);
  const [first, second] = (await startManagers(t, 3, relayed)) as [StartedNode, StartedNode];
  const { node: worker } = await openNode(t);
  const joinToken = first.node.control().cluster().rootCa?.joinTokens?.worker ?? '';
  await worker.join({ ...request, listenAddress: '127.0.0.1', remoteAddresses: [relayed], joinToken });
  const { nodeId } = worker.status();
  const former = first.node.control().findNode(nodeId).meta?.version?.index ?? assert.fail();
  const formerLeader = first.node.status().nodeId;
  cutOff();
  const started = Date.now();
  const stopped = first.node[Symbol.asyncDispose]();
  await eventually('another manager leads', () => statuses(second.node)[formerLeader] === 'unreachable');
  // The next leader makes the worker unknown, perhaps only for a moment.
  await eventually('the worker has a new session', () => {
    const { meta, status } = second.node.control().findNode(nodeId);
    return (meta?.version?.index ?? 0n) > former && status?.state === NodeStatus_State.READY;
  });
  t.diagnostic(`the worker had a session after ${Date.now() - started} ms`);
  await stopped;
});

test('a manager that crashes when it has just got its vote comes back', { timeout: 120_000 }, async (t) => {
  const [first] = (await startManagers(t, 1)) as [StartedNode];
  const second = await openNode(t);
  const { stateDirectory } = second;
  const saved = join(stateDirectory, 'manager', 'replication.json');
  const isVoter = () => existsSync(saved) && readFileSync(saved, 'utf8').includes('"replicated"');
  /** @returns the role that a restarted node would have at the moment of the vote. */
  const roleWithVote = async () => {
    while (!isVoter()) await setImmediate();
    return readMembership(stateDirectory)?.role;
  };
  const joinToken = first.node.control().cluster().rootCa?.joinTokens?.manager ?? '';
  const own = { listenAddress: address(2), advertiseAddress: '127.0.0.2', dataPathAddress: '' };
  const joined = second.node.join({ ...own, remoteAddresses: [address(1)], joinToken, availability: 'active' });
  assert.equal(await roleWithVote(), 'manager');
  await joined;
  const { nodeId } = second.node.status();
  setRole(first.node, nodeId, NodeRole.WORKER);
  await eventually(
    'it is a worker',
    () => readMembership(stateDirectory)?.role === 'worker' && !existsSync(saved),
    15_000,
  );
  setRole(first.node, nodeId, NodeRole.MANAGER);
  assert.equal(await roleWithVote(), 'manager');
  await eventually('it is a manager', () => second.node.status().controlAvailable, 15_000);

  await second.node[Symbol.asyncDispose]();
  writeFileSync(saved, readFileSync(saved, 'utf8').replace('"replicated"', '"joining"'));
  const again = await openNode(t, { stateDirectory });
  await eventually(
    () => `one leads the other: ${JSON.stringify(statuses(first.node))}`,
    () => [first, again].every(({ node }) => Object.values(statuses(node)).sort().join() === 'leader,reachable'),
    30_000,
  );
  await eventually('it knows that it votes', isVoter);
});

test('a node that could not become a manager forgets why when it shall be a worker again', async (t) => {
  const [first] = (await startManagers(t, 1)) as [StartedNode];
  const { node: worker, stateDirectory } = await openNode(t);
  const joinToken = first.node.control().cluster().rootCa?.joinTokens?.worker ?? '';
  await worker.join({ ...request, listenAddress: address(2), remoteAddresses: [address(1)], joinToken });
  const taken = createServer().listen(port, '127.0.0.2');
  t.after(() => taken.close());
  setRole(first.node, worker.status().nodeId, NodeRole.MANAGER);
  await eventually('it says why', () => /EADDRINUSE/.test(worker.status().error), 15_000);
  setRole(first.node, worker.status().nodeId, NodeRole.WORKER);
  await eventually(
    () => `the error is gone: ${worker.status().error}`,
    () => worker.status().error === '',
    15_000,
  );
  assert.deepEqual(
    ['keys.json', 'manager'].filter((name) => existsSync(join(stateDirectory, name))),
    [],
  );
});

/** @param canAsk whether it can ask the others if it still belongs to them. They refuse that once it has a worker's certificate. */
async function demoteWhileJoining(t: TestContext, canAsk: boolean): Promise<void> {
  const [first] = (await startManagers(t, 1)) as [StartedNode];
  const { node: second, stateDirectory } = await openNode(t);
  const joinToken = first.node.control().cluster().rootCa?.joinTokens?.worker ?? '';
  const own = { listenAddress: address(2), advertiseAddress: '127.0.0.2', dataPathAddress: '' };
  await second.join({ ...own, remoteAddresses: [address(1)], joinToken, availability: 'active' });
  const { nodeId } = second.status();
  const asked = Promise.withResolvers<void>();
  t.mock.method(Members.prototype, 'welcome', async () => {
    asked.resolve();
    throw new Error('not yet');
  });
  setRole(first.node, nodeId, NodeRole.MANAGER);
  await asked.promise;
  const keys = join(stateDirectory, 'keys.json');
  assert.ok(existsSync(keys));
  if (!canAsk) t.mock.method(OwnMember.prototype, 'noteLeader', () => {});
  setRole(first.node, nodeId, NodeRole.WORKER);
  // Its error lasts only until it has a worker's certificate.
  await eventually(
    () => `it gives up, and deletes the cluster's keys: ${second.status().error}`,
    () => !existsSync(keys) && second.status().error === '',
  );
  t.mock.restoreAll();
  assert.equal(readMembership(stateDirectory)?.role, 'worker');
  setRole(first.node, nodeId, NodeRole.MANAGER);
  const areManagers = () =>
    [first.node, second].every(
      (node) => node.status().controlAvailable && Object.values(statuses(node)).sort().join() === 'leader,reachable',
    );
  await eventually('both are managers', areManagers, 20_000);
  // If the second one removed itself now, the first one would have no majority.
  await sleep(1_000);
  assert.ok(areManagers());
}

test('a node that was demoted while it became a manager can be promoted again', { timeout: 120_000 }, (t) =>
  demoteWhileJoining(t, true),
);

test("a node that gets a worker's certificate while it becomes a manager gives up", { timeout: 120_000 }, (t) =>
  demoteWhileJoining(t, false),
);

test('a manager that fails right after its vote does not cost the other one its majority', async (t) => {
  const [first] = (await startManagers(t, 1)) as [StartedNode];
  const second = await openNode(t);
  const { manager = '', worker = '' } = first.node.control().cluster().rootCa?.joinTokens ?? {};
  const own = { listenAddress: address(2), advertiseAddress: '127.0.0.2', dataPathAddress: '' };
  const joinWith = (joinToken: string) =>
    second.node.join({ ...own, remoteAddresses: [address(1)], joinToken, availability: 'active' });
  const describe = t.mock.method(second.executor, 'describe', async () => {
    mkdirSync(join(second.stateDirectory, 'node.json.new'), { recursive: true });
    return second.executor.description;
  });
  await assert.rejects(joinWith(manager), { code: 'EISDIR' });
  describe.mock.restore();
  await eventually(
    () => `the first one is alone: ${JSON.stringify(statuses(first.node))}`,
    () => Object.values(statuses(first.node)).join() === 'leader',
    15_000,
  );

  await joinWith(worker);
  const start = t.mock.method(FileEncryption, 'start', () => Promise.reject(new Error('the disk is full')));
  setRole(first.node, second.node.status().nodeId, NodeRole.MANAGER);
  await eventually('it fails', () => second.node.status().error === 'the disk is full', 15_000);
  start.mock.restore();
  await eventually(
    () => `one leads the other: ${second.node.status().error}`,
    () => [first, second].every(({ node }) => Object.values(statuses(node)).sort().join() === 'leader,reachable'),
    20_000,
  );
});

test('a manager that is cut off from the others saves no backup, because it may lack changes', async (t) => {
  const [first, second] = (await startManagers(t, 2)) as [StartedNode, StartedNode];
  for await (const _ of await first.node.backup(t.signal));
  await second.node[Symbol.asyncDispose]();
  await assert.rejects(first.node.backup(t.signal), /does not have a leader/);
});

test('managers whose certificates all expired while they were off find each other again', async (t) => {
  const started = await startManagers(t, 2);
  for (const { node, stateDirectory } of started) await stopUntilExpired(node, stateDirectory);
  const again = await Promise.all(started.map(({ stateDirectory }) => openNode(t, { stateDirectory })));
  await eventually(
    () => `one leads the other: ${JSON.stringify(again.map(({ node }) => node.status().error))}`,
    () => again.every(({ node }) => Object.values(statuses(node)).sort().join() === 'leader,reachable'),
    30_000,
  );
});
