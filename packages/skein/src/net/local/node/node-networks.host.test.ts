import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type NetworkNamespace,
  Nftables,
  RouteSocket,
  RulesetGeneration,
  readSysctl,
  udpClientIn,
  udpSocketIn,
  writeSysctl,
} from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { EventBus, silentLogger } from '../../../base/index.ts';
import { reaches, show } from '../../links/testing.ts';
import { BridgeFirewall } from '../bridge/bridge-firewall.ts';
import { HostFirewall } from '../firewall/host-firewall.ts';
import { bridgeGroup } from '../firewall/rules.ts';
import { allocateAddress } from './addresses.ts';
import { addressesOf, NodeNetworks } from './node-networks.ts';

const defaultId = 'd'.repeat(64);
const any = { aliases: [], ipv4Address: '', mac: '' };
const plain = { internal: false, attachable: false, labels: {}, options: {} };

function openFirewall(host: NetworkNamespace, directory: string): HostFirewall {
  return new HostFirewall({ host, stateDirectory: join(directory, 'firewall'), logger: silentLogger() });
}

function openNetworks(host: NetworkNamespace, hostFirewall: HostFirewall, stateDirectory: string): NodeNetworks {
  return new NodeNetworks({
    host,
    hostFirewall,
    stateDirectory,
    defaultId,
    events: new EventBus(),
    logger: silentLogger(),
  });
}

