import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  connectTcpIn,
  type Family,
  hasCode,
  NetworkNamespace,
  Nftables,
  RouteSocket,
  tcpServerIn,
  udpSocketIn,
  writeSysctl,
} from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { reaches, show } from '../../links/testing.ts';
import { HostFirewall } from '../../local/firewall/host-firewall.ts';
import { bridgeGroup } from '../../local/firewall/rules.ts';
import { type TestHost, TestUnderlay, testContainer, testNetwork, vxlanPayload } from '../testing.ts';

const vxlanPort = 4789;
/** RT_TABLE_LOCAL, linux/rtnetlink.h. */
const localTable = 255;

/** Sends a datagram from a namespace, from an address and port of choice. */
async function send(
  path: string,
  payload: Buffer,
  to: { address: string; port: number },
  from = { address: to.address.includes(':') ? '::' : '0.0.0.0', port: 0 },
): Promise<void> {
  using namespace = NetworkNamespace.open(path);
  const socket = await udpSocketIn(namespace, from);
  socket.on('error', () => undefined);
  if (!to.address.includes(':')) socket.setBroadcast(true);
  await new Promise<void>((resolve) => socket.send(payload, to.port, to.address, () => resolve()));
  await sleep(20);
  socket.close();
}

for (const family of ['ipv4', 'ipv6'] as const) {
  test(`containers on a bridge cannot send into overlay networks, by ${family}`, async () => {
    await using underlay = new TestUnderlay(`inject-${family}`, 1500, 'auto');
    const [left, right] = [await underlay.addHost(1500, family), await underlay.addHost(1500, family)];
    const internal = testNetwork(61, { internal: true });
    const near = await left.driver.attach(testContainer('aa', 3, [internal]));
    const far = await right.driver.attach(testContainer('bb', 4, [internal]));
    const attacker = await left.driver.attach(testContainer('cc', 5, [testNetwork(62)], true));
    const bridge = left.driver.gatewayNetwork();
    const gateway = (family === 'ipv4' ? bridge?.gateway : bridge?.ipv6?.gateway) ?? '';
    const own = (family === 'ipv4' ? attacker.gateway?.address : attacker.gateway?.ipv6Address) ?? '';
    assert.notEqual(own, '', 'the attacker has an address of the family');
    assert.ok(await reaches(attacker.networkNamespace, right.namespace.path, right.vtep), 'it has a way out');
    const received: string[] = [];
    const sockets = await Promise.all(
      [near, far].map(async ({ networkNamespace }) => {
        using namespace = NetworkNamespace.open(networkNamespace);
        const socket = await udpSocketIn(namespace, { address: '0.0.0.0', port: 2222 });
        socket.on('message', (message) => received.push(message.toString().trim()));
        return socket;
      }),
    );
    // The senders exist, and are on the host that the packets seem to come from.
    const toFar = (text: string) => vxlanPayload({ vni: 4096 + 61, from: '10.77.61.3', to: '10.77.61.4', text });
    const toNear = (text: string) => vxlanPayload({ vni: 4096 + 61, from: '10.77.61.4', to: '10.77.61.3', text });
    const path = attacker.networkNamespace;
    const [here, there] = [left, right].map(({ vtep }) => ({ address: vtep, port: vxlanPort }));
    assert.ok(here && there);

    await send(path, toFar('to the other host'), there);
    await send(path, toNear("to this host's VTEP"), here);
    await send(path, toNear("to the bridge's own address"), { address: gateway, port: vxlanPort });
    if (family === 'ipv4') await send(path, toNear('broadcast'), { address: '172.18.255.255', port: vxlanPort });
    // Fragments: only the first one has the port.
    setMtu(path, attacker.gateway?.interfaceName ?? '', family === 'ipv4' ? 200 : 1280);
    await send(path, toFar(`in fragments${' '.repeat(family === 'ipv4' ? 400 : 1340)}`), there);
    impersonate(path, right.vtep);
    await send(path, toNear("in the other host's name"), here, { address: right.vtep, port: 0 });

    // The same packets from the host itself arrive: they are well-formed, and only the bridge is filtered.
    await send(left.namespace.path, toFar('from the host'), there);
    await send(right.namespace.path, toNear('from the other host'), here);
    await sleep(50);
    for (const socket of sockets) socket.close();
    assert.deepEqual(received.sort(), ['from the host', 'from the other host'], ruleset(left));
  });
}

