/** Overlay networks on hosts that are not in one flat subnet with an MTU of 1500. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../../base/testing.ts';
import { reaches, show } from '../links/testing.ts';
import { chooseSubnet } from '../local/node/pools.ts';
import { TestGossip, type TestHost, TestUnderlay, testContainer, testNetwork } from './testing.ts';
import type { OverlayContainer } from './types.ts';

const ip = ({ namespace }: TestHost, command: string): string => show(namespace.path, 'ip', ...command.split(' '));
const mtuOf = ({ networkNamespace }: OverlayContainer): number =>
  Number(/ mtu (\d+)/.exec(show(networkNamespace, 'ip', 'link', 'show', 'eth0'))?.[1]);

test('no route of a host keeps its containers from an overlay network', async () => {
  await using underlay = new TestUnderlay('routes');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  ip(left, 'route add 10.0.0.0/8 via 192.0.2.1');
  ip(left, 'route add 128.0.0.0/1 dev eth0');
  ip(right, 'route add 10.77.8.0/24 dev eth0');
  const a = await left.driver.attach(testContainer('aa', 3, [testNetwork(8)]));
  const b = await right.driver.attach(testContainer('bb', 4, [testNetwork(8)]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.8.4'));
  assert.deepEqual(left.driver.hostNetwork(left.vtep), {
    ...{ address: left.vtep, subnets: ['192.0.2.0/24'], gatewaySubnet: '172.18.0.0/16' },
    ...{ mtu: 1500, wireguardMtu: 1440 },
  });
});

test('bridges avoid links, DNS servers and routes into their subnet, but not summary routes', async () => {
  await using underlay = new TestUnderlay('pools');
  const host = await underlay.addHost();
  for (const summary of ['0.0.0.0/1', '128.0.0.0/1', '172.16.0.0/12', '172.19.5.0/24'])
    ip(host, `route add ${summary} via 192.0.2.1`);
  ip(host, 'route add 172.20.0.0/24 dev eth0');
  const request = { id: 'id', bridge: 'br-new', avoided: ['172.21.0.53'] };
  assert.equal(`${chooseSubnet(host.namespace, request, true)}`, '172.17.0.0/16');
  assert.equal(`${chooseSubnet(host.namespace, request)}`, '172.22.0.0/16');
  assert.equal(`${chooseSubnet(host.namespace, { ...request, wanted: '10.1.0.0/24' })}`, '10.1.0.0/24');
  assert.throws(() => chooseSubnet(host.namespace, { ...request, wanted: '172.20.0.0/16' }), /Pool overlaps/);
});

for (const [family, vtep] of [
  ['ipv4', '203.0.113.5'],
  ['ipv6', '2001:db8:1::5'],
] as const)
  test(`containers run on a host whose ${family} data path address is on no link`, async () => {
    await using underlay = new TestUnderlay(`translated-${family}`, 1400, 'auto');
    const [left, right] = [await underlay.addHost(1400, family), await underlay.addHost(1400, family)];
    const table = `table inet nat { chain in { type nat hook prerouting priority -100; ${family === 'ipv4' ? 'ip' : 'ip6'} daddr ${vtep} redirect; }; }`;
    show(left.namespace.path, 'nft', table);
    ip(right, `route add ${vtep} via ${left.vtep}`);
    await underlay.join({ ...left, vtep });
    const network = testNetwork(9, { mtu: 1400 });
    const a = await left.driver.attach(testContainer('aa', 3, [network]));
    const b = await right.driver.attach(testContainer('bb', 4, [network]));
    assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.9.4'));
    const tunnel = () => show(`${left.namespaceDirectory}/1-net9xxxxxx`, 'ip', '-o', 'link', 'show', 'vxlan0');
    const before = tunnel();
    await left.driver.attach(testContainer('aa', 3, [network]));
    assert.equal(tunnel(), before, 'a repair keeps the tunnel');
  });

test("a host with a small MTU accepts the network's largest packets, and sends what its link carries", async () => {
  await using underlay = new TestUnderlay('narrow');
  const host = await underlay.addHost(1280);
  const container = await host.driver.attach(testContainer('aa', 3, [testNetwork(10, { mtu: 1500 })]));
  assert.equal(mtuOf(container), 1450);
  assert.match(show(container.networkNamespace, 'ip', 'route', 'get', '10.77.10.4'), / mtu 1230/);
});

test('IPv6 and docker_gwbridge work over a link that is too small for them', async () => {
  await using underlay = new TestUnderlay('narrow-ipv6');
  const host = await underlay.addHost(1200);
  const ipv6 = { subnet: 'fd00:77::/64', gateway: 'fd00:77::1' };
  const network = testNetwork(11, { subnets: [{ subnet: '10.77.11.0/24', gateway: '10.77.11.1', vni: 4107, ipv6 }] });
  const endpoints = [{ network, address: '10.77.11.3/24', ipv6Address: 'fd00:77::3/64', aliases: [] }];
  const container = await host.driver.attach({ ...testContainer('aa', 3, []), endpoints, gateway: true });
  assert.equal(mtuOf(container), 1280);
  assert.match(show(container.networkNamespace, 'ip', 'route', 'get', '10.77.11.4'), / mtu 1150/);
});

test("a network without an MTU option follows the link among Skein's nodes, and dockerd beside one", async () => {
  await using underlay = new TestUnderlay('jumbo', 9001);
  const host = await underlay.addHost(9001);
  const running = await host.driver.attach(testContainer('aa', 3, [testNetwork(12)]));
  underlay.gossip.node('dockerd', '192.0.2.99').meta = '';
  const shared = await host.driver.attach(testContainer('bb', 3, [testNetwork(13)]));
  assert.deepEqual([running, shared].map(mtuOf), [8951, 1450]);
  await host.driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set([running.containerId, shared.containerId]));
  await underlay.join(host);
  assert.deepEqual([running, shared].map(mtuOf), [8951, 1450], 'a restart changes no running network');
});

test('rows that only wait to be written do not count as wrong', async () => {
  await using underlay = new TestUnderlay('due');
  const [here, there, shared] = [await underlay.addHost(), await underlay.addHost(), testNetwork(91)];
  await here.driver.attach(testContainer('a', 3, [shared]));
  const found: unknown[] = [];
  // The driver has had each record a moment earlier.
  underlay.gossip.nodes[0]?.watch(undefined, undefined, ({ owner }) => {
    if (owner !== underlay.gossip.nodes[0]?.nodeName) found.push(here.driver.inspect()[0]?.differences);
  });
  await there.driver.attach(testContainer('b', 4, [shared]));
  await eventually('the record arrives', () => found.length > 0);
  assert.deepEqual(found[0], []);
});

test('a daemon that starts while the data path changes keeps the peers whose records it lacks', async () => {
  await using underlay = new TestUnderlay('late');
  const [here, there, shared] = [await underlay.addHost(), await underlay.addHost(), testNetwork(92)];
  const a = await here.driver.attach(testContainer('aa', 3, [shared]));
  const b = await there.driver.attach(testContainer('bb', 4, [shared]));
  const moved = (vtep: string) => vtep.replace('192.0.2.', '192.0.2.1');
  const hosts = [here, there];
  const vteps = Object.fromEntries(hosts.map(({ vtep }) => [vtep, moved(vtep)]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.92.4'));
  for (const host of hosts) ip(host, `address add ${moved(host.vtep)}/24 dev eth0`);
  for (const host of hosts) await host.driver[Symbol.asyncDispose]();
  for (const host of hosts) {
    host.driver = underlay.driverFor(host);
    await host.driver.adopt(new Set([a.containerId, b.containerId]));
    const gossip = new TestGossip().node(host.name, host.vtep).asNetworkDB();
    const spare = { vtep: host.vtep, dataPathPort: 4789, vteps };
    assert.deepEqual(await host.driver.joinCluster({ gossip, vtep: moved(host.vtep), dataPathPort: 4790, spare }), []);
  }
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.92.4'));
  assert.match(show(`${here.namespaceDirectory}/1-net92xxxxx`, 'bridge', 'fdb'), /dst 192\.0\.2\.16 /);
});
