import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RouteSocket } from '@skein/netlink';
import { reaches, show } from '../../links/testing.ts';
import { TestNode } from '../node/testing.ts';
import { parentGroup } from './parent-link.ts';

const parent = { parent: 'eth0' };
const mtuOption = 'com.docker.network.driver.mtu';
const lan = { subnet: '10.99.0.0/24', ipRange: '10.99.0.64/26', gateway: '10.99.0.2' };
/** The test's kernel may lack some kinds of links. Debian's has them all. */
function hasKind(node: TestNode, kind: 'vlan' | 'dummy' | 'ipvlan'): boolean {
  const command = {
    vlan: ['link', 'eth0', 'type', 'vlan', 'id', '9'],
    dummy: ['type', 'dummy'],
    ipvlan: ['link', 'eth0', 'type', 'ipvlan'],
  };
  show(node.host.path, 'ip', 'link', 'add', 'name', 'tried', ...command[kind]);
  using route = RouteSocket.open(node.host);
  const link = route.links.get('tried');
  if (link !== undefined) route.links.delete(link.index);
  return link !== undefined;
}

test('containers on a macvlan network are hosts of their own on the parent link', async (context) => {
  using node = new TestNode(context, 'macvlan');
  const network = node.create({ driver: 'macvlan', options: parent, ...lan, ipv6: { subnet: 'fd99::/64' } });
  const first = node.connect('first', network);
  const second = node.connect('second', network, { ipv4Address: '10.99.0.99', mac: '02:42:00:00:00:99' });
  assert.deepEqual(first.addresses, ['10.99.0.64', 'fd99::2']);
  const neighbour = node.namespaces.path('neighbour');
  assert.ok(await reaches(neighbour, first.path, '10.99.0.64'), 'from a host on the Ethernet');
  assert.ok(await reaches(first.path, second.path, '10.99.0.99'), 'from container to container');
  assert.match(show(neighbour, 'ip', 'neigh'), /10\.99\.0\.64 .* 02:42:0a:63:00:40/);
  assert.match(show(second.path, 'ip', 'link'), /02:42:00:00:00:99/);
  assert.match(show(first.path, 'ip', 'route'), /default via 10\.99\.0\.2 dev eth0/);
  node.restart();
  node.networks.attach(first.container, network, first.endpoint, {
    interfaceName: 'eth0',
    isWayOut: { ipv4: true, ipv6: true },
    owner: 'first',
  });
  assert.ok(await reaches(neighbour, first.path, '10.99.0.64'), 'after a restart of the daemon');
  node.networks.detach(first.container, network.id, first.endpoint, 'first');
  assert.doesNotMatch(show(first.path, 'ip', 'link'), /eth0/);
  node.networks.remove(network);
  assert.match(show(node.host.path, 'ip', 'link'), /eth0/, "the user's link stays");
});

test('containers can start as soon as a missing parent link is there', async (context) => {
  using node = new TestNode(context, 'macvlan-late');
  using host = RouteSocket.open(node.host);
  using neighbour = RouteSocket.open(node.neighbour);
  const plug = (): void => {
    const peer = { name: 'late0', namespace: node.neighbour, up: true };
    host.links.create({ kind: 'veth', name: 'late0', up: true, peer });
    const index = neighbour.links.get('late0')?.index ?? 0;
    neighbour.addresses.add({ index, address: '10.98.0.1', prefixLength: 24 });
  };
  plug();
  const network = node.create({ driver: 'macvlan', options: { parent: 'late0' }, subnet: '10.98.0.0/24' });
  host.links.delete(host.links.get('late0')?.index ?? 0);
  node.restart();
  assert.throws(() => node.connect('early', network), /-o parent interface was not found on the host: late0/);
  plug();
  const { path, addresses } = node.connect('late', network);
  assert.ok(await reaches(node.namespaces.path('neighbour'), path, addresses[0] ?? ''));
});