test('containers on a bridge reach everything except the gossip and manager ports of any host', async () => {
  await using underlay = new TestUnderlay('swarm-ports');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const attached = await left.driver.attach(testContainer('aa', 3, [testNetwork(63)], true));
  using container = NetworkNamespace.open(attached.networkNamespace);
  for (const host of [left, right]) {
    for (const port of [2377, 7946, 8080]) {
      const server = await tcpServerIn(host.namespace, { address: '0.0.0.0', port });
      const result = await connectTcpIn(container, { address: host.vtep, port, timeoutMs: 2000 }).then(
        (socket) => {
          socket.destroy();
          return 'connected';
        },
        (error: unknown) => (hasCode(error, 'EHOSTUNREACH') ? 'refused' : error),
      );
      server.close();
      assert.equal(result, port === 8080 ? 'connected' : 'refused', `${host.name} port ${port}\n${ruleset(left)}`);
    }
  }
});

test("containers send neither from the swarm's ports nor from others' addresses, where answers would arrive", async () => {
  await using underlay = new TestUnderlay('shadow');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const { networkNamespace } = await left.driver.attach(testContainer('aa', 3, [testNetwork(64)], true));
  assert.ok(await reaches(networkNamespace, right.namespace.path, right.vtep), 'it has a way out');
  const server = await udpSocketIn(right.namespace, { address: right.vtep, port: 50_000 });
  const ports: number[] = [];
  server.on('message', (_message, { port }) => ports.push(port));
  const to = { address: right.vtep, port: 50_000 };
  for (const port of [4000, vxlanPort, 7946]) {
    await send(networkNamespace, Buffer.from('hello'), to, { address: '0.0.0.0', port });
  }
  impersonate(networkNamespace, '192.0.2.99');
  await send(networkNamespace, Buffer.from('hello'), to, { address: '192.0.2.99', port: vxlanPort });
  await sleep(50);
  server.close();
  assert.deepEqual([ports.length, ports[0]], [3, 4000], 'another port is kept, another sender dropped');
  assert.ok(
    ports.slice(1).every((port) => port >= 32_768 && port <= 60_999),
    `the others are clients' ports: ${ports}`,
  );
});

test("the swarm's ports stay closed to containers while no daemon runs, and open after the host has left", async () => {
  await using underlay = new TestUnderlay('wall-restart');
  const host = await underlay.addHost();
  using nft = Nftables.open(host.namespace);
  const table = { family: 'ip', name: 'skein-guard' } as const;
  const isFiltered = (): boolean => JSON.stringify(nft.list(table)).includes(`${vxlanPort}`);
  assert.ok(isFiltered());
  await host.driver[Symbol.asyncDispose]();
  assert.ok(isFiltered());
  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set());
  await sleep(500);
  assert.ok(isFiltered(), 'also before it has joined again');
  await underlay.join(host);
  await host.driver.leaveCluster({ removeGateway: true });
  assert.ok(!isFiltered());
});

/** Gives a container an address that is not its own. */
function impersonate(path: string, address: string): void {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  const index = route.links.get('lo')?.index ?? 0;
  const isIpv6 = address.includes(':');
  route.addresses.add({ index, address, prefixLength: isIpv6 ? 128 : 32, skipDuplicateDetection: isIpv6 });
}

function setMtu(path: string, name: string, mtu: number): void {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  route.links.set(route.links.get(name)?.index ?? 0, { mtu });
}

const ruleset = (host: TestHost): string => show(host.namespace.path, 'nft', 'list', 'ruleset');

/** A host with a neighbour on each link: 10.9.<number>.2 and fd00:9:<number>::2. Its default route leads to the host. */
class Crossroads implements Disposable {
  readonly host: NetworkNamespace;
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-guard-'));
  readonly #namespaces: TestNamespaces;

  constructor(context: TestContext, name: string) {
    this.#namespaces = new TestNamespaces(name);
    this.host = this.#namespaces.create('host');
    // Neighbour discovery uses the link-local address, which must not wait for duplicate detection.
    writeSysctl(this.host, 'net.ipv6.conf.default.accept_dad', 0);
    for (const setting of ['net.ipv4.ip_forward', 'net.ipv6.conf.all.forwarding']) writeSysctl(this.host, setting, 0);
    context.after(() => this[Symbol.dispose]());
  }

  hostFirewall(separatesLinks = true): HostFirewall {
    return new HostFirewall({
      host: this.host,
      stateDirectory: this.directory,
      separatesLinks,
      logger: silentLogger(),
    });
  }

