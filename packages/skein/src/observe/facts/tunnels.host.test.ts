import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { create, toBinary } from '@bufbuild/protobuf';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { reaches } from '../../net/links/testing.ts';
import { PeerRecordSchema } from '../../net/overlay/gen/overlay_pb.js';
import { peerTable } from '../../net/overlay/index.ts';
import { TestUnderlay, testContainer, testNetwork } from '../../net/overlay/testing.ts';
import type { OverlayContainer, OverlayDriver } from '../../net/overlay/types.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { TunnelFacts } from '../model/facts.ts';
import { probeTunnels } from './tunnels.ts';

const underlay = new TestUnderlay('tunnel-facts');
after(() => underlay[Symbol.asyncDispose]());
const network = testNetwork(203);
const loadBalancer = { address: '10.77.203.2/24' };
let source: OverlayContainer;
before(async () => {
  const hosts = [await underlay.addHost(), await underlay.addHost()] as const;
  source = await hosts[0].driver.attach(testContainer('c3', 3, [network]));
  const target = await hosts[1].driver.attach(testContainer('c4', 4, [network]));
  assert.ok(await reaches(source.networkNamespace, target.networkNamespace, '10.77.203.4'));
});

/** Probes the container of the other host as if it were on `count` hosts. On the ingress network, from the entrance. */
function probeHosts(count: number, ingress = false): Promise<TunnelFacts[]> {
  const [endpointIp, endpointMac] = ['10.77.203.4/24', '02:42:0a:4d:cb:04'];
  const records = Array.from({ length: count }, (_, number) => {
    const tunnelEndpointIp = `198.51.${number >> 8}.${number & 255}`;
    const record = create(PeerRecordSchema, { endpointIp, endpointMac, tunnelEndpointIp });
    return { key: String(number), value: toBinary(PeerRecordSchema, record), owner: '' };
  });
  const { networkNamespace, endpoints } = source;
  const container = {
    networkNamespace,
    filtersPackets: false,
    isInternal: false,
    endpoints: endpoints.map(({ address }) => ({ networkId: network.id, address })),
  } as unknown as ContainerReport;
  const overlay = {
    networks: () => [{ network: { ...network, ingress }, ...(!ingress && { loadBalancer }) }],
    containers: () => [{ ...source, containerId: 'ingress-sbox' }],
  };
  return probeTunnels(
    {
      overlay: overlay as unknown as OverlayDriver,
      namespaceDirectory: '/nowhere',
      node: () => ({ dataPath: '198.51.100.1' }),
    },
    { records: (table) => (table === peerTable ? records : []) },
    [container],
  );
}

test('the tunnels to hundreds of hosts are probed', async () => {
  const facts = await probeHosts(300);
  const { length } = facts.filter(({ arrives, size, largest }) => arrives && size === 1450 && largest === size);
  assert.equal(length, 300, JSON.stringify(facts.slice(0, 3)));
});

test('hosts that only share the ingress network are probed from the entrance of the routing mesh', async () => {
  const facts = await probeHosts(1, true);
  assert.deepEqual(
    facts.map(({ path, arrives, largest }) => [path, arrives, largest]),
    [['kernel', true, 1450]],
  );
});

test('a container that has lost its address sends no probes', async () => {
  using namespace = NetworkNamespace.open(source.networkNamespace);
  using routes = RouteSocket.open(namespace);
  const [address = assert.fail()] = routes.addresses
    .list({ family: 'ipv4' })
    .filter(({ prefixLength }) => prefixLength === 24);
  routes.addresses.delete(address);
  assert.deepEqual(await probeHosts(1), []);
});
