import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import type { NetworkNamespace } from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { partOf } from '../../base/testing.ts';
import type { LoadBalancer } from '../balancer/types.ts';
import type { Discovery } from '../discovery/types.ts';
import type { OverlayDriver } from '../overlay/types.ts';
import type { ContainerNamespaces } from '../sandbox/namespaces.ts';
import { ClusterNetwork } from './cluster-network.ts';
import type { GossipPlace, PlaceStore } from './gossip.ts';

const address = '127.46.0.1';
const keys = ['networking:gossip', 'networking:ipsec'].flatMap((subsystem) =>
  [1n, 2n, 3n].map((lamportTime) => ({ subsystem, key: Buffer.alloc(16, Number(lamportTime)), lamportTime })),
);

function clusterWith(overlay: Partial<OverlayDriver>, places?: PlaceStore): ClusterNetwork {
  return new ClusterNetwork({
    nodeId: 'node',
    addresses: { bind: address, advertise: address, dataPath: address },
    wireguardKeys: {
      ensure: () => ({ privateKey: new Uint8Array(32), publicKey: new Uint8Array(32) }),
      retire: () => undefined,
    },
    overlay: partOf<OverlayDriver>(overlay),
    discovery: partOf<Discovery>({ joinCluster: () => undefined, leaveCluster: () => undefined }),
    balancer: partOf<LoadBalancer>({ joinCluster: () => undefined, leaveCluster: () => undefined }),
    namespaces: partOf<ContainerNamespaces>({
      ensure: () => partOf<NetworkNamespace>({ [Symbol.dispose]: () => undefined }),
      path: () => '',
    }),
    logger: silentLogger(),
    ...(places && { places }),
  });
}

test('leaving stops the gossip even if docker_gwbridge cannot be removed, so that the node can join again', async () => {
  const failure = new Error('cannot remove docker_gwbridge');
  await using cluster = clusterWith({
    setEncryptionKeys: async () => undefined,
    underlayOf: () => partOf<NetworkNamespace>({}),
    joinCluster: async () => [],
    setWireguard: async () => undefined,
    leaveCluster: async () => {
      throw failure;
    },
  });
  await cluster.setKeys(keys);
  await assert.rejects(cluster.leave(), failure);
  await cluster.setKeys(keys);
  await cluster.joined(AbortSignal.timeout(5_000));
});

test("a node resumes only its own place, and new tasks wait for the leader's keys", async () => {
  const message = create(SessionMessageSchema, { node: { id: 'former node' } });
  const stored = partOf<GossipPlace>({ keys, managers: ['192.0.2.1'], resumption: { message, peers: [] } });
  await using cluster = clusterWith(
    {
      setEncryptionKeys: async () => undefined,
      underlayOf: () => partOf<NetworkNamespace>({}),
      joinCluster: async () => [],
      setWireguard: async () => undefined,
    },
    { read: () => stored, write: () => undefined },
  );
  assert.equal(await cluster.resume(async () => assert.fail()), false);
  Object.assign(message.node ?? {}, { id: 'node' });
  assert.equal(await cluster.resume(async () => undefined), true);
  await cluster.joined(AbortSignal.timeout(5_000));
  await assert.rejects(cluster.joined(AbortSignal.abort(), { needsLeader: true }), {
    message: 'no network keys from a manager yet',
  });
  await cluster.setKeys(keys);
  await cluster.joined(AbortSignal.timeout(5_000), { needsLeader: true });
});

test('a question about a host waits for the gossip, so that a starting leader gives no host up', async () => {
  await using cluster = clusterWith({
    setEncryptionKeys: async () => undefined,
    underlayOf: () => partOf<NetworkNamespace>({}),
    joinCluster: async () => [],
    setWireguard: async () => undefined,
    leaveCluster: async () => undefined,
  });
  // No daemon listens there, but the kernel refuses the connection.
  const neighbour = '127.46.0.2';
  const beforeStart = cluster.view.answers(neighbour);
  await cluster.setKeys(keys);
  assert.equal(await beforeStart, true);
  await cluster.leave();
  const afterEnd = cluster.view.answers(neighbour);
  await cluster.setKeys(keys);
  assert.equal(await afterEnd, true);
});

test('a task that waits for the gossip learns that the tunnel cannot be created', async () => {
  const failure = new Error('WireGuard cannot use UDP 4789');
  await using cluster = clusterWith({
    setWireguard: async () => {
      throw failure;
    },
  });
  const node = { nodeId: 'node', publicKey: new Uint8Array(32), address: 'fd73::1', endpoint: address };
  await assert.rejects(cluster.setDataPath(create(SessionMessageSchema, { tunnel: [node] })), failure);
  await assert.rejects(cluster.joined(AbortSignal.abort()), {
    message: "the node is not in the cluster's gossip: WireGuard cannot use UDP 4789",
  });
});
