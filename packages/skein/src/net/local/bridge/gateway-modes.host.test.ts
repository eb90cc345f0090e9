/** The options of bridge networks that say who reaches containers from outside, observed with real packets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Conntrack, RouteSocket } from '@skein/netlink';
import { reaches, show } from '../../links/testing.ts';
import { TestNode } from '../node/testing.ts';
import { bridgeSettings } from './options.ts';

const option = (name: string, value: string) => ({ [`com.docker.network.bridge.${name}`]: value });
const modes = (mode: string) => ({ ...option('gateway_mode_ipv4', mode), ...option('gateway_mode_ipv6', mode) });

/** [options, a neighbour reaches the published port at the container's address, and any other port] */
const cases = {
  nat: [{}, false, false],
  'nat-unprotected': [modes('nat-unprotected'), true, true],
  routed: [modes('routed'), true, false],
  'a trusted link': [option('trusted_host_interfaces', 'eth0:eth9'), true, false],
  'another trusted link': [option('trusted_host_interfaces', 'eth9'), false, false],
  'a trusted link with an asterisk': [option('trusted_host_interfaces', 'eth*'), false, false],
  'a bridge with an asterisk': [option('name', 'e*'), false, false],
} as const;

test('gateway modes and trusted links open containers to direct connections, and nothing else does', async (context) => {
  using node = new TestNode(context, 'modes');
  using route = RouteSocket.open(node.neighbour);
  const neighbour = node.namespaces.path('neighbour');
  const containers = Object.entries(cases).map(([name, [options, published, other]], place) => {
    const subnets = { ipv4: `172.${20 + place}.0.0/16`, ipv6: `fd00:${20 + place}::/64` };
    route.routes.add({ destination: subnets.ipv4, gateway: '10.99.0.1' });
    route.routes.add({ destination: subnets.ipv6, gateway: 'fd99::1' });
    const network = node.create({ subnet: subnets.ipv4, ipv6: { subnet: subnets.ipv6 }, options });
    return { name, link: network.link, published, other, ...node.connect(`c${place}`, network) };
  });
  const open = containers.flatMap(({ link, addresses }) =>
    addresses.map((address) => ({ link, protocol: 'udp', address, port: 80 }) as const),
  );
  node.networks.openPorts(open);
  const rules = show(node.host.path, 'nft', 'list', 'ruleset');
  await Promise.all(
    containers.flatMap(({ name, path, published, other, addresses }) =>
      addresses.map(async (address) => {
        const seen = [
          await reaches(neighbour, path, address, published ? 2000 : 300, 80),
          await reaches(neighbour, path, address, other ? 2000 : 300, 81),
        ];
        assert.deepEqual(seen, [published, other], `${name}: ${address}\n${rules}`);
        const peer = address.includes(':') ? 'fd99::2' : '10.99.0.2';
        assert.ok(await reaches(path, neighbour, peer), `${name}: the container reaches ${peer}\n${rules}`);
      }),
    ),
  );
  const ping = (name: string, flag: string): string => {
    const address = containers.find((container) => container.name === name)?.addresses[flag === '-6' ? 1 : 0] ?? '';
    return show(neighbour, 'busybox', 'ping', flag, '-c1', '-W1', address);
  };
  for (const flag of ['-4', '-6']) {
    assert.match(ping('routed', flag), / 0% packet loss/);
    assert.match(ping('nat', flag), / 100% packet loss/);
  }
});

test('the source address of packets to the outside can be chosen, and a routed network keeps that of the container', async (context) => {
  using node = new TestNode(context, 'sources');
  using host = RouteSocket.open(node.host);
  const index = host.links.get('eth0')?.index ?? 0;
  host.addresses.add({ index, address: '10.99.0.77', prefixLength: 24 });
  const chosen = node.create({ options: { 'com.docker.network.host_ipv4': '10.99.0.77' } });
  const routed = node.create({ subnet: '172.31.0.0/16', options: option('gateway_mode_ipv4', 'routed') });
  using route = RouteSocket.open(node.neighbour);
  route.routes.add({ destination: '172.31.0.0/16', gateway: '10.99.0.1' });
  using conntrack = Conntrack.open(node.host);
  for (const [name, network, source] of [
    ['chosen', chosen, '10.99.0.77'],
    ['routed', routed, '172.31.0.2'],
  ] as const) {
    const { path } = node.connect(name, network);
    assert.ok(await reaches(path, node.namespaces.path('neighbour'), '10.99.0.2'));
    const flows = conntrack.list().filter(({ reply }) => reply.source === '10.99.0.2');
    assert.ok(
      flows.some(({ reply }) => reply.destination === source),
      `${name}: ${JSON.stringify(flows)}`,
    );
  }
});

test('the host has no address on an isolated bridge, nor on one whose gateway is elsewhere', (context) => {
  using node = new TestNode(context, 'no-address');
  const isolated = node.create({ internal: true, ipv6: {}, options: modes('isolated') });
  const elsewhere = node.create({ options: option('inhibit_ipv4', 'true') });
  using route = RouteSocket.open(node.host);
  for (const network of [isolated, elsewhere]) {
    const { index = 0 } = route.links.get(network.link) ?? {};
    const global = route.addresses.list({ index }).filter(({ scope }) => scope === 'global');
    assert.deepEqual(global, []);
    node.connect(network.name, network);
  }
  const wayOut = show(node.namespaces.path(elsewhere.name), 'ip', 'route');
  assert.match(wayOut, new RegExp(`default via ${elsewhere.gateway} `));
});

test('with enable_icc=false, containers of an internal network do not reach each other', async (context) => {
  using node = new TestNode(context, 'internal-apart');
  for (const [name, value] of [
    ['together', 'true'],
    ['apart', 'false'],
  ] as const) {
    const network = node.create({ name, internal: true, ipv6: {}, options: option('enable_icc', value) });
    const [first, second] = [node.connect(`${name}1`, network), node.connect(`${name}2`, network)];
    for (const address of second.addresses) {
      const isReached = await reaches(first.path, second.path, address, name === 'apart' ? 300 : 2000);
      assert.equal(isReached, name === 'together', `${address}\n${show(node.host.path, 'nft', 'list', 'ruleset')}`);
    }
  }
});

test('names that the kernel or nft would take for something else are refused, and are not trusted if stored', (context) => {
  using node = new TestNode(context, 'names');
  const links = (): string[] | null => show(node.host.path, 'ip', '-o', 'link').match(/^\d+: \S+/gm);
  const before = links();
  for (const name of [
    '@set',
    'br%d',
    'a\0b',
    '../all',
    'all',
    'a b',
    'a\x1b',
    'e\\*',
    'fourteen-bytes*',
    'é'.repeat(8),
  ])
    for (const key of ['name', 'trusted_host_interfaces'])
      assert.throws(() => node.create({ options: option(key, name) }), /invalid interface name/, `${key}=${name}`);
  assert.throws(
    () => node.create({ options: { 'com.docker.network.container_iface_prefix': 'e%d' } }),
    /invalid interface name/,
  );
  assert.throws(() => node.create({ driver: 'macvlan', options: { parent: 'eth0\0x' } }), /invalid interface name/);
  assert.deepEqual(links(), before);
  assert.deepEqual(bridgeSettings(option('trusted_host_interfaces', '@set:eth1')).trustedLinks, ['eth1']);
});
