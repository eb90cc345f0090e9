import assert from 'node:assert/strict';
import { isIPv6 } from 'node:net';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../base/index.ts';
import { NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TestCluster } from './testing/cluster.ts';
import { innerAddress, wireguardMetadata, wireguardNodes, wireguardOffer } from './wireguard.ts';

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
