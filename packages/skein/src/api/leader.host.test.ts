import assert from 'node:assert/strict';
import { request } from 'node:http';
import { duplexPair } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../base/index.ts';
import { noLeader } from '../swarm/manager/index.ts';
import type { ManagerGroup } from '../swarm/node/types.ts';
import { FakeEngine } from './testing/fake-engine.ts';

const settled: ManagerGroup = {
  losses: 0,
  current: async () => {},
  settled: async () => {},
  lockApplied: async () => {},
  etcdCondition: async () => undefined,
  connectLeader: async () => undefined,
};
const serviceSpec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'nginx' } } };

/** Starts the engines of two managers. The first one leads. */
async function startManagers(t: TestContext): Promise<{ leader: FakeEngine; follower: FakeEngine }> {
  const [leader, follower] = await Promise.all([FakeEngine.start(), FakeEngine.start()]);
  t.after(() => Promise.all([leader[Symbol.asyncDispose](), follower[Symbol.asyncDispose]()]));
  for (const engine of [leader, follower]) await engine.request('POST', '/swarm/init', {});
  leader.swarm.group = settled;
  follower.swarm.leader = leader.swarm;
  follower.swarm.group = {
    ...settled,
    connectLeader: async () => {
      const [near, far] = duplexPair();
      leader.swarm.acceptEngine(far);
      return near;
    },
  };
  return { leader, follower };
}

test('every request about the cluster works on a manager that does not lead', async (t) => {
  const { leader, follower } = await startManagers(t);
  const created = await follower.request('POST', '/v1.51/services/create', serviceSpec);
  assert.equal(created.status, 201, created.text);
  assert.equal(created.headers.server, 'Skein/0.1.0 (linux)');
  const { ID } = created.json as { ID: string };
  for (const engine of [leader, follower]) assert.equal((await engine.request('GET', `/services/${ID}`)).status, 200);
  const { Version } = (await follower.request('GET', `/services/${ID}`)).json as { Version: { Index: number } };
  const labelled = { ...serviceSpec, Labels: { a: 'ä' } };
  const updated = await follower.request('POST', `/services/web/update?version=${Version.Index}`, labelled);
  assert.equal(updated.status, 200, updated.text);
  const conflict = await follower.request('POST', `/services/web/update?version=${Version.Index}`, labelled);
  assert.match(conflict.text, /update out of sequence/);
  assert.equal((await follower.request('POST', '/networks/create', { Name: 'net', Driver: 'overlay' })).status, 201);
  assert.equal((await follower.request('DELETE', '/services/web')).status, 200);
  assert.equal((await leader.request('GET', `/services/${ID}`)).status, 404);
  const pruned = await follower.request('POST', '/networks/prune');
  assert.deepEqual(pruned.json, { NetworksDeleted: ['net'] });
});

test('the logs of a service come from the leader', async (t) => {
  const { leader, follower } = await startManagers(t);
  await leader.request('POST', '/services/create', serviceSpec);
  const line = { nodeId: 'n', serviceId: 's', taskId: 't', stream: 'stdout', timestamp: '', attributes: {} } as const;
  leader.swarm.logLines = [{ ...line, data: Buffer.from('hello\n') }];
  const { text, status } = await follower.request('GET', '/services/web/logs?stdout=1');
  assert.deepEqual([status, text.slice(8)], [200, 'hello\n']);
});

test('managers may only pass on requests about the cluster', async (t) => {
  const { leader, follower } = await startManagers(t);
  const status = await new Promise((resolve, reject) => {
    const [near, far] = duplexPair();
    leader.swarm.acceptEngine(far);
    const sent = request({ createConnection: () => near, path: '/containers/json' }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    sent.once('error', reject);
    sent.end();
  });
  assert.equal(status, 403);
  assert.equal((await follower.request('GET', '/containers/json')).status, 200);
});

test("without a leader, requests about the cluster fail with Docker's message, and others work", async (t) => {
  const { follower } = await startManagers(t);
  const refuse = () => Promise.reject(noLeader());
  follower.swarm.group = { ...settled, current: refuse, connectLeader: refuse };
  const message = `${noLeader().message}`;
  assert.deepEqual((await follower.request('GET', '/services')).json, { message });
  assert.deepEqual((await follower.request('POST', '/services/create', serviceSpec)).json, { message });
  assert.equal((await follower.request('GET', '/containers/json')).status, 200);
  assert.equal((await follower.request('GET', '/networks')).status, 200);
  const info = (await follower.request('GET', '/info')).json as { Swarm: { Error: string; ControlAvailable: boolean } };
  assert.deepEqual([info.Swarm.Error, info.Swarm.ControlAvailable], [message, true]);
});

test('a request waits for a leader whose release is too old, and is never sent to it', async (t) => {
  const { leader, follower } = await startManagers(t);
  const { connectLeader } = follower.swarm.group ?? assert.fail();
  const tooOld = new SkeinError('FailedPrecondition', 'the leader node1 runs Skein 0.4.0');
  const answers = [tooOld, noLeader(), tooOld];
  follower.swarm.group = {
    ...settled,
    connectLeader: (signal) => (answers.length > 0 ? Promise.reject(answers.shift()) : connectLeader(signal)),
  };
  assert.deepEqual((await follower.request('POST', '/services/create', serviceSpec)).json, { message: tooOld.message });
  assert.deepEqual((await leader.request('GET', '/services')).json, []);
  assert.equal((await follower.request('POST', '/services/create', serviceSpec)).status, 201);
});

test('a request whose effect is unknown is not sent again', async (t) => {
  const { leader, follower } = await startManagers(t);
  leader.swarm.group = { ...settled, settled: () => Promise.reject(new Error('another manager leads')) };
  const { status, json } = await follower.request('POST', '/services/create', serviceSpec);
  const message = 'rpc error: code = Unknown desc = raft: failed to process the request: node lost leader status';
  assert.deepEqual([status, json], [500, { message }]);
});

test('a request that waits while its manager stops is answered for the new role', async (t) => {
  const { leader, follower } = await startManagers(t);
  const stopping: ManagerGroup = {
    ...settled,
    current: async () => {
      follower.swarm.group = undefined;
      await follower.swarm.leave(true);
      await follower.swarm.join();
      throw new Error('this manager is stopping');
    },
  };
  follower.swarm.group = stopping;
  const { Swarm } = (await follower.request('GET', '/info')).json as { Swarm: Record<string, unknown> };
  assert.deepEqual([Swarm.LocalNodeState, Swarm.ControlAvailable, Swarm.Error], ['active', false, '']);
  follower.swarm.group = stopping;
  assert.match((await follower.request('GET', '/services')).text, /This node is not a swarm manager/);
  assert.equal((await leader.request('GET', '/services')).status, 200);
});

test('no answer leaves the leader before its changes are safe, and none if they are lost', async (t) => {
  const { leader } = await startManagers(t);
  const { promise, reject } = Promise.withResolvers<void>();
  leader.swarm.group = { ...settled, settled: () => promise };
  let isAnswered = false;
  const answer = leader.request('POST', '/services/create', serviceSpec).finally(() => {
    isAnswered = true;
  });
  await sleep(100);
  assert.equal(isAnswered, false);
  reject(new Error('another manager leads'));
  const { status, json } = await answer;
  assert.equal(status, 500);
  assert.deepEqual(json, {
    message: 'rpc error: code = Unknown desc = raft: failed to process the request: node lost leader status',
  });
});