test('bridges have subnets, addresses, links and rules, which a later daemon finds', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('bridges');
  const [host] = namespaces.pair('left', 'right');
  using hostFirewall = openFirewall(host, directory);
  const open = (): NodeNetworks => openNetworks(host, hostFirewall, directory);
  using bridges = open();
  const first = bridges.find('bridge');
  assert.ok(first);
  assert.equal(first.id, defaultId, 'the ID that the API showed before');
  assert.equal(bridges.find(defaultId), first);
  assert.deepEqual([first.subnet, first.gateway, first.link], ['172.17.0.0/16', '172.17.0.1', 'skein0']);
  const second = bridges.create({ ...plain, name: 'second' });
  assert.equal(second.subnet, '172.18.0.0/16');
  assert.throws(() => bridges.create({ ...plain, name: 'third', subnet: '172.18.4.0/24' }), /Pool overlaps/);
  for (const [wanted, message] of [
    [{ ipRange: '10.6.0.0/25' }, /invalid ip-range 10.6.0.0\/25: parent subnet 10.5.0.0\/24 doesn't contain/],
    [{ reserved: { printer: '10.6.0.9' } }, /no matching subnet for aux-address 10.6.0.9/],
  ] as const) {
    assert.throws(() => bridges.create({ ...plain, name: 'third', subnet: '10.5.0.0/24', ...wanted }), message);
  }

  const endpoint = bridges.allocate(first, any, new Set());
  assert.deepEqual([endpoint.address, endpoint.mac], ['172.17.0.2/16', '02:42:ac:11:00:02']);
  const used = addressesOf([endpoint]);
  assert.equal(bridges.allocate(first, any, used).address, '172.17.0.3/16');
  const wanted = (ipv4Address: string) => () => bridges.allocate(first, { ...any, ipv4Address }, used);
  assert.throws(wanted('172.17.0.2'), /Address already in use/);
  assert.throws(wanted('10.0.0.1'), /does not belong to any of this network's subnets/);

  using nft = Nftables.open(host);
  const table = { family: 'ip', name: 'skein-local' } as const;
  assert.ok(JSON.stringify(nft.list(table)).includes('"oifname"}},"right":"skein0"'));

  using later = open();
  later.ensureAll();
  assert.deepEqual(
    later
      .list()
      .map(({ name }) => name)
      .sort(),
    ['bridge', 'second'],
  );
  for (const network of later.list()) later.remove(network);
  assert.deepEqual(nft.list(table), []);
  using route = RouteSocket.open(host);
  assert.deepEqual(
    route.links.list().filter(({ kind }) => kind === 'bridge'),
    [],
  );
});

test('a bridge with IPv6 and its containers have addresses of both families', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('bridges6');
  const [host] = namespaces.pair('left', 'right');
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const given = bridges.create({ ...plain, name: 'given', ipv6: { subnet: 'fd00:7::/64', ipRange: 'fd00:7::80/121' } });
  assert.deepEqual(given.ipv6, { subnet: 'fd00:7::/64', gateway: 'fd00:7::1', ipRange: 'fd00:7::80/121' });
  const found = bridges.create({ ...plain, name: 'found', ipv6: {} });
  assert.match(found.ipv6?.subnet ?? '', /^fd[0-9a-f]{2}:.*::\/64$/);
  assert.throws(() => bridges.create({ ...plain, name: 'same', ipv6: { subnet: 'fd00:7::/48' } }), /Pool overlaps/);
  const outside = { subnet: 'fd00:8::/64', gateway: 'fd00:9::1' };
  assert.throws(() => bridges.create({ ...plain, name: 'outside', ipv6: outside }), /no matching subnet for gateway/);

  const endpoint = bridges.allocate(given, any, new Set());
  assert.equal(endpoint.ipv6Address, 'fd00:7::80/64');
  const used = addressesOf([endpoint]);
  assert.equal(bridges.allocate(given, any, used).ipv6Address, 'fd00:7::81/64');
  const wanted = (ipv6Address: string) => () => bridges.allocate(given, { ...any, ipv6Address }, used);
  assert.equal(wanted('fd00:7:0::9')().ipv6Address, 'fd00:7::9/64');
  assert.throws(wanted('fd00:7::80'), /Address already in use/);
  assert.throws(wanted('fd00:8::1'), /does not belong to any of this network's subnets/);

  using container = namespaces.create('container');
  const isWayOut = { ipv4: true, ipv6: true };
  bridges.attach(container, given, endpoint, { interfaceName: 'eth0', isWayOut, owner: 'c' });
  using inside = RouteSocket.open(container);
  const way = inside.routes.list({ family: 'ipv6' }).find(({ destination }) => destination === '::/0');
  assert.equal(way?.gateway, 'fd00:7::1');
  assert.equal(readSysctl(host, 'net.ipv6.conf.all.forwarding'), '1');
  for (const network of bridges.list()) assert.equal(readSysctl(host, `net/ipv6/conf/${network.link}/accept_ra`), '0');
  bridges.detach(container, given.id, endpoint, 'c');
});

test('rules are written as the kernel lists them, so that they are not replaced in vain', () => {
  using namespaces = new TestNamespaces('written');
  const [host] = namespaces.pair('left', 'right');
  const network = { isolated: false, masquerades: true };
  const ipv6 = { subnet: 'fd00:17::/64', gateway: 'fd00:17::1' };
  const networks = [
    { ...network, subnet: '172.17.0.0/16', ipv6, bridge: 'docker0', internal: false },
    { ...network, subnet: '192.168.16.0/20', ipv6, bridge: 'br-0', internal: true },
    { subnet: '172.19.0.0/16', ipv6, bridge: 'br-1', internal: false, isolated: true, masquerades: false },
  ];
  using first = BridgeFirewall.open(host);
  first.apply(networks);
  using generation = RulesetGeneration.open(host);
  const before = generation.read();
  using later = BridgeFirewall.open(host);
  later.apply(networks);
  assert.equal(generation.read(), before);
  using nft = Nftables.open(host);
  for (const family of ['ip', 'ip6'] as const) {
    nft.deleteTable({ family, name: 'skein-local' });
    assert.ok(later.repair());
  }
  assert.ok(!later.repair());
  assert.ok(!first.repair());
});

test("neighbours that route to containers' addresses reach them only by published ports", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('routed');
  const [host, neighbour] = namespaces.pair('left', 'right');
  const container = namespaces.create('container');
  writeSysctl(host, 'net.ipv6.conf.default.accept_dad', 0);
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const network = bridges.create({ ...plain, name: 'web', subnet: '172.28.0.0/16', ipv6: { subnet: 'fd00:28::/64' } });
  const endpoint = bridges.allocate(network, any, new Set());
  const isWayOut = { ipv4: true, ipv6: true };
  bridges.attach(container, network, endpoint, { interfaceName: 'eth0', isWayOut, owner: 'c' });
  publishPort80(host, { ip: '172.28.0.2', ip6: 'fd00:28::2' });
  using route = RouteSocket.open(neighbour);
  route.routes.add({ destination: '172.28.0.0/16', gateway: '10.99.0.1' });
  route.routes.add({ destination: 'fd00:28::/64', gateway: 'fd99::1' });
  const [inside, outside] = [namespaces.path('container'), namespaces.path('right')];
  const rules = show(host.path, 'nft', 'list', 'ruleset');
  for (const [address, hostAddress, any, back] of [
    ['172.28.0.2', '10.99.0.1', '0.0.0.0', '10.99.0.2'],
    ['fd00:28::2', 'fd99::1', '::', 'fd99::2'],
  ] as const) {
    assert.ok(await reaches(inside, outside, back), `the container reaches ${back}\n${rules}`);
    assert.equal(await reaches(outside, inside, address, 300), false, `any port of ${address}\n${rules}`);
    const server = await udpSocketIn(container, { address: any, port: 80 });
    const received: string[] = [];
    server.on('message', (data) => received.push(data.toString()));
    for (const [destination, port] of [[address, 80] as const, [hostAddress, 8080] as const]) {
      const client = await udpClientIn(neighbour, { address: destination, port });
      client.send(`${destination} ${port}`);
      await sleep(100);
      client.close();
    }
    server.close();
    assert.deepEqual(received, [`${hostAddress} 8080`], rules);
  }
});

