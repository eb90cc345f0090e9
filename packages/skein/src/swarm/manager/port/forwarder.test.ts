import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { newObjectId, silentLogger, systemClock } from '../../../base/index.ts';
import { NodeCA } from '../../../base/swarmkit/gen/ca_pb.js';
import { Dispatcher } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../base/swarmkit/gen/types_pb.js';
import {
  connectManager,
  connectTls,
  createCertificateRequest,
  managerRole,
  NodeIdentity,
} from '../../identity/index.ts';
import { commonServices } from '../common-services.ts';
import { Forwarder } from './forwarder.ts';
import { ManagerPort } from './manager-port.ts';
import { joinTestCluster, startTestCluster, type TestCluster } from './testing/port.ts';

type TestContext = Parameters<typeof startTestCluster>[0];

/** Starts a manager that passes calls on to the one at `next`. */
async function startFollower(t: TestContext, cluster: TestCluster, next: string) {
  const { store, clusterId } = cluster;
  const logger = silentLogger();
  const directory = mkdtempSync(join(tmpdir(), 'skein-follower-'));
  const rootCa = store.view((tx) => tx.get('cluster', clusterId))?.rootCa ?? assert.fail();
  const [certificate, key] = [rootCa.caCert, rootCa.caKey].map((pem) => Buffer.from(pem).toString('latin1'));
  const subject = { organization: clusterId, role: managerRole, nodeId: newObjectId() } as const;
  store.update((tx) => tx.create('node', create(NodeSchema, { id: subject.nodeId, role: NodeRole.MANAGER })));
  const context = { directory, clock: systemClock, logger };
  const identity = await NodeIdentity.issue(
    context,
    { certificate: certificate ?? '', key: key ?? '' },
    subject,
    86_400,
  );
  const port = await ManagerPort.open({ listen: { host: '127.0.0.1', port: 0 }, identity, clusterId, logger });
  const { credentials } = identity;
  const forwarder = new Forwarder({
    target: async () => ({ nodeId: 'next' }),
    connect: (_nodeId, signal) => {
      const [host = '', number] = next.split(':');
      const security = { rootCa: credentials.rootCa, serverName: managerRole, client: credentials };
      return connectTls({ host, port: Number(number) }, security, signal);
    },
    logger,
  });
  port.serve(store, commonServices({ store, clusterId, logger, refusals: port.refusals, leader: forwarder }));
  t.after(async () => {
    forwarder[Symbol.dispose]();
    await port[Symbol.asyncDispose]();
    identity[Symbol.dispose]();
    rmSync(directory, { recursive: true, force: true });
  });
  return { address: `127.0.0.1:${port.port}`, forwarder };
}

function connect(t: TestContext, address: string, client: NodeIdentity) {
  const { rootCa, certificate, key } = client.credentials;
  const connection = connectManager(address, { rootCa, serverName: managerRole, client: { certificate, key } });
  t.after(() => connection[Symbol.dispose]());
  return connection.transport;
}

test('a node joins and has its session through a manager that does not lead', async (t) => {
  const cluster = await startTestCluster(t);
  const { address } = await startFollower(t, cluster, cluster.address);
  const identity = await joinTestCluster(t, { ...cluster, address });
  const dispatcher = createClient(Dispatcher, connect(t, address, identity));
  const ended = new AbortController();
  const session = dispatcher.session({}, { signal: ended.signal })[Symbol.asyncIterator]();
  const { value } = await session.next();
  assert.equal(value?.node?.id, identity.nodeId);
  await dispatcher.heartbeat({ sessionId: value?.sessionId ?? '' });
  await assert.rejects(dispatcher.heartbeat({ sessionId: 'unknown' }), { rawMessage: 'session invalid' });
  ended.abort();
  await assert.rejects(session.next(), /operation was aborted/);
});

test('calls that were passed on end when another manager leads, but not before', async (t) => {
  const cluster = await startTestCluster(t);
  const { address, forwarder } = await startFollower(t, cluster, cluster.address);
  const identity = await joinTestCluster(t, cluster);
  const dispatcher = createClient(Dispatcher, connect(t, address, identity));
  const session = dispatcher.session({})[Symbol.asyncIterator]();
  const { value } = await session.next();
  forwarder.reset('next');
  await dispatcher.heartbeat({ sessionId: value?.sessionId ?? '' });
  forwarder.reset('another');
  await assert.rejects(session.next(), /the connection to the leader was lost/);
});

test('a call that two managers would pass on is refused, so that no node acts as a manager', async (t) => {
  const cluster = await startTestCluster(t);
  const { address: near } = await startFollower(t, cluster, cluster.address);
  const { address: far } = await startFollower(t, cluster, near);
  const identity = await joinTestCluster(t, cluster);
  const { csr } = await createCertificateRequest();
  const renewal = createClient(NodeCA, connect(t, far, identity)).issueNodeCertificate({ csr: Buffer.from(csr) });
  await assert.rejects(renewal, { rawMessage: 'this manager does not lead the swarm' });
});

test('headers of a node cannot make it another one', async (t) => {
  const cluster = await startTestCluster(t);
  const { address: follower } = await startFollower(t, cluster, cluster.address);
  const identity = await joinTestCluster(t, cluster);
  const headers = {
    forwarded_cert: 'true',
    forwarded_cert_cn: cluster.identity.nodeId,
    forwarded_cert_ou: managerRole,
  };
  const { csr } = await createCertificateRequest();
  for (const address of [follower, cluster.address]) {
    const client = createClient(NodeCA, connect(t, address, identity));
    const issued = client.issueNodeCertificate({ csr: Buffer.from(csr) }, { headers });
    await assert.rejects(issued, /does not lead|valid join token/, address);
  }
});
