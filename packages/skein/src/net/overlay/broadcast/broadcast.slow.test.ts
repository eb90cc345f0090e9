import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { test } from 'node:test';
import { NetworkNamespace, RouteSocket, udpSocketIn } from '@skein/netlink';
import { eventually } from '../../../base/testing.ts';
import { networkNamespaceName } from '../../links/index.ts';
import { reaches, show } from '../../links/testing.ts';
import { type TestHost, TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import type { OverlayNetwork } from '../types.ts';

const labels = { 'skein.broadcast': 'true' };
const port = 5000;
const subnetOf = (number: number) => ({
  subnet: `10.77.${number}.0/24`,
  gateway: `10.77.${number}.1`,
  vni: 4096 + number,
  ipv6: { subnet: `fd00:77:${number}::/64`, gateway: `fd00:77:${number}::1` },
});
const dualStack = testNetwork(1, { labels, subnets: [subnetOf(1), subnetOf(2)] });
const namespaceOf = (host: TestHost, network: OverlayNetwork) =>
  `${host.namespaceDirectory}/${networkNamespaceName(network.id)}`;

/** Starts a container with a default route to docker_gwbridge. @returns its namespace. */
async function member(host: TestHost, number: number, network = dualStack, subnet = 1): Promise<string> {
  const addresses = { address: `10.77.${subnet}.${number}/24`, ipv6Address: `fd00:77:${subnet}::${number}/64` };
  const spec = {
    ...testContainer(`c${number}`, number, [], true),
    endpoints: [{ network, aliases: [], ...addresses }],
  };
  return (await host.driver.attach(spec)).networkNamespace;
}

/** A UDP socket that remembers what it has received. */
async function listen(path: string, address: string) {
  using namespace = NetworkNamespace.open(path);
  const socket: Socket = await udpSocketIn(namespace, { address, port });
  const received: string[] = [];
  socket.on('message', (message) => received.push(message.toString()));
  socket.setBroadcast(true);
  return { socket, received, [Symbol.dispose]: () => void socket.close() };
}

const floodRows = (host: TestHost, network: OverlayNetwork): string[] =>
  [
    ...show(namespaceOf(host, network), 'bridge', 'fdb', 'show', 'dev', 'vxlan0').matchAll(
      /^00:00:00:00:00:00 dst (\S+)/gm,
    ),
  ]
    .map(([, vtep = '']) => vtep)
    .sort();

async function assertFloodsArrive(hosts: readonly TestHost[], network: OverlayNetwork): Promise<void> {
  const paths = [];
  for (const [index, host] of hosts.entries()) paths.push(await member(host, 3 + index, network));
  for (const [any, group, destinations] of [
    ['0.0.0.0', '239.1.2.3', ['10.77.1.255', '255.255.255.255', '239.1.2.3']],
    ['::', 'ff05::1:3', ['ff05::1:3']],
  ] as const) {
    using sockets = new DisposableStack();
    const ends = [];
    for (const path of paths) ends.push(sockets.use(await listen(path, any)));
    const [sender, ...others] = ends;
    for (const { socket } of others) socket.addMembership(group);
    for (const destination of destinations) {
      await eventually(`a datagram to ${destination} reaches all hosts`, () => {
        sender?.socket.send(destination, port, destination);
        return others.every(({ received }) => received.includes(destination));
      });
    }
  }
}

test('broadcast and multicast of both families reach every host, without naming an interface', async () => {
  await using underlay = new TestUnderlay('broadcast');
  await assertFloodsArrive([await underlay.addHost(), await underlay.addHost(), await underlay.addHost()], dualStack);
});

test('an added address is reachable from other hosts, and subnets still reach each other', async () => {
  await using underlay = new TestUnderlay('floating', 1500, 'auto');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const [client, server, other] = [await member(left, 3), await member(right, 4), await member(right, 5, dualStack, 2)];
  show(server, 'ip', 'address', 'add', '10.77.1.200/24', 'dev', 'eth0');
  show(server, 'ip', 'address', 'add', 'fd00:77:1::200/64', 'dev', 'eth0', 'nodad');
  for (const address of ['10.77.1.200', 'fd00:77:1::200', '10.77.1.4'])
    assert.ok(await reaches(client, server, address), address);
  for (const address of ['10.77.2.5', 'fd00:77:2::5']) assert.ok(await reaches(client, other, address), address);

  using overlay = NetworkNamespace.open(namespaceOf(left, dualStack));
  using route = RouteSocket.open(overlay);
  const answers = show(client, 'busybox', 'arping', '-b', '-c', '2', '-w', '20', '-I', 'eth0', '10.77.1.1');
  const macs = new Set(
    [...answers.matchAll(/\[(\S+)\]/g)].map(([, mac = '']) => mac.toLowerCase().replace(/\b0/g, '')),
  );
  assert.deepEqual(
    [...macs],
    [route.links.get('br0')?.mac?.replace(/\b0/g, '')],
    "only this host's bridge is the gateway",
  );
  assert.deepEqual(
    left.driver.inspect().flatMap(({ differences }) => differences),
    [],
  );
});

test('frames are copied to the hosts that have members now, and lost rows come back', async () => {
  await using underlay = new TestUnderlay('flood-rows');
  const [one, two, three] = [await underlay.addHost(), await underlay.addHost(), await underlay.addHost()];
  const until = (...hosts: TestHost[]) =>
    eventually(
      () => `flood rows ${floodRows(one, dualStack)}`,
      () => floodRows(one, dualStack).join() === hosts.map(({ vtep }) => vtep).join(),
    );
  for (const [index, host] of [one, two, three].entries()) await member(host, 3 + index);
  await until(two, three);
  await three.driver.detach(testContainer('c5', 5, []).containerId);
  await until(two);
  show(namespaceOf(one, dualStack), 'bridge', 'fdb', 'delete', '00:00:00:00:00:00', 'dev', 'vxlan0', 'dst', two.vtep);
  await until(two);
});

test('a network without the label floods nothing and has no rules', async () => {
  await using underlay = new TestUnderlay('no-broadcast');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const plain = { ...dualStack, labels: { 'skein.broadcast': 'false' } };
  assert.ok(await reaches(await member(left, 3, plain), await member(right, 4, plain), '10.77.1.4'));
  assert.deepEqual(floodRows(left, plain), []);
  assert.equal(show(namespaceOf(left, plain), 'nft', 'list', 'tables'), '');
});

test("a flood is cut at its sender's port, and unicast frames to nobody stay on the host", async () => {
  await using underlay = new TestUnderlay('flood');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const [loud, quiet, far] = [await member(left, 3), await member(left, 4), await member(right, 5)];
  assert.ok(await reaches(loud, far, '10.77.1.5'));
  const sent = (): number =>
    JSON.parse(show(namespaceOf(left, dualStack), 'ip', '-j', '-s', 'link', 'show', 'vxlan0'))[0].stats64.tx.packets;
  using flooder = await listen(loud, '0.0.0.0');
  const flood = async (address: string, count: number, bytes: number) => {
    const [before, begin] = [sent(), performance.now()];
    for (let index = 0; index < count; index++)
      await new Promise((resolve) => flooder.socket.send(Buffer.alloc(bytes), port + 1, address, resolve));
    return { frames: sent() - before, seconds: (performance.now() - begin) / 1000 };
  };
  /** The containers' own IPv6 sends a few frames. */
  const noise = 50;

  show(loud, 'ip', 'neigh', 'add', '10.77.1.99', 'lladdr', '02:00:00:00:00:99', 'dev', 'eth0');
  assert.ok((await flood('10.77.1.99', 1000, 10)).frames < noise);
  const { frames, seconds } = await flood('10.77.1.255', 20_000, 10);
  assert.ok(frames > 500 && frames < 1000 * (1 + seconds) + noise, `${frames} frames in ${seconds} s`);

  using sender = await listen(quiet, '0.0.0.0');
  using receiver = await listen(far, '0.0.0.0');
  sender.socket.send('hello', port, '10.77.1.255');
  await eventually('the first broadcast of another container arrives', () => receiver.received.includes('hello'));
});