test("containers on an internal network cannot send to other networks' published ports", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('internal');
  const [host] = namespaces.pair('left', 'right');
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const received: string[] = [];
  const containers = ['open', 'inner', 'other'].map((name, place) => {
    const network = bridges.create({ ...plain, name, subnet: `172.2${place}.0.0/16`, internal: name === 'inner' });
    const container = namespaces.create(name);
    const isWayOut = { ipv4: true, ipv6: false };
    const endpoint = bridges.allocate(network, any, new Set());
    bridges.attach(container, network, endpoint, { interfaceName: 'eth0', isWayOut, owner: name });
    return { name, container, address: network.gateway };
  });
  publishPort80(host, { ip: '172.20.0.2', ip6: 'fd00::2' });
  const server = await udpSocketIn(containers[0]?.container ?? host, { address: '0.0.0.0', port: 80 });
  server.on('message', (data) => received.push(data.toString()));
  for (const { name, container, address } of containers.slice(1)) {
    const client = await udpClientIn(container, { address, port: 8080 });
    client.send(name);
    await sleep(100);
    client.close();
  }
  server.close();
  assert.deepEqual(received, ['other'], show(host.path, 'nft', 'list', 'ruleset'));
});

/** Translates UDP port 8080 of the host to port 80 of these addresses. */
function publishPort80(host: NetworkNamespace, addresses: { ip: string; ip6: string }): void {
  using nft = Nftables.open(host);
  for (const family of ['ip', 'ip6'] as const) {
    const named = { family, table: 'published' } as const;
    const hook = { name: 'pre', type: 'nat', hook: 'prerouting', prio: -100, policy: 'accept' } as const;
    const port = { match: { op: '==', left: { payload: { protocol: 'udp', field: 'dport' } }, right: 8080 } };
    nft.run([
      { add: { table: { family, name: 'published' } } },
      { add: { chain: { ...named, ...hook } } },
      { add: { rule: { ...named, chain: 'pre', expr: [port, { dnat: { addr: addresses[family], port: 80 } }] } } },
    ]);
  }
}

test('the default network leaves docker0 and its subnet to dockerd', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('foreign');
  const [host] = namespaces.pair('left', 'right');
  using route = RouteSocket.open(host);
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const subnet = (): string | undefined => bridges.find('bridge')?.subnet;
  assert.equal(subnet(), '172.17.0.0/16');
  const { index } = route.links.create({ kind: 'bridge', name: 'docker0', up: true });
  bridges.renewDefault(false);
  assert.equal(bridges.list().length, 1);
  // After a reboot, dockerd starts first, and takes the first pool.
  route.addresses.add({ index, address: '172.17.0.1', prefixLength: 16 });
  bridges.renewDefault(true);
  assert.equal(subnet(), '172.17.0.0/16', 'containers keep their addresses');
  bridges.renewDefault(false);
  assert.equal(subnet(), '172.18.0.0/16');
  const options = { 'com.docker.network.bridge.name': 'docker0' };
  const hint = /link docker0 exists .*: choose another name with --opt com\.docker\.network\.bridge\.name$/;
  assert.throws(() => bridges.create({ ...plain, name: 'mine', options }), hint);
  assert.equal(route.links.get('docker0')?.index, index);
});

