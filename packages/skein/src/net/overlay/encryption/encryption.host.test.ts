/** Encrypted networks between hosts in namespaces. They need a kernel with ESP, so `e2e/vm/kernel.long.ts` runs them, too. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Family, NetworkNamespace, PacketSocket, RouteSocket, udpSocketIn, Xfrm } from '@skein/netlink';
import { compileRules, fromLabel } from '../../../base/policy/index.ts';
import { eventually } from '../../../base/testing.ts';
import { reaches } from '../../links/testing.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork, vxlanPayload } from '../testing.ts';
import type { EncryptionKey, OverlayContainer } from '../types.ts';
import { stateOf } from './associations.ts';
import { missingModule } from './support.ts';

const network = testNetwork(50, { encrypted: true });
const [from, to] = ['10.77.50.3', '10.77.50.4'];
const missing = missingModule(NetworkNamespace.current(), 'ipv4');
const skip = missing !== undefined && `the kernel lacks the module ${missing}`;

/** @returns the keys after a number of rotations. */
function keysAfter(rotations: number): EncryptionKey[] {
  return [1, 2, 3]
    .map((first) => first + rotations)
    .map((id) => ({ key: Buffer.alloc(16, id), lamportTime: BigInt(id) }));
}

/** Two hosts with a container each. */
async function connect(underlay: TestUnderlay, family: Family = 'ipv4') {
  const [left, right] = [await underlay.addHost(1500, family), await underlay.addHost(1500, family)];
  for (const { driver } of [left, right]) await driver.setEncryptionKeys(keysAfter(0));
  const a = await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, to), 'the containers do not reach each other');
  return { left, right, a, b };
}

function mtuOf({ networkNamespace }: OverlayContainer): number | undefined {
  using container = NetworkNamespace.open(networkNamespace);
  using route = RouteSocket.open(container);
  return route.links.get('eth0')?.mtu;
}

for (const [family, mtu] of [
  ['ipv4', 1424],
  ['ipv6', 1404],
] as const)
  test(`packets between containers are encrypted on the underlay, over ${family}`, { skip }, async () => {
    await using underlay = new TestUnderlay(`encrypted-${family}`);
    const { left, right, a, b } = await connect(underlay, family);
    assert.deepEqual([mtuOf(a), mtuOf(b)], [mtu, mtu]);
    using capture = PacketSocket.open(right.namespace, 'eth0');
    assert.ok(await reaches(b.networkNamespace, a.networkNamespace, from));
    const frames = capture.drain().map(({ data }) => Buffer.from(data));
    // The position of the protocol in an IPv4 and an IPv6 packet.
    const esp = frames.filter((frame) => frame[family === 'ipv4' ? 23 : 20] === 50);
    assert.ok(esp.length >= 2, `${esp.length} of ${frames.length} packets are ESP`);
    assert.ok(frames.every((frame) => !frame.includes('knock')));
    for (const host of [left, right]) assert.deepEqual(host.driver.encryption().plaintextFrom, []);
  });

test('rules of network policy hold on an encrypted network', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-policy');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const networks = [{ ...network, labels: { [fromLabel]: 'client:53/udp' } }];
  // Only the server's host has the rules, so it judges what comes out of the tunnel.
  await right.driver.setRules(compileRules({ networks, services: [], nodeAddresses: [] }));
  const start = async ({ driver }: TestHost, name: string, number: number): Promise<string> => {
    await driver.setEncryptionKeys(keysAfter(0));
    const member = { name, stack: '', standalone: true };
    return (await driver.attach({ ...testContainer(name, number, [network]), member })).networkNamespace;
  };
  const [client, server] = [await start(left, 'client', 3), await start(right, 'server', 4)];
  assert.ok(await reaches(client, server, to, 60_000, 53));
  await eventually('a denial', async () => {
    assert.equal(await reaches(client, server, to, 200, 54), false);
    return right.driver.takeVerdicts().some(({ verdict, port }) => verdict === 'deny' && port === 54);
  });
});