test('macvlan modes keep containers apart, or give one of them the parent link', async (context) => {
  using node = new TestNode(context, 'macvlan-modes');
  const create = (mode: string, subnet = '10.98.0.0/24') =>
    node.create({ driver: 'macvlan', subnet, options: { ...parent, macvlan_mode: mode } });
  const apart = create('private');
  const [first, second] = [node.connect('first', apart), node.connect('second', apart)];
  assert.equal(await reaches(first.path, second.path, second.addresses[0] ?? '', 300), false);
  assert.throws(
    () => create('passthru', '10.97.0.0/24'),
    /cannot use mode passthru, macvlan network .* is already using/,
  );
  for (const { container, endpoint } of [first, second]) {
    node.networks.detach(container, apart.id, endpoint, container === first.container ? 'first' : 'second');
  }
  node.networks.remove(apart);
  const whole = create('passthru', '10.99.0.0/24');
  assert.throws(() => create('bridge'), /already using parent interface eth0 in mode passthru/);
  const { path, endpoint } = node.connect('whole', whole, { ipv4Address: '10.99.0.9' });
  using route = RouteSocket.open(node.host);
  assert.equal(endpoint.mac, route.links.get('eth0')?.mac);
  assert.ok(await reaches(node.namespaces.path('neighbour'), path, '10.99.0.9'));
});

test('an interface that a killed daemon did not finish does not keep the parent link', async (context) => {
  using node = new TestNode(context, 'macvlan-half-made');
  const network = node.create({
    driver: 'macvlan',
    subnet: '10.99.0.0/24',
    options: { ...parent, macvlan_mode: 'passthru' },
  });
  const { container, path, endpoint } = node.connect('c', network, { ipv4Address: '10.99.0.9' });
  node.networks.detach(container, network.id, endpoint, 'c');
  using route = RouteSocket.open(node.host);
  const index = route.links.get('eth0')?.index ?? 0;
  route.links.create({ kind: 'macvlan', name: 'new7', parent: index, mode: 'passthru', namespace: container });
  node.restart();
  const isWayOut = { ipv4: true, ipv6: true };
  node.networks.attach(container, network, endpoint, { interfaceName: 'eth0', isWayOut, owner: 'c' });
  assert.ok(await reaches(node.namespaces.path('neighbour'), path, '10.99.0.9'));
});

test('a parent link that a killed daemon did not finish is taken over, and removed with its network', (context) => {
  using node = new TestNode(context, 'parent-half-made');
  using route = RouteSocket.open(node.host);
  // A bridge stands for the VLAN link, which the test's kernel may not have.
  const create = () => route.links.create({ kind: 'bridge', name: 'eth0.50', deviceGroup: parentGroup });
  create();
  const network = node.create({ driver: 'macvlan', options: { parent: 'eth0.50' } });
  const { up, alias } = route.links.get('eth0.50') ?? {};
  assert.deepEqual([up, alias], [true, 'skein:parent:eth0.50']);
  route.links.delete(route.links.get('eth0.50')?.index ?? 0);
  create();
  node.networks.remove(network);
  assert.equal(route.links.get('eth0.50'), undefined);
});

test('what cannot work is refused in the words of Docker', (context) => {
  using node = new TestNode(context, 'macvlan-refusals');
  const create = (driver: 'macvlan' | 'ipvlan', options: Record<string, string>) => () =>
    node.create({ driver, options });
  for (const [driver, options, message] of [
    ['macvlan', { parent: 'lo' }, /loopback interface is not a valid macvlan parent link/],
    ['macvlan', { parent: 'eth7' }, /-o parent interface was not found on the host: eth7/],
    ['macvlan', { parent: 'eth7.5' }, /-o parent interface was not found on the host: eth7/],
    ['macvlan', { parent: 'eth0.x' }, /unable to parse a valid vlan id from: x/],
    ['macvlan', { parent: 'eth0.4095' }, /vlan id must be between 1-4094, received: 4095/],
    ['macvlan', { ...parent, macvlan_mode: 'open' }, /requested macvlan mode 'open' is not valid, 'bridge' mode/],
    ['macvlan', { ...parent, [mtuOption]: 'abc' }, /failed to parse .*driver\.mtu value: abc \(invalid MTU\)/],
    ['ipvlan', { ...parent, [mtuOption]: '90000' }, /failed to parse .*driver\.mtu value: 90000 \(invalid MTU\)/],
    ['macvlan', { ...parent, 'com.docker.network.container_iface_prefix': 'a/b' }, /invalid interface name: a\/b0/],
    ['ipvlan', { ...parent, ipvlan_mode: 'l4' }, /requested ipvlan mode 'l4' is not valid, 'l2' mode/],
    ['ipvlan', { ...parent, ipvlan_flag: 'x' }, /requested ipvlan flag 'x' is not valid, 'bridge' is/],
  ] as const) {
    assert.throws(create(driver, options), message);
  }
  assert.deepEqual(node.networks.list(), []);
  const network = node.create({ driver: 'ipvlan', options: parent, subnet: '10.99.0.0/24' });
  assert.throws(create('ipvlan', parent), /is already using parent interface eth0/);
  assert.throws(create('macvlan', parent), /macvlan and ipvlan cannot share a parent interface/);
  assert.throws(() => node.connect('c', network, { mac: '02:42:00:00:00:99' }), /leave out --mac-address/);
});

