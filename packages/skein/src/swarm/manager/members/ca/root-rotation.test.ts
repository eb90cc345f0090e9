import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { ClusterSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { ClusterSpecSchema } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  NodeTLSInfoSchema,
  type RootCA,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { clusterRootCa, createRootCa, issuerInfo } from '../../../identity/index.ts';
import { TestCluster } from '../../testing/cluster.ts';
import { nextRootCa } from './authority.ts';

const { ISSUED, ROTATE } = IssuanceStatus_State;
const stored = (cluster: TestCluster) => cluster.store.view((tx) => tx.list('cluster'))[0] ?? assert.fail();
const rootOf = (cluster: TestCluster): RootCA => stored(cluster).rootCa ?? assert.fail();
const stateOfNode = (cluster: TestCluster) => cluster.node('n1').certificate?.status?.state;

function setRoot(cluster: TestCluster, rootCa: RootCA): void {
  const next = Object.assign(clone(ClusterSchema, stored(cluster)), { rootCa });
  cluster.store.update((tx) => tx.update('cluster', next));
}

async function rotate(cluster: TestCluster, forceRotate: bigint): Promise<void> {
  const spec = create(ClusterSpecSchema, { caConfig: { forceRotate } });
  setRoot(cluster, await nextRootCa(rootOf(cluster), spec, Date.now()));
}

/** Starts a rotation. The only node is asked and gets its certificate, but does not report it yet. */
async function rotateUntilIssued(cluster: TestCluster): Promise<void> {
  setRoot(cluster, clusterRootCa(await createRootCa(Date.now()), false));
  await rotate(cluster, 1n);
  cluster.clock.advance(0);
  assert.equal(stateOfNode(cluster), ROTATE);
  cluster.changeNode('n1', (node) => {
    node.certificate = create(CertificateSchema, { status: { state: ISSUED } });
  });
  cluster.clock.advance(0);
}

test('a node that does not report its new certificate is asked again after half a minute', async () => {
  await using cluster = new TestCluster();
  await rotateUntilIssued(cluster);
  cluster.clock.advance(29_000);
  assert.equal(stateOfNode(cluster), ISSUED);
  cluster.clock.advance(4_000);
  assert.equal(stateOfNode(cluster), ROTATE);
});

test('a rotation that replaces another one asks the nodes at once', async () => {
  await using cluster = new TestCluster();
  await rotateUntilIssued(cluster);
  await rotate(cluster, 2n);
  cluster.clock.advance(0);
  assert.equal(stateOfNode(cluster), ROTATE);
});

test('a rotation that begins right after the end of another one asks the nodes at once', async () => {
  await using cluster = new TestCluster();
  await rotateUntilIssued(cluster);
  const { caCert, caKey } = rootOf(cluster).rootRotation ?? assert.fail();
  const [certificate = '', key = ''] = [caCert, caKey].map((pem) => Buffer.from(pem).toString('latin1'));
  const spec = create(ClusterSpecSchema, { caConfig: { forceRotate: 2n } });
  const second = await nextRootCa(clusterRootCa({ certificate, key }, false), spec, Date.now());
  // The loop does not run between the two.
  const unwatch = cluster.store.watch(() => {
    if (rootOf(cluster).rootRotation) return;
    unwatch();
    setRoot(cluster, second);
  });
  const { subject: certIssuerSubject, publicKey: certIssuerPublicKey } = issuerInfo(certificate);
  cluster.changeNode('n1', ({ description }) => {
    if (description) description.tlsInfo = create(NodeTLSInfoSchema, { certIssuerSubject, certIssuerPublicKey });
  });
  cluster.clock.advance(0);
  assert.equal(rootOf(cluster).lastForcedRotation, 2n);
  assert.equal(stateOfNode(cluster), ROTATE);
});

test('a rotation waits for a node that has missed the end of the former one', async () => {
  await using cluster = new TestCluster();
  const trust = (trustRoot: Uint8Array | undefined): void => {
    cluster.changeNode('n1', ({ description }) => {
      if (description) description.tlsInfo = create(NodeTLSInfoSchema, { trustRoot });
    });
    cluster.clock.advance(0);
  };
  trust(clusterRootCa(await createRootCa(Date.now()), false).caCert);
  setRoot(cluster, clusterRootCa(await createRootCa(Date.now()), false));
  await rotate(cluster, 1n);
  cluster.clock.advance(60_000);
  assert.notEqual(stateOfNode(cluster), ROTATE);
  trust(rootOf(cluster).caCert);
  assert.equal(stateOfNode(cluster), ROTATE);
});