  /** Adds a link with a neighbour behind it. With `bridge`, the neighbour is on a bridge like a container or VM. */
  neighbour(number: number, bridge?: { deviceGroup: number }): NetworkNamespace {
    const neighbour = this.#namespaces.create(`neighbour${number}`);
    using route = RouteSocket.open(this.host);
    using there = RouteSocket.open(neighbour);
    const name = `eth${number}`;
    const port = route.links.create({ kind: 'veth', name, up: true, peer: { name: 'eth0', namespace: neighbour } });
    const holder = bridge && route.links.create({ kind: 'bridge', name: `br${number}`, up: true, ...bridge });
    if (holder) route.links.set(port.index, { master: holder.index });
    const index = there.links.get('eth0')?.index ?? 0;
    there.links.set(index, { up: true });
    for (const [prefix, prefixLength] of [[`10.9.${number}.`, 24] as const, [`fd00:9:${number}::`, 64] as const]) {
      const common = { prefixLength, skipDuplicateDetection: prefixLength === 64 };
      route.addresses.add({ ...common, index: holder?.index ?? port.index, address: `${prefix}1` });
      there.addresses.add({ ...common, index, address: `${prefix}2` });
      const destination = prefixLength === 64 ? '::/0' : '0.0.0.0/0';
      there.routes.add({ destination, gateway: `${prefix}1`, index });
    }
    return neighbour;
  }

  /** Adds 10.9.<number>.3 and fd00:9:<number>::3 to the bridge of a neighbour. @returns whether the two reach each other. */
  async reachesOnBridge(number: number): Promise<Record<Family, boolean>> {
    const other = this.#namespaces.create(`other${number}`);
    using route = RouteSocket.open(this.host);
    using there = RouteSocket.open(other);
    const master = route.links.get(`br${number}`)?.index ?? 0;
    const peer = { name: 'eth0', namespace: other, up: true };
    const { index: port } = route.links.create({ kind: 'veth', name: `port${number}`, up: true, peer });
    route.links.set(port, { master });
    const index = there.links.get('eth0')?.index ?? 0;
    there.addresses.add({ index, address: `10.9.${number}.3`, prefixLength: 24 });
    there.addresses.add({ index, address: `fd00:9:${number}::3`, prefixLength: 64, skipDuplicateDetection: true });
    const path = this.#namespaces.path(`other${number}`);
    const [ipv4, ipv6] = await Promise.all(
      [`10.9.${number}.3`, `fd00:9:${number}::3`].map((address) => reaches(this.path(number), path, address, 1000)),
    );
    return { ipv4: ipv4 === true, ipv6: ipv6 === true };
  }

  path(number: number): string {
    return this.#namespaces.path(`neighbour${number}`);
  }

  /** @returns for each family whether neighbour `to` answers neighbour `from`. */
  async passes(from: number, to: number): Promise<Record<Family, boolean>> {
    const [ipv4, ipv6] = await Promise.all(
      [`10.9.${to}.2`, `fd00:9:${to}::2`].map((address) => reaches(this.path(from), this.path(to), address, 500)),
    );
    return { ipv4: ipv4 === true, ipv6: ipv6 === true };
  }