test('broadcasts cross an encrypted network, and only inside ESP', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-broadcast');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const networks = [{ ...network, labels: { 'skein.broadcast': 'true' } }];
  for (const { driver } of [left, right]) await driver.setEncryptionKeys(keysAfter(0));
  using capture = PacketSocket.open(right.namespace, 'eth0');
  const a = await left.driver.attach(testContainer('aa', 3, networks));
  const b = await right.driver.attach(testContainer('bb', 4, networks));
  using container = NetworkNamespace.open(b.networkNamespace);
  using route = RouteSocket.open(container);
  // Only a broadcast of ARP finds an address that has no record.
  route.addresses.add({ index: route.links.get('eth0')?.index ?? 0, address: '10.77.50.200', prefixLength: 24 });
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.50.200', 60_000));
  const protocols = capture
    .drain()
    .map(({ data }) => Buffer.from(data))
    .flatMap((frame) => (frame.readUInt16BE(12) === 0x0800 ? frame.readUInt8(23) : []));
  assert.ok(protocols.includes(50) && !protocols.includes(17), `IP protocols on the underlay: ${protocols}`);
});

test('keys rotate without losing a packet, and the hosts learn of it one after the other', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-rotation');
  const { left, right, a, b } = await connect(underlay);
  await using flow = await steadyFlow(a.networkNamespace, b.networkNamespace, to);
  for (const rotations of [1, 2, 3, 4])
    for (const { driver } of [left, right]) {
      await driver.setEncryptionKeys(keysAfter(rotations));
      await sleep(100);
    }
  assert.deepEqual(await flow.missing(), []);
  using xfrm = Xfrm.open(left.namespace);
  assert.equal(xfrm.listStates().length, 6);
  assert.equal(xfrm.listPolicies().length, 1);
});

test('a host drops packets that no node has encrypted, and remembers who sent them', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-plaintext');
  const { left, right, b } = await connect(underlay);
  const stranger = await underlay.addHost();
  using container = NetworkNamespace.open(b.networkNamespace);
  const received: string[] = [];
  const server = await udpSocketIn(container, { address: '0.0.0.0', port: 2222 });
  server.on('message', (message) => received.push(message.toString()));
  const forger = await udpSocketIn(stranger.namespace, { address: '0.0.0.0', port: 0 });
  const vni = network.subnets[0]?.vni ?? 0;
  const forge = async (): Promise<void> => {
    forger.send(vxlanPayload({ vni, from, to, text: 'forged' }), 4789, right.vtep);
    await sleep(200);
  };
  await forge();
  // The stranger is a client of another program's VPN on that host.
  const [source, destination] = [stranger.vtep, right.vtep];
  const foreign = { ...stateOf(source, destination, { key: Buffer.alloc(16), lamportTime: 0n }), requestId: 1 };
  using client = Xfrm.open(stranger.namespace);
  using vpn = Xfrm.open(right.namespace);
  for (const xfrm of [client, vpn]) xfrm.addState(foreign);
  client.replacePolicy({ ...foreign, direction: 'out', port: 4789, mark: 0 });
  await forge();
  assert.equal(vpn.listStates().find(({ requestId }) => requestId === 1)?.packets, 1);
  forger.close();
  server.close();
  assert.deepEqual(received, []);
  assert.deepEqual(right.driver.encryption().plaintextFrom, [stranger.vtep]);
  assert.deepEqual(left.driver.encryption().plaintextFrom, []);
});

test('without an association nothing leaves the host, and soon it is there again', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-repair');
  const { left, right, a, b } = await connect(underlay);
  using xfrm = Xfrm.open(left.namespace);
  left.driver.pauseRepairs(true);
  for (const policy of xfrm.listPolicies()) xfrm.deletePolicy({ spi: 0, requestId: 0, ...policy });
  using capture = PacketSocket.open(right.namespace, 'eth0');
  assert.equal(await reaches(a.networkNamespace, b.networkNamespace, to, 300), false);
  assert.ok(capture.drain().every(({ data }) => !Buffer.from(data).includes('knock')));
  left.driver.pauseRepairs(false);
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, to));
});

test('a restarted daemon keeps the associations, and the last container takes them with it', { skip }, async () => {
  await using underlay = new TestUnderlay('encrypted-restart');
  const { left, a, b } = await connect(underlay);
  using xfrm = Xfrm.open(left.namespace);
  const before = xfrm.listStates();
  await using flow = await steadyFlow(a.networkNamespace, b.networkNamespace, to);
  await left.driver[Symbol.asyncDispose]();
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([a.containerId]));
  await left.driver.setEncryptionKeys(keysAfter(0));
  await underlay.join(left);
  assert.deepEqual(await flow.missing(), []);
  assert.deepEqual(
    xfrm.listStates().map(({ spi, added }) => [spi, added]),
    before.map(({ spi, added }) => [spi, added]),
  );
  await left.driver.detach(a.containerId);
  assert.deepEqual([xfrm.listStates(), xfrm.listPolicies()], [[], []]);
});
