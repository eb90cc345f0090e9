import assert from 'node:assert/strict';
import { isIPv6 } from 'node:net';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../base/index.ts';
import { ClusterSchema, NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { TestCluster } from '../testing/cluster.ts';
import {
  exposureMetadata,
  innerAddress,
  refuseExposure,
  wireguardMetadata,
  wireguardNodes,
  wireguardOffer,
} from './wireguard.ts';

const offer = { publicKey: Buffer.alloc(32, 7), address: '192.0.2.9' };

test('a node offers its key when it joins; a dockerd and an unusable address are refused', () => {
  for (const address of ['', '192.0.2.9', '2001:db8::9'])
    assert.deepEqual(wireguardOffer(new Headers(wireguardMetadata({ ...offer, address }))), { ...offer, address });
  for (const address of ['x', 'fe80::1%eth0'])
    assert.throws(() => wireguardOffer(new Headers(wireguardMetadata({ ...offer, address }))), {
      code: 'InvalidArgument',
    });
  assert.throws(() => wireguardOffer(new Headers()), {
    message: /WireGuard, which dockerd does not support/,
  });
});

test('each node has its own address inside the tunnels', () => {
  const addresses = Array.from({ length: 1000 }, () => innerAddress(newObjectId()));
  assert.equal(new Set(addresses).size, 1000);
  assert.ok(addresses.every((address) => isIPv6(address) && address.startsWith('fd73:6b65:696e:')));
  assert.equal(innerAddress('node'), innerAddress('node'));
});

test('the nodes that have connected are listed, with the address that they chose or that the managers see', async () => {
  await using cluster = new TestCluster();
  const { publicKey: wireguardKey, address: wireguardAddr } = offer;
  cluster.store.update((tx) => {
    const status = { addr: '198.51.100.1' };
    tx.create('node', create(NodeSchema, { id: 'plain', status }));
    tx.create('node', create(NodeSchema, { id: 'new', wireguardKey }));
    tx.create('node', create(NodeSchema, { id: 'local', wireguardKey, status: { addr: 'fe80::1%eth0' } }));
    tx.create('node', create(NodeSchema, { id: 'seen', wireguardKey, status }));
    tx.create('node', create(NodeSchema, { id: 'chosen', wireguardKey, wireguardAddr, status }));
  });
  const nodes = cluster.store.view(wireguardNodes).map(({ nodeId, endpoint }) => `${nodeId} ${endpoint}`);
  assert.deepEqual(nodes.sort(), ['chosen 192.0.2.9', 'seen 198.51.100.1']);
});

test('a plain swarm takes a public node only if the data path of another one is public', () => {
  const joinBeside = (addr: string, address?: string) => () => {
    const member = create(NodeSchema, { status: { addr }, description: { hostNetwork: { address } } });
    refuseExposure(create(ClusterSchema), [member], new Headers(exposureMetadata('203.0.113.9')));
  };
  assert.throws(joinBeside('203.0.113.1', '10.0.0.1'), /203\.0\.113\.9 is public/);
  assert.throws(joinBeside('0.0.0.0'), /203\.0\.113\.9 is public/);
  assert.doesNotThrow(joinBeside('10.0.0.1', '203.0.113.1'));
  assert.doesNotThrow(joinBeside('203.0.113.1'));
});