  [Symbol.dispose](): void {
    this.#namespaces[Symbol.dispose]();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

const all = { ipv4: true, ipv6: true };
const none = { ipv4: false, ipv6: false };

test("turning on forwarding for containers does not connect the host's other networks", async (context) => {
  const crossroads = new Crossroads(context, 'separated');
  const { host } = crossroads;
  for (const number of [1, 2]) crossroads.neighbour(number);
  crossroads.neighbour(3, { deviceGroup: bridgeGroup });
  const hostFirewall = crossroads.hostFirewall();
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  assert.deepEqual(await crossroads.passes(3, 1), all, 'a container to the outside');
  assert.deepEqual(await crossroads.passes(1, 2), none, show(host.path, 'nft', 'list', 'ruleset'));

  hostFirewall[Symbol.dispose]();
  using nft = Nftables.open(host);
  for (const family of ['ip', 'ip6'] as const) nft.deleteTable({ family, name: 'skein-guard' });
  assert.deepEqual(await crossroads.passes(1, 2), all, 'without the rules');
  using later = crossroads.hostFirewall();
  later.forward('ipv4');
  later.refresh();
  assert.deepEqual(await crossroads.passes(1, 2), none, 'the next daemon remembers that Skein turned it on');

  // Another program adds a bridge for virtual machines, which needs forwarding.
  crossroads.neighbour(4, { deviceGroup: 0 });
  later.refresh();
  assert.deepEqual([await crossroads.passes(4, 1), await crossroads.passes(1, 4)], [all, all]);

  using route = RouteSocket.open(host);
  route.links.delete(route.links.get('br3')?.index ?? 0);
  later.release();
  assert.deepEqual(await crossroads.passes(4, 1), all, 'the virtual machines still need forwarding');
  assert.deepEqual(await crossroads.passes(1, 2), none, 'the other networks stay separated');

  later[Symbol.dispose]();
  rmSync(crossroads.directory, { recursive: true });
  using reinstalled = crossroads.hostFirewall();
  crossroads.neighbour(5, { deviceGroup: bridgeGroup });
  reinstalled.forward('ipv4');
  assert.deepEqual(await crossroads.passes(1, 2), none, 'also if Skein is removed and installed again');
});

test('containers have a way out over a bridge that took the name of a separated link', async (context) => {
  const crossroads = new Crossroads(context, 'same-name');
  crossroads.neighbour(1);
  crossroads.neighbour(2, { deviceGroup: 0 });
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  assert.deepEqual(await crossroads.passes(2, 1), none);
  using route = RouteSocket.open(crossroads.host);
  route.links.set(route.links.get('br2')?.index ?? 0, { deviceGroup: bridgeGroup });
  assert.deepEqual(await crossroads.passes(2, 1), all);
  hostFirewall.enterSwarm(vxlanPort);
  assert.deepEqual(await crossroads.passes(2, 1), all, 'in a swarm');
});

test('containers reach the ports around a high port of VXLAN, but not that one', async (context) => {
  const crossroads = new Crossroads(context, 'high-port');
  const outside = crossroads.neighbour(1);
  crossroads.neighbour(2, { deviceGroup: bridgeGroup });
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.forward('ipv4');
  hostFirewall.enterSwarm(20_000, 30_000);
  const reached: number[] = [];
  for (const port of [20_000, 30_000, 29_999, 30_001]) {
    const to = { address: '10.9.1.2', port };
    const server = await udpSocketIn(outside, to);
    context.after(() => server.close());
    server.on('message', () => reached.push(port));
    await send(crossroads.path(2), Buffer.from('hello'), to, { address: '0.0.0.0', port: 4000 });
  }
  await eventually('the last datagram has arrived', () => reached.includes(30_001));
  assert.deepEqual(reached.sort(), [29_999, 30_001]);
});

test('if forwarding was on before, the host stays a router in that address family', async (context) => {
  const crossroads = new Crossroads(context, 'router');
  for (const number of [1, 2]) crossroads.neighbour(number);
  writeSysctl(crossroads.host, 'net.ipv6.conf.all.forwarding', 1);
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  hostFirewall.refresh();
  assert.deepEqual(await crossroads.passes(1, 2), { ipv4: false, ipv6: true });
  hostFirewall.release();
  using nft = Nftables.open(crossroads.host);
  assert.deepEqual(nft.tables(), [{ family: 'ip', name: 'skein-guard' }], 'only IPv4 still needs rules');
  assert.deepEqual(await crossroads.passes(1, 2), { ipv4: false, ipv6: true });
});

test('virtual machines on a bridge that existed before still reach each other', async (context) => {
  const crossroads = new Crossroads(context, 'same-bridge');
  crossroads.neighbour(1, { deviceGroup: 0 });
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  assert.deepEqual(await crossroads.reachesOnBridge(1), all, show(crossroads.host.path, 'nft', 'list', 'ruleset'));
});

test('in a swarm, containers reach each other on a bridge where the host has no address', async (context) => {
  const crossroads = new Crossroads(context, 'no-address');
  crossroads.neighbour(1, { deviceGroup: bridgeGroup });
  using route = RouteSocket.open(crossroads.host);
  const index = route.links.get('br1')?.index ?? 0;
  for (const { address, prefixLength } of route.addresses.list({ index }))
    route.addresses.delete({ index, address, prefixLength });
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.enterSwarm(vxlanPort);
  assert.deepEqual(await crossroads.reachesOnBridge(1), all, show(crossroads.host.path, 'nft', 'list', 'ruleset'));
});

test('with --ip-forward-no-drop, the host routes between all its networks', async (context) => {
  const crossroads = new Crossroads(context, 'no-drop');
  for (const number of [1, 2]) crossroads.neighbour(number);
  using hostFirewall = crossroads.hostFirewall(false);
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  hostFirewall.refresh();
  assert.deepEqual(await crossroads.passes(1, 2), all);
});

test('containers cannot reach 127.0.0.1 of their host, even while ports are published there', async (context) => {
  const crossroads = new Crossroads(context, 'loopback');
  const container = crossroads.neighbour(1, { deviceGroup: bridgeGroup });
  const { host } = crossroads;
  writeSysctl(host, 'net.ipv4.conf.br1.route_localnet', 1);
  using route = RouteSocket.open(container);
  for (const destination of ['127.0.0.0/8', '127.0.0.1/32']) route.routes.delete({ destination, table: localTable });
  route.routes.add({ destination: '127.0.0.1/32', gateway: '10.9.1.1' });
  const inside = crossroads.path(1);
  assert.ok(await reaches(inside, host.path, '127.0.0.1'), 'without a firewall');
  using hostFirewall = crossroads.hostFirewall();
  writeSysctl(host, 'net.ipv4.ip_forward', 1);
  hostFirewall.forward('ipv4');
  assert.equal(await reaches(inside, host.path, '127.0.0.1', 300), false, show(host.path, 'nft', 'list', 'ruleset'));
  assert.ok(await reaches(inside, host.path, '10.9.1.1'), 'its other addresses are open');
});

test('packets of containers pass a FORWARD chain of iptables that drops all others', async (context) => {
  const crossroads = new Crossroads(context, 'iptables');
  const { host } = crossroads;
  for (const number of [1, 2]) crossroads.neighbour(number);
  crossroads.neighbour(3, { deviceGroup: bridgeGroup });
  crossroads.neighbour(4, { deviceGroup: 0 });
  using route = RouteSocket.open(host);
  route.links.set(route.links.get('br4')?.index ?? 0, { name: 'docker0' });
  for (const setting of ['net.ipv4.ip_forward', 'net.ipv6.conf.all.forwarding']) writeSysctl(host, setting, 1);
  const both = (rule: string): void => {
    for (const command of ['iptables', 'ip6tables']) show(host.path, command, ...rule.split(' '));
  };
  both('-P FORWARD DROP');
  both('-N DOCKER-USER');
  both('-A FORWARD -j DOCKER-USER');
  using hostFirewall = crossroads.hostFirewall();
  assert.deepEqual(await crossroads.passes(3, 1), none, 'without the rules');
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  const rules = (): string => show(host.path, 'iptables', '-S');
  assert.deepEqual([await crossroads.passes(3, 1), await crossroads.passes(1, 3)], [all, all], rules());
  assert.deepEqual([await crossroads.passes(1, 2), await crossroads.passes(3, 4)], [none, none], rules());
  both('-A DOCKER-USER -i br3 -j DROP');
  assert.deepEqual(await crossroads.passes(3, 1), none, `users' own rules come first:\n${rules()}`);

  both('-F');
  await eventually(rules, async () => (await crossroads.passes(3, 1)).ipv4 && (await crossroads.passes(3, 1)).ipv6);
  assert.deepEqual(await crossroads.passes(3, 4), none, rules());
  const before = rules();
  both('-F SKEIN-FORWARD');
  await eventually(rules, () => rules() === before);

  route.links.delete(route.links.get('br3')?.index ?? 0);
  hostFirewall.release();
  assert.doesNotMatch(rules(), /SKEIN/);
});

test('DOCKER-USER exists without dockerd, and is called first whatever happens to FORWARD', async (context) => {
  const crossroads = new Crossroads(context, 'user-chain');
  const { host } = crossroads;
  crossroads.neighbour(1);
  crossroads.neighbour(2, { deviceGroup: bridgeGroup });
  using hostFirewall = crossroads.hostFirewall();
  hostFirewall.keepUserChain();
  hostFirewall.forward('ipv4');
  hostFirewall.forward('ipv6');
  const both = (rule: string): string[] =>
    ['iptables', 'ip6tables'].map((command) => show(host.path, command, ...rule.split(' ')).trim());
  const untilForward = (...lines: string[]) =>
    eventually(
      () => both('-S').join('\n'),
      () => both('-S FORWARD').every((rules) => rules === lines.join('\n')),
    );
  const [user, own] = ['-A FORWARD -j DOCKER-USER', '-A FORWARD -j SKEIN-FORWARD'];
  assert.deepEqual(await crossroads.passes(1, 2), all);
  both('-I DOCKER-USER -o br2 -j DROP');
  assert.deepEqual(await crossroads.passes(1, 2), none);

  both('-F FORWARD');
  await untilForward('-P FORWARD ACCEPT', user);
  both('-P FORWARD DROP');
  await untilForward('-P FORWARD DROP', user, own);
  both('-R FORWARD 1 -i br9 -j DOCKER-USER');
  await untilForward('-P FORWARD DROP', user, '-A FORWARD -i br9 -j DOCKER-USER', own);
  assert.deepEqual(await crossroads.passes(1, 2), none);
  both('-F DOCKER-USER');
  assert.deepEqual(await crossroads.passes(1, 2), all);
});
