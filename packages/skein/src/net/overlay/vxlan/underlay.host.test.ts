import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, RouteSocket, writeSysctl } from '@skein/netlink';
import { pino } from 'pino';
import { networkNamespaceName } from '../../links/index.ts';
import { reaches, show } from '../../links/testing.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import type { OverlayNetwork } from '../types.ts';

const namespacePath = (host: TestHost, network: OverlayNetwork) =>
  `${host.namespaceDirectory}/${networkNamespaceName(network.id)}`;

for (const fastPath of ['off', 'auto'] as const)
  test(`containers on hosts with IPv6 VTEPs reach each other, fast path ${fastPath}`, async () => {
    await using underlay = new TestUnderlay(`over-ipv6-${fastPath}`, 1500, fastPath);
    const left = await underlay.addHost(1500, 'ipv6');
    const right = await underlay.addHost(1500, 'ipv6');
    const network = testNetwork(41);
    const a = await left.driver.attach(testContainer('aa', 3, [network]));
    const neighbour = await left.driver.attach(testContainer('a1', 5, [network]));
    const b = await right.driver.attach(testContainer('bb', 4, [network]));
    const state = () => show(namespacePath(left, network), 'bridge', 'fdb', 'show', 'dev', 'vxlan0');
    assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.41.4'), state());
    assert.ok(await reaches(b.networkNamespace, a.networkNamespace, '10.77.41.3'), state());
    assert.ok(await reaches(a.networkNamespace, neighbour.networkNamespace, '10.77.41.5'), state());

    using overlay = NetworkNamespace.open(namespacePath(left, network));
    using route = RouteSocket.open(overlay);
    const vxlan = route.links.get('vxlan0');
    assert.equal(vxlan?.vxlan?.local, '2001:db8::5');
    assert.deepEqual(
      route.fdb.list({ index: vxlan?.index ?? 0 }).flatMap(({ destination }) => destination ?? []),
      ['2001:db8::6'],
    );
  });

test("the MTU is 70 less than the IPv6 link's", async () => {
  await using underlay = new TestUnderlay('ipv6-mtu', 1400);
  const host = await underlay.addHost(1400, 'ipv6');
  const mtuOf = async (id: string, network: OverlayNetwork) => {
    const { networkNamespace } = await host.driver.attach(testContainer(id, 3, [network]));
    using container = NetworkNamespace.open(networkNamespace);
    using route = RouteSocket.open(container);
    return route.links.get('eth0')?.mtu;
  };
  assert.equal(await mtuOf('aa', testNetwork(42)), 1330);
  assert.equal(await mtuOf('bb', testNetwork(43, { mtu: 1300 })), 1230);
  // Router advertisements set this.
  writeSysctl(host.namespace, 'net/ipv6/conf/eth0/mtu', 1360);
  assert.equal(await mtuOf('cc', testNetwork(44)), 1290);
});

test('an IPv6 tunnel survives a restart of the daemon without losing a packet', async () => {
  await using underlay = new TestUnderlay('ipv6-adoption');
  const left = await underlay.addHost(1500, 'ipv6');
  const right = await underlay.addHost(1500, 'ipv6');
  const network = testNetwork(45);
  const a = await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.45.4'));
  await using flow = await steadyFlow(a.networkNamespace, b.networkNamespace, '10.77.45.4');
  const tunnel = () => show(namespacePath(left, network), 'ip', '-o', 'link', 'show', 'vxlan0');
  const before = tunnel();

  await left.driver[Symbol.asyncDispose]();
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([a.containerId]));
  await underlay.join(left);
  await sleep(300);
  assert.deepEqual(await flow.missing(), [], 'unanswered datagrams');
  assert.equal(tunnel(), before);
});

test('a VTEP of the other address family gets no rows and one log line', async () => {
  await using underlay = new TestUnderlay('mixed-families');
  const six = await underlay.addHost(1500, 'ipv6');
  const four = await underlay.addHost();
  const network = testNetwork(46);
  const lines: string[] = [];
  const logger = pino({ level: 'info' }, { write: (line: string) => lines.push(line) });
  await six.driver[Symbol.asyncDispose]();
  six.driver = underlay.driverFor(six, undefined, undefined, logger);
  await underlay.join(six);
  await six.driver.attach(testContainer('aa', 3, [network]));
  for (const id of ['bb', 'cc']) await four.driver.attach(testContainer(id, id === 'bb' ? 4 : 5, [network]));
  await sleep(100);
  for (const host of [six, four])
    assert.equal(show(namespacePath(host, network), 'ip', 'neigh', 'show', 'dev', 'vxlan0').trim(), '', host.name);
  const logged = lines.filter((line) => line.includes(`cannot reach containers behind ${four.vtep}`));
  assert.equal(logged.length, 1, lines.join(''));
  assert.match(logged[0] ?? '', /it is an ipv4 address, and the data path address of this node is ipv6/);
});