test('both addresses of a /31 without a gateway go to containers', () => {
  const pair = { subnet: '192.168.135.0/31', gateway: '' };
  assert.equal(allocateAddress('pair', pair, '', new Set()), '192.168.135.0/31');
  assert.equal(allocateAddress('pair', pair, '', new Set(['192.168.135.0'])), '192.168.135.1/31');
});

test('a network that cannot be created leaves no link', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('failing');
  const [host] = namespaces.pair('left', 'right');
  const hostFirewall = {
    forward: () => {
      throw new Error('cannot forward');
    },
    release: () => undefined,
  };
  const options = { host, hostFirewall, stateDirectory: directory, defaultId, events: new EventBus() };
  using bridges = new NodeNetworks({ ...options, logger: silentLogger() });
  assert.throws(() => bridges.find('bridge'), /cannot forward/);
  assert.deepEqual(bridges.list(), []);
  assert.doesNotMatch(show(namespaces.path('left'), 'ip', 'link'), /skein0/);
});

test('a bridge that a killed daemon created and did not mark yet is taken over', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('half-made');
  const [host] = namespaces.pair('left', 'right');
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const network = bridges.create({ ...plain, name: 'web' });
  using route = RouteSocket.open(host);
  route.links.delete(route.links.get(network.link)?.index ?? 0);
  const { index } = route.links.create({ kind: 'bridge', name: network.link, deviceGroup: bridgeGroup });
  bridges.ensure(network);
  assert.match(route.links.get(index)?.alias ?? '', /^skein:/);
});

test('the driver options separate containers and keep their addresses, and unsupported ones are refused', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bridges-'));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  using namespaces = new TestNamespaces('options');
  const [host, outside] = namespaces.pair('left', 'right');
  using hostFirewall = openFirewall(host, directory);
  using bridges = openNetworks(host, hostFirewall, directory);
  const option = (name: string, value: string) => ({ [`com.docker.network.${name}`]: value });
  const create = (options: Record<string, string>) => () => bridges.create({ ...plain, name: 'refused', options });
  for (const [name, value] of [
    ['bridge.enable_icc', 'no'],
    ['driver.mtu', 'large'],
    ['bridge.gateway_mode_ipv4', 'open'],
    ['bridge.host_binding_ipv4', 'localhost'],
    ['bridge.default_bridge', 'true'],
  ] as const) {
    assert.throws(create(option(name, value)), { code: 'InvalidArgument', message: new RegExp(name) });
  }
  assert.throws(create(option('bridge.gateway_mode_ipv4', 'isolated')), /can only be used for an internal network/);
  const options = {
    ...option('bridge.enable_icc', 'false'),
    ...option('bridge.enable_ip_masquerade', 'false'),
    ...option('driver.mtu', '1400'),
  };
  const network = bridges.create({ ...plain, name: 'apart', subnet: '172.29.0.0/16', options });
  const isWayOut = { ipv4: true, ipv6: false };
  const [first, second] = ['one', 'two'].map((owner, position) => {
    const endpoint = bridges.allocate(network, { ...any, ipv4Address: `172.29.0.${position + 2}` }, new Set());
    bridges.attach(namespaces.create(owner), network, endpoint, { interfaceName: 'eth0', isWayOut, owner });
    return namespaces.path(owner);
  });
  assert.ok(first && second);
  const rules = show(host.path, 'nft', 'list', 'ruleset');
  using route = RouteSocket.open(outside);
  assert.equal(
    await reaches(first, namespaces.path('right'), '10.99.0.2', 500),
    false,
    'no route back without masquerade',
  );
  route.routes.add({ destination: '172.29.0.0/16', gateway: '10.99.0.1' });
  assert.ok(await reaches(first, namespaces.path('right'), '10.99.0.2'), rules);
  assert.equal(await reaches(first, second, '172.29.0.3', 500), false, `from container to container\n${rules}`);
  assert.match(show(first, 'ip', 'link', 'show', 'eth0'), /mtu 1400/);
});
