import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { networkNamespaceName } from '../links/index.ts';
import { reaches, show } from '../links/testing.ts';
import { steadyFlow, type TestContainerSpec, TestUnderlay, testContainer, testNetwork } from './testing.ts';
import type { OverlayNetwork } from './types.ts';

const first = { subnet: '10.77.61.0/24', gateway: '10.77.61.1', vni: 4161 };
const second = { subnet: '10.77.62.0/24', gateway: '10.77.62.1', vni: 4162 };

function containerIn(subnet: { subnet: string }, network: OverlayNetwork, id: string, host: number): TestContainerSpec {
  const spec = testContainer(id, host, [network]);
  const address = subnet.subnet.replace('0/24', `${host}/24`);
  return { ...spec, endpoints: [{ network, address, aliases: [] }] };
}

test('containers in two subnets reach each other, on one host and across hosts', async () => {
  await using underlay = new TestUnderlay('subnets');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const network = testNetwork(61, { subnets: [first, second] });
  const a = await left.driver.attach(containerIn(first, network, 'aa', 3));
  const b = await left.driver.attach(containerIn(second, network, 'bb', 3));
  const c = await right.driver.attach(containerIn(second, network, 'cc', 4));
  const routes = () => show(a.networkNamespace, 'ip', 'route');
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.62.3'), routes());
  assert.ok(await reaches(a.networkNamespace, c.networkNamespace, '10.77.62.4'), routes());
  assert.ok(await reaches(c.networkNamespace, a.networkNamespace, '10.77.61.3'), routes());
});

test('adding a subnet under running containers loses no packet, and connects old and new ones', async () => {
  await using underlay = new TestUnderlay('growth');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const small = testNetwork(61, { subnets: [first] });
  const large = { ...small, subnets: [first, second] };
  const a = await left.driver.attach(containerIn(first, small, 'aa', 3));
  const b = await right.driver.attach(containerIn(first, small, 'bb', 4));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.61.4'));
  await using flow = await steadyFlow(a.networkNamespace, b.networkNamespace, '10.77.61.4');
  // The left host learns of the subnet from the manager, the right one from a new task with an address in it.
  const balancer = new Map([[large.id, { network: large, address: '10.77.61.9/24' }]]);
  await left.driver.setLoadBalancerAddresses(balancer);
  const c = await right.driver.attach(containerIn(second, large, 'cc', 5));
  assert.ok(await reaches(a.networkNamespace, c.networkNamespace, '10.77.62.5'));
  assert.ok(await reaches(b.networkNamespace, c.networkNamespace, '10.77.62.5'));
  // The outdated specification of an older task does not remove the subnet.
  const d = await left.driver.attach(containerIn(first, small, 'dd', 6));
  assert.ok(await reaches(d.networkNamespace, c.networkNamespace, '10.77.62.5'));
  assert.deepEqual(
    left.driver.networks().map(({ network }) => network.subnets.length),
    [2],
  );
  assert.ok(await reaches(a.networkNamespace, c.networkNamespace, '10.77.62.5'));
  assert.deepEqual(await flow.missing(), []);
});

test('after failing to add a subnet, a restarted host keeps its endpoints and adds the subnet later', async () => {
  await using underlay = new TestUnderlay('refused-growth');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const small = testNetwork(61, { subnets: [first] });
  const large = { ...small, subnets: [first, second] };
  const a = await left.driver.attach(containerIn(first, small, 'aa', 3));
  const b = await right.driver.attach(containerIn(second, large, 'bb', 4));
  using overlay = NetworkNamespace.open(`${left.namespaceDirectory}/${networkNamespaceName(small.id)}`);
  using host = RouteSocket.open(overlay);
  // The second subnet's tunnel cannot be a port of this link.
  const squatter = host.links.create({ kind: 'veth', name: 'br1', peer: { name: 'other' } });
  const balancer = new Map([[large.id, { network: large, address: '10.77.61.9/24' }]]);
  await left.driver.setLoadBalancerAddresses(balancer);
  await assert.rejects(left.driver.attach(containerIn(second, large, 'cc', 5)), { code: 'EOPNOTSUPP' });
  const again = await left.driver.attach(containerIn(first, large, 'aa', 3));
  assert.deepEqual(
    again.endpoints,
    a.endpoints,
    'running containers can still be repaired and connected to other networks',
  );

  await left.driver[Symbol.asyncDispose]();
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([a.containerId]));
  await underlay.join(left);
  await left.driver.setLoadBalancerAddresses(balancer);
  const [here] = left.driver.networks();
  assert.deepEqual(
    here?.endpoints.map(({ containerId, endpoint }) => [containerId, endpoint.address]),
    [[a.containerId, '10.77.61.3/24']],
  );
  assert.deepEqual(here?.network.subnets, [first]);
  assert.deepEqual(left.driver.container(a.containerId)?.endpoints[0]?.network.subnets, [first]);

  host.links.delete(squatter.index);
  assert.ok(
    await reaches(a.networkNamespace, b.networkNamespace, '10.77.62.4', 10_000),
    'the next resynchronization adds the subnet',
  );
  assert.deepEqual(left.driver.container(a.containerId)?.endpoints[0]?.network.subnets, [first, second]);
});

test('adding a subnet that failed halfway is completed once the obstacle is gone', async () => {
  await using underlay = new TestUnderlay('half-grown');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const small = testNetwork(61, { subnets: [first] });
  const large = { ...small, subnets: [first, second] };
  const a = await left.driver.attach(containerIn(first, small, 'aa', 3));
  const b = await right.driver.attach(containerIn(second, large, 'bb', 4));
  using host = RouteSocket.open(left.namespace);
  const { vni } = second;
  const squatter = host.links.create({ kind: 'vxlan', name: 'other', vni, port: 4789, local: left.vtep });
  const balancer = new Map([[large.id, { network: large, address: '10.77.61.9/24' }]]);
  await left.driver.setLoadBalancerAddresses(balancer);
  assert.deepEqual(left.driver.networks()[0]?.network.subnets, [first]);
  host.links.delete(squatter.index);
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.62.4', 10_000));
  assert.deepEqual(left.driver.networks()[0]?.network.subnets, [first, second]);
});
