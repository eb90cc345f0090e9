/** Swarm nodes for tests. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { featurePlugin, silentLogger, systemClock } from '../../base/index.ts';
import type { Cluster } from '../../base/swarmkit/gen/objects_pb.js';
import { ClusterSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { EncryptionConfigSchema, EngineDescriptionSchema } from '../../base/swarmkit/gen/types_pb.js';
import { FakeExecutor } from '../agent/testing.ts';
import { type CertificateRole, managerRole, minNodeCertificateSeconds, NodeIdentity } from '../identity/index.ts';
import { managerPlugins } from '../manager/index.ts';
import { openSwarmNode, type SwarmNode } from './index.ts';

/** Starts a swarm on the loopback interface. */
export const request = {
  listenAddress: '127.0.0.1:23771',
  advertiseAddress: '127.0.0.1',
  dataPathAddress: '',
  dataPathPort: 0,
  usesWireguard: false,
  forceNewCluster: false,
  availability: 'active',
  defaultAddressPool: [],
  subnetSize: 0,
  spec: undefined,
} as const;

/** Opens a node with a real manager and agent, but without containers. */
export async function openNode(
  t: TestContext,
  {
    stateDirectory = mkdtempSync(join(tmpdir(), 'skein-node-')),
    leave = async () => {},
    requireWireguard = async () => {},
  }: { stateDirectory?: string; leave?: () => Promise<void>; requireWireguard?: () => Promise<void> } = {},
): Promise<{ node: SwarmNode; executor: FakeExecutor; stateDirectory: string }> {
  const executor = new FakeExecutor();
  executor.description.engine = create(EngineDescriptionSchema, {
    plugins: [...managerPlugins(), featurePlugin('tables')],
  });
  const node = await openSwarmNode({
    stateDirectory,
    logger: silentLogger(),
    createExecutor: () => ({
      executor,
      witness: { lost: () => [], answers: async () => false },
      leave,
      [Symbol.asyncDispose]: async () => {},
    }),
    localRoutes: () => [],
    requireWireguard,
  });
  t.after(async () => {
    await node[Symbol.asyncDispose]();
    rmSync(stateDirectory, { recursive: true, force: true });
  });
  return { node, executor, stateDirectory };
}

/** Stops a manager and gives it an expired certificate, as if it had been off for months. */
export async function stopUntilExpired(node: SwarmNode, stateDirectory: string): Promise<void> {
  const cluster = node.control().store.view((tx) => tx.list('cluster'))[0] ?? assert.fail();
  const { nodeId } = node.status();
  await node[Symbol.asyncDispose]();
  await expireCertificate(join(stateDirectory, 'certificates'), cluster, { nodeId, role: managerRole });
}

/** Replaces a node's certificate with one that expired months ago. */
export async function expireCertificate(
  directory: string,
  { id: organization, rootCa }: Cluster,
  subject: { readonly nodeId: string; readonly role: CertificateRole },
): Promise<void> {
  const [certificate = '', key = ''] = [rootCa?.caCert, rootCa?.caKey].map((pem) => Buffer.from(pem ?? []).toString());
  const clock = { ...systemClock, date: () => Date.now() - 100 * 24 * 3_600_000 };
  const context = { directory, clock, logger: silentLogger() };
  await NodeIdentity.issue(context, { certificate, key }, { ...subject, organization }, minNodeCertificateSeconds);
}

/** Like `docker swarm update --autolock=…`, or `unlock-key --rotate`. @returns the unlock key. */
export async function setAutolock(node: SwarmNode, isOn: boolean, unlockKey = false): Promise<string> {
  const control = node.control();
  const { spec, meta } = control.cluster();
  const next = clone(ClusterSpecSchema, spec ?? assert.fail());
  next.encryptionConfig = create(EncryptionConfigSchema, { autoLockManagers: isOn });
  await control.updateCluster(meta?.version?.index ?? 0n, next, { workerToken: false, managerToken: false, unlockKey });
  return control.unlockKey();
}
