import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@connectrpc/connect';
import { type Clock, silentLogger, systemClock } from '../../base/index.ts';
import { NodeCA } from '../../base/swarmkit/gen/ca_pb.js';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import { createCertificateRequest, createRootCa, managerRole, NodeIdentity } from '../identity/index.ts';
import { createControl } from '../manager/control/index.ts';
import { issuerOf } from '../manager/members/ca/authority.ts';
import { OwnCertificate } from '../manager/members/ca/index.ts';
import { connectNode, joinTestCluster, startTestCluster, type TestCluster } from '../manager/port/testing/port.ts';
import { openNode, request } from './testing.ts';

const [minute, day] = [60_000, 86_400_000];
const logger = silentLogger();

/** Adds `offsetMs` to the date. Timers do not notice. */
function settable(base: Clock): Clock & { offsetMs: number } {
  const clock = { ...base, offsetMs: 0, date: () => base.date() + clock.offsetMs };
  return clock;
}

const isValidAt = ({ credentials }: NodeIdentity, time: number): boolean =>
  credentials.notBefore <= time && time < credentials.notAfter;

function authorityOf({ store, clusterId }: TestCluster) {
  return (issuerOf(store.view((tx) => tx.get('cluster', clusterId))) ?? assert.fail()).authority;
}

/** Renews a worker's certificate while its own clock and the leader's show another date. */
async function workerFrom(t: TestContext, offsetMs: number) {
  const clock = settable(systemClock);
  const cluster = await startTestCluster(t, { clock });
  const worker = await joinTestCluster(t, cluster);
  worker.startRenewal(() => [cluster.address]);
  clock.offsetMs = offsetMs;
  await worker.renew(t.signal);
  clock.offsetMs = 0;
  return { cluster, worker };
}

for (const forceNewCluster of [false, true]) {
  test(`a manager that signed its certificate 200 days ahead comes back${forceNewCluster ? ', also as a new cluster' : ''}`, async (t) => {
    const { node, stateDirectory } = await openNode(t);
    const init = { ...request, listenAddress: '127.0.0.1:23891' };
    const nodeId = await node.init(init);
    const cluster = node.control().store.view((tx) => tx.list('cluster'))[0] ?? assert.fail();
    await node[Symbol.asyncDispose]();
    const clock = Object.assign(settable(systemClock), { offsetMs: 200 * day });
    const { authority, seconds } = issuerOf(cluster) ?? assert.fail();
    const subject = { organization: cluster.id, role: managerRole, nodeId } as const;
    await NodeIdentity.issue(
      { directory: join(stateDirectory, 'certificates'), clock, logger },
      authority,
      subject,
      seconds,
    );
    const { node: again } = await openNode(t, { stateDirectory });
    if (forceNewCluster) await again.init({ ...init, forceNewCluster });
    await eventually(
      () => `the manager's own node is ready: ${again.status().error}`,
      () =>
        again.status().localNodeState === 'active' &&
        again.control().findNode(nodeId).status?.state === NodeStatus_State.READY,
    );
  });
}

for (const days of [200, -200, -20_000]) {
  test(`a running manager has a valid certificate after its clock jumps by ${days} days, and after the correction`, async (t) => {
    const timers = new TestClock(Date.now());
    const clock = settable(timers);
    const { store, identity } = await startTestCluster(t, { clock });
    await using _ = await OwnCertificate.keep({ store, identity, clock, logger });
    const { certificate } = identity.credentials;
    await timers.advanceAsync(minute);
    assert.equal(identity.credentials.certificate, certificate);
    for (clock.offsetMs of [days * day, 0]) {
      await eventually('a valid certificate', async () => {
        await timers.advanceAsync(minute);
        return isValidAt(identity, clock.date());
      });
      if (days < 0) assert.ok(isValidAt(identity, timers.date()), 'the other nodes still accept it');
    }
  });
}

test('a worker with a certificate from the future gets a valid one', async (t) => {
  const { cluster, worker } = await workerFrom(t, 60 * day);
  assert.ok(!isValidAt(worker, Date.now()));
  worker.startRenewal(() => [cluster.address]);
  await eventually('a valid certificate', () => isValidAt(worker, Date.now()));
});

test('a renewal with both clocks 200 days behind leaves a certificate that is valid after the correction', async (t) => {
  const { worker } = await workerFrom(t, -200 * day);
  assert.ok(isValidAt(worker, Date.now() - 200 * day));
  assert.ok(isValidAt(worker, Date.now()));
});

test("a worker keeps its certificate if only the leader's clock is wrong", async (t) => {
  const clock = settable(systemClock);
  const cluster = await startTestCluster(t, { clock });
  const worker = await joinTestCluster(t, { ...cluster, clock: systemClock });
  const { certificate } = worker.credentials;
  worker.startRenewal(() => [cluster.address]);
  clock.offsetMs = 60 * day;
  await assert.rejects(worker.renew(t.signal), /not yet valid/);
  assert.equal(worker.credentials.certificate, certificate);
});

test("a certificate from the future is accepted only if it is the swarm's own", async (t) => {
  const cluster = await startTestCluster(t);
  const worker = await joinTestCluster(t, cluster);
  const clock = Object.assign(settable(systemClock), { offsetMs: 200 * day });
  const renewWith = async (authority: ReturnType<typeof authorityOf>) => {
    const context = { directory: join(cluster.directory, 'early'), clock, logger };
    using early = await NodeIdentity.issue(context, authority, worker.credentials, 3_600);
    const client = createClient(NodeCA, connectNode(t, cluster, early.credentials).transport);
    const csr = Buffer.from((await createCertificateRequest()).csr);
    return (await client.issueNodeCertificate({ csr }, { timeoutMs: 20_000 })).nodeId;
  };
  await assert.rejects(renewWith(await createRootCa(Date.now())));
  assert.equal(await renewWith(authorityOf(cluster)), worker.nodeId);
});

test('the renewal follows a jump of the date, and a clock that stays ahead does not repeat it at once', async (t) => {
  const cluster = await startTestCluster(t);
  const timers = new TestClock(Date.now() + minute);
  const clock = settable(timers);
  const worker = await joinTestCluster(t, { ...cluster, clock });
  const { certificate } = worker.credentials;
  let renewals = 0;
  worker.startRenewal(() => {
    renewals++;
    return [cluster.address];
  });
  clock.offsetMs = 80 * day;
  timers.advance(minute);
  assert.equal(renewals, 1);
  await eventually('a new certificate', () => worker.credentials.certificate !== certificate);
  for (let step = 0; step < 10; step++) await sleep(5).then(() => timers.advance(1_000));
  assert.equal(renewals, 1);
});

test('a clock that is ahead does not make the managers forget removed nodes', async (t) => {
  const clock = settable(systemClock);
  const cluster = await startTestCluster(t, { clock });
  const [first, second] = [await joinTestCluster(t, cluster), await joinTestCluster(t, cluster)];
  const third = await joinTestCluster(t, cluster);
  third.startRenewal(() => [cluster.address]);
  const control = createControl({ store: cluster.store, logger, now: clock.date });
  const refused = () => Object.keys(control.cluster().blacklistedCertificates).sort();
  control.removeNode(first.nodeId, true);
  clock.offsetMs = 200 * day;
  control.removeNode(second.nodeId, true);
  assert.deepEqual(refused(), [first.nodeId, second.nodeId].sort());
  // A certificate of that date shows that the time has passed.
  await third.renew(t.signal);
  control.removeNode(third.nodeId, true);
  assert.deepEqual(refused(), [third.nodeId]);
});
