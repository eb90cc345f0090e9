import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { NetworkSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { HostNetworkSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { TestCluster } from '../testing/cluster.ts';
import { mtuOption } from './hosts.ts';

function addHost(cluster: TestCluster, id: string, host: MessageInitShape<typeof HostNetworkSchema>): void {
  cluster.addNode(id, ({ description = assert.fail() }) => {
    description.hostNetwork = create(HostNetworkSchema, host);
  });
}

function allocate(cluster: TestCluster, name: string, subnet = '', options: Record<string, string> = {}) {
  const { id, ipam, driverState } = cluster.control.createNetwork(
    create(NetworkSpecSchema, {
      annotations: { name },
      driverConfig: { name: 'overlay', options },
      ipam: { configs: subnet ? [{ subnet }] : [] },
    }),
  );
  return { id, subnet: ipam?.configs[0]?.subnet, mtu: driverState?.options[mtuOption] };
}

test('routes through a gateway reserve nothing, and on-link routes below them still count', async () => {
  const summaries = ['10.0.0.0/8', '0.0.0.0/1'].map((destination) => ({
    destination,
    device: 'eth0',
    isOnLink: false,
  }));
  await using cluster = new TestCluster({ routes: [...summaries, { destination: '10.0.1.0/24', device: 'eth0' }] });
  assert.equal(allocate(cluster, 'automatic').subnet, '10.0.2.0/24');
  assert.equal(allocate(cluster, 'explicit', '10.9.0.0/16').subnet, '10.9.0.0/16');
});

test("new networks avoid the subnets, DNS servers and addresses of all nodes, also a dockerd's", async () => {
  await using cluster = new TestCluster();
  addHost(cluster, 'worker', { subnets: ['10.0.1.0/24', '10.0.2.53', 'nonsense', '0.0.0.0/0'] });
  cluster.addNode('dockerd', ({ status = assert.fail() }) => {
    status.addr = '10.0.3.7';
  });
  assert.equal(allocate(cluster, 'automatic').subnet, '10.0.4.0/24');
  assert.throws(
    () => allocate(cluster, 'whole', '10.0.1.0/24'),
    /overlaps the route 10\.0\.1\.0\/24 of node host-worker/,
  );
  assert.equal(allocate(cluster, 'chosen', '10.0.2.0/24').subnet, '10.0.2.0/24');
});

test("if a host's link covers the pools, networks still avoid its address and every docker_gwbridge", async () => {
  await using cluster = new TestCluster();
  addHost(cluster, 'worker', { subnets: ['10.0.0.0/8', '10.0.1.5'], gatewaySubnet: '10.0.2.0/23' });
  assert.equal(allocate(cluster, 'automatic').subnet, '10.0.4.0/24');
  assert.equal(allocate(cluster, 'part', '10.9.0.0/24').subnet, '10.9.0.0/24');
  assert.throws(() => allocate(cluster, 'clash', '10.0.3.0/24'), /of docker_gwbridge on node host-worker/);
});

test("WireGuard's packets fit into Ethernet, also on hosts with jumbo frames", async () => {
  await using cluster = new TestCluster();
  cluster.store.update((tx) => {
    for (const each of tx.list('cluster')) tx.update('cluster', { ...each, wireguard: true });
  });
  addHost(cluster, 'n1', { mtu: 9001, wireguardMtu: 8941 });
  assert.equal(allocate(cluster, 'ipv4').mtu, '1440');
  addHost(cluster, 'n2', { mtu: 9001, wireguardMtu: 8921 });
  assert.equal(allocate(cluster, 'ipv6').mtu, '1420');
  assert.equal(allocate(cluster, 'jumbo', '', { [mtuOption]: '8921' }).mtu, '8921');
});

test('a network gets the MTU that all nodes can carry, at most 1500, and keeps it', async () => {
  await using cluster = new TestCluster();
  addHost(cluster, 'n1', { mtu: 9001 });
  const early = allocate(cluster, 'early');
  assert.equal(early.mtu, '1500');
  assert.equal(allocate(cluster, 'jumbo', '', { [mtuOption]: '9001' }).mtu, '9001');
  addHost(cluster, 'cloud', { mtu: 1450 });
  addHost(cluster, 'liar', { mtu: 70 });
  assert.equal(allocate(cluster, 'late').mtu, '1450');
  assert.equal(allocate(cluster, 'zero', '', { [mtuOption]: '0' }).mtu, '1450');
  const more = create(NetworkSpecSchema, { ipam: { configs: [{}] } }).ipam?.configs ?? [];
  assert.equal(cluster.control.growNetwork(early.id, more).driverState?.options[mtuOption], '1500');
});
