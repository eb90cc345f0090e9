import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkNamespace, RouteSocket, readSysctl } from '@skein/netlink';
import { networkNamespaceName } from '../links/index.ts';
import { reaches, show } from '../links/testing.ts';
import { type TestContainerSpec, type TestHost, TestUnderlay, testContainer, testNetwork } from './testing.ts';
import type { OverlayNetwork } from './types.ts';

const first = {
  subnet: '10.77.71.0/24',
  gateway: '10.77.71.1',
  vni: 4171,
  ipv6: { subnet: 'fd00:71::/64', gateway: 'fd00:71::1' },
};
const second = {
  subnet: '10.77.72.0/24',
  gateway: '10.77.72.1',
  vni: 4172,
  ipv6: { subnet: 'fd00:72::/64', gateway: 'fd00:72::1' },
};
const network = testNetwork(71, { subnets: [first, second] });

function containerIn(subnet: typeof first, id: string, host: number, on: OverlayNetwork = network): TestContainerSpec {
  const address = subnet.subnet.replace('0/24', `${host}/24`);
  const ipv6Address = subnet.ipv6.subnet.replace('/64', `${host}/64`);
  return { ...testContainer(id, host, [on]), endpoints: [{ network: on, address, ipv6Address, aliases: [] }] };
}

function tunnelNeighbours(host: TestHost, position: number): string[] {
  using namespace = NetworkNamespace.open(`${host.namespaceDirectory}/${networkNamespaceName(network.id)}`);
  using route = RouteSocket.open(namespace);
  const index = route.links.get(`vxlan${position}`)?.index ?? assert.fail('no tunnel');
  const rows = route.neighbours.list({ index, family: 'ipv6' }).filter(({ state }) => state === 'permanent');
  return rows.map(({ ip }) => ip).sort();
}

test('containers reach each other over IPv6 on one host, across hosts, and between subnets', async () => {
  await using underlay = new TestUnderlay('ipv6');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const a = await left.driver.attach(containerIn(first, 'aa', 3));
  const b = await left.driver.attach(containerIn(first, 'bb', 4));
  const c = await right.driver.attach(containerIn(first, 'cc', 5));
  const d = await right.driver.attach(containerIn(second, 'dd', 6));
  assert.equal(a.endpoints[0]?.ipv6Address, 'fd00:71::3/64');
  for (const [from, to, address] of [
    [a, b, 'fd00:71::4'],
    [a, c, 'fd00:71::5'],
    [c, a, 'fd00:71::3'],
    [a, d, 'fd00:72::6'],
    [d, a, 'fd00:71::3'],
  ] as const) {
    const isReached = await reaches(from.networkNamespace, to.networkNamespace, address, 10_000);
    assert.ok(isReached, `${address}\n${show(from.networkNamespace, 'ip', '-6', 'route')}`);
  }
  assert.deepEqual(tunnelNeighbours(left, 0), ['fd00:71::5']);
  assert.deepEqual(tunnelNeighbours(left, 1), ['fd00:72::6']);
  await right.driver.detach(containerIn(first, 'cc', 5).containerId);
  for (let tries = 0; tries < 200 && tunnelNeighbours(left, 0).length > 0; tries++)
    await new Promise((resolve) => setTimeout(resolve, 50));
  assert.deepEqual(tunnelNeighbours(left, 0), []);
});

test('IPv6 stays off on networks without it, and a wrong address is refused', async () => {
  await using underlay = new TestUnderlay('ipv6-off');
  const host = await underlay.addHost();
  const plain = await host.driver.attach(testContainer('aa', 3, [testNetwork(73)]));
  using namespace = NetworkNamespace.open(plain.networkNamespace);
  assert.equal(readSysctl(namespace, 'net.ipv6.conf.eth0.disable_ipv6'), '1');
  for (const ipv6Address of ['fd00:99::3/64', 'fd00:72::3/64', '10.77.71.4/24', 'nonsense']) {
    const [endpoint] = containerIn(first, 'bb', 3).endpoints;
    const spec = { ...containerIn(first, 'bb', 3), endpoints: endpoint ? [{ ...endpoint, ipv6Address }] : [] };
    await assert.rejects(host.driver.attach(spec), { code: 'InvalidArgument' }, ipv6Address);
  }
});

test('a network with IPv6 has the MTU that RFC 8200 requires, also on a smaller link', async () => {
  await using underlay = new TestUnderlay('ipv6-small');
  const host = await underlay.addHost();
  const small = testNetwork(74, { subnets: [first], mtu: 1300 });
  const { networkNamespace } = await host.driver.attach(containerIn(first, 'cc', 3, small));
  using container = NetworkNamespace.open(networkNamespace);
  using route = RouteSocket.open(container);
  assert.equal(route.links.get('eth0')?.mtu, 1280);
});
