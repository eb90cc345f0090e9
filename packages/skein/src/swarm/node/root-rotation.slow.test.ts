import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import type { Cluster } from '../../base/swarmkit/gen/objects_pb.js';
import { type ClusterSpec, ClusterSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { CAConfigSchema, NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import type { SwarmNode } from './index.ts';
import { openNode, request } from './testing.ts';

const noRotation = { workerToken: false, managerToken: false, unlockKey: false };
const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString('latin1');

async function startSwarm(t: TestContext, port: number) {
  const manager = await openNode(t);
  await manager.node.init({ ...request, listenAddress: `127.0.0.1:${port}` });
  const { worker: joinToken = '' } = manager.node.control().cluster().rootCa?.joinTokens ?? {};
  const join = { ...request, listenAddress: '127.0.0.1', remoteAddresses: [`127.0.0.1:${port}`], joinToken };
  const workers = [await openNode(t), await openNode(t)];
  for (const { node } of workers) await node.join(join);
  return { manager, workers, nodes: [manager, ...workers], join };
}

/** Changes the CA settings, like `docker swarm ca --rotate`. */
async function changeCa(node: SwarmNode, change: Partial<NonNullable<ClusterSpec['caConfig']>>): Promise<Cluster> {
  const { spec, meta } = node.control().cluster();
  const next = clone(ClusterSpecSchema, spec ?? assert.fail());
  next.caConfig = Object.assign(next.caConfig ?? create(CAConfigSchema), change);
  return node.control().updateCluster(meta?.version?.index ?? 0n, next, noRotation);
}

/** A root CA that OpenSSL makes, as an administrator would. */
function openssl(...key: string[]): { certificate: Buffer; key: Buffer } {
  const pem = execFileSync(
    'openssl',
    ['req', '-x509', '-nodes', '-newkey', ...key, '-keyout', '-', '-days', '3650', '-subj', '/CN=Our CA'],
    { encoding: 'latin1', stdio: ['ignore', 'pipe', 'ignore'] },
  );
  const at = pem.indexOf('-----BEGIN CERTIFICATE');
  return { key: Buffer.from(pem.slice(0, at)), certificate: Buffer.from(pem.slice(at)) };
}

test('a rotation gives all nodes certificates of the new root, and nobody loses its session', async (t) => {
  const { manager, workers, nodes, join: joining } = await startSwarm(t, 23781);
  const { control } = { control: manager.node.control() };
  const rootOf = ({ stateDirectory }: (typeof nodes)[number]) =>
    readFileSync(join(stateDirectory, 'certificates/swarm-root-ca.crt'), 'latin1');
  const former = text(control.cluster().rootCa?.caCert);
  const states = new Set<NodeStatus_State | undefined>();
  t.after(
    control.store.watch((events) => {
      for (const { table, object } of events)
        if (table === 'node' && 'status' in object) states.add(object.status?.state as NodeStatus_State);
    }),
  );

  const during = await changeCa(manager.node, { forceRotate: 1n });
  assert.ok(during.rootCa?.rootRotation, 'the rotation is in progress when the command returns');
  assert.equal(during.rootCa.rootRotation.caKey.length, 0, 'keys are not shown');
  assert.equal(text(during.rootCa.caCert), former);
  const late = await openNode(t);
  await late.node.join(joining);
  await eventually('the rotation ends', () => !control.cluster().rootCa?.rootRotation, 20_000);
  const root = text(control.cluster().rootCa?.caCert);
  assert.notEqual(root, former);
  await eventually(
    'all nodes trust the new root',
    () => [...nodes, late].every((node) => rootOf(node) === root),
    20_000,
  );
  assert.deepEqual([...states], [NodeStatus_State.READY], 'no node was ever down');

  await assert.rejects((await openNode(t)).node.join(joining), /remote CA does not match fingerprint/);
  const { worker: joinToken = '' } = control.cluster().rootCa?.joinTokens ?? {};
  await (await openNode(t)).node.join({ ...joining, joinToken });
  assert.ok(workers.every(({ node }) => node.status().localNodeState === 'active'));
});

test('the cluster rotates to the CA of an administrator, and back to one of its own', async (t) => {
  const { manager, nodes } = await startSwarm(t, 23782);
  const control = manager.node.control();
  const ended = () => eventually('the rotation ends', () => !control.cluster().rootCa?.rootRotation, 20_000);
  for (const { certificate, key } of [openssl('ec', '-pkeyopt', 'ec_paramgen_curve:secp384r1'), openssl('rsa:2048')]) {
    await changeCa(manager.node, { signingCaCert: certificate, signingCaKey: key });
    await ended();
    assert.equal(text(control.cluster().rootCa?.caCert), text(certificate));
  }
  await changeCa(manager.node, { forceRotate: 7n });
  await ended();
  await eventually('all have a session', () => nodes.every(({ node }) => node.status().localNodeState === 'active'));
});

test("an unsuitable CA is refused in Docker's words, and nothing changes", async (t) => {
  const { node } = await openNode(t);
  await node.init({ ...request, listenAddress: '127.0.0.1:23783' });
  const before = node.control().cluster().meta?.version?.index;
  const [good, other] = [openssl('rsa:2048'), openssl('rsa:2048')];
  const refuse = (change: Parameters<typeof changeCa>[1], message: RegExp) =>
    assert.rejects(changeCa(node, change), message);
  await refuse(
    { signingCaCert: good.certificate, signingCaKey: other.key },
    /InvalidArgument.*certificate key mismatch/,
  );
  await refuse({ signingCaCert: good.certificate }, /Unimplemented.*add --ca-key/);
  await refuse({ signingCaKey: good.key }, /the signing CA cert must also be provided/);
  await refuse({ signingCaCert: Buffer.from('no'), signingCaKey: good.key }, /InvalidArgument/);
  await refuse({ signingCaCert: openssl('rsa:1024').certificate, signingCaKey: good.key }, /InvalidArgument/);
  await refuse(
    { signingCaCert: Buffer.concat([good.certificate, other.certificate]), signingCaKey: good.key },
    /cannot contain multiple certificates/,
  );
  assert.equal(node.control().cluster().meta?.version?.index, before);
});