test("without a subnet of its own, a macvlan network does not take the addresses of the parent link's Ethernet", (context) => {
  using node = new TestNode(context, 'macvlan-pools');
  using route = RouteSocket.open(node.host);
  const index = route.links.get('eth0')?.index ?? 0;
  route.addresses.add({ index, address: '172.18.0.9', prefixLength: 24 });
  assert.equal(node.create({ driver: 'macvlan', options: parent }).subnet, '172.19.0.0/16');
});

test('an MTU above that of the parent link is refused', (context) => {
  using node = new TestNode(context, 'macvlan-mtu');
  const network = node.create({ driver: 'macvlan', options: { ...parent, [mtuOption]: '9000' } });
  assert.throws(() => node.connect('c', network), /network0: its MTU is 9000, and that of eth0 is 1500$/);
});

test('a VLAN link is created for its first network and removed with the last one', (context) => {
  using node = new TestNode(context, 'vlan');
  if (!hasKind(node, 'vlan')) return context.skip('this kernel has no VLAN links');
  const options = { parent: 'eth0.50' };
  const first = node.create({ driver: 'macvlan', options });
  const second = node.create({ driver: 'macvlan', options });
  node.connect('c', first);
  const seen = (): string => show(node.host.path, 'ip', '-d', 'link', 'show', 'eth0.50');
  assert.match(seen(), /vlan protocol 802.1Q id 50 /);
  node.networks.remove(first);
  assert.match(seen(), /vlan protocol 802.1Q id 50 /);
  node.networks.remove(second);
  assert.equal(seen(), '');
});

test('without a parent, containers only reach each other', async (context) => {
  using node = new TestNode(context, 'parentless');
  if (!hasKind(node, 'dummy')) return context.skip('this kernel has no dummy links');
  const network = node.create({ driver: 'macvlan' });
  const [first, second] = [node.connect('first', network), node.connect('second', network)];
  assert.ok(await reaches(first.path, second.path, second.addresses[0] ?? ''));
  assert.doesNotMatch(show(first.path, 'ip', 'route'), /default/);
  node.networks.remove(network);
  assert.doesNotMatch(show(node.host.path, 'ip', 'link'), /dm-/);
});

test('containers on an ipvlan network share the MAC address of the parent link', async (context) => {
  using node = new TestNode(context, 'ipvlan');
  if (!hasKind(node, 'ipvlan')) return context.skip('this kernel has no ipvlan links');
  const neighbour = node.namespaces.path('neighbour');
  const network = node.create({ driver: 'ipvlan', options: parent, ...lan });
  const { path, container, endpoint } = node.connect('flat', network);
  assert.ok(await reaches(neighbour, path, '10.99.0.64'));
  node.networks.detach(container, network.id, endpoint, 'flat');
  node.networks.remove(network);
  const routed = node.create({ driver: 'ipvlan', options: { ...parent, ipvlan_mode: 'l3' }, subnet: '10.98.0.0/24' });
  const router = node.connect('routed', routed);
  assert.match(show(router.path, 'ip', 'route'), /default dev eth0/);
  using route = RouteSocket.open(node.neighbour);
  route.routes.add({ destination: '10.98.0.0/24', gateway: '10.99.0.1' });
  assert.ok(await reaches(neighbour, router.path, router.addresses[0] ?? ''));
});
