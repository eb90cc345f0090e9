import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, Nftables, RouteSocket, udpClientIn, udpSocketIn, writeSysctl } from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { Reservations } from '../balancer/index.ts';
import { PortScopes } from '../balancer/mesh/port-scopes.ts';
import { greeting, TestSegment } from '../balancer/testing.ts';
import { bridgeGroup } from '../local/index.ts';
import { UserRules } from '../user-rules/index.ts';
import { PublishedPorts } from './published-ports.ts';
import type { SandboxRecord } from './records.ts';
import type { OpenPort } from './types.ts';

const [targetPort, publishedPort] = [8000, 8888];
const addresses = {
  ipv4: {
    client: '192.0.2.9',
    host: '192.0.2.1',
    bridge: '172.28.0.1',
    container: '172.28.0.7',
    neighbour: '172.28.0.8',
  },
  ipv6: {
    client: 'fd00:6::9',
    host: 'fd00:6::1',
    bridge: 'fd00:28::1',
    container: 'fd00:28::7',
    neighbour: 'fd00:28::8',
  },
} as const;

/** A client outside, a host, and a container on its docker_gwbridge. */
function scene(name: string, protocol: 'tcp' | 'udp', HostIp = '') {
  const { ipv4, ipv6 } = addresses;
  const segment = new TestSegment(name);
  const host = segment.alone('host');
  for (const [link, address, ipv6Address] of [
    ['docker_gwbridge', ipv4.bridge, ipv6.bridge],
    ['lan', ipv4.host, ipv6.host],
  ] as const) {
    using route = RouteSocket.open(host);
    const { index } = route.links.create({ kind: 'bridge', name: link, up: true });
    route.addresses.add({ index, address, prefixLength: 24 });
    addIpv6(host, link, ipv6Address);
  }
  writeSysctl(host, 'net.ipv4.ip_forward', 1);
  writeSysctl(host, 'net.ipv6.conf.all.forwarding', 1);
  for (const [namespace, side, bridge, gateway] of [
    ['outside', 'client', 'lan', 'host'],
    ['container', 'container', 'docker_gwbridge', 'bridge'],
    ['neighbour', 'neighbour', 'docker_gwbridge', 'bridge'],
  ] as const) {
    const inside = segment.add(namespace, ipv4[side], 'host', 'eth0', bridge);
    addIpv6(inside, 'eth0', ipv6[side]);
    using route = RouteSocket.open(inside);
    route.routes.add({ destination: '0.0.0.0/0', gateway: ipv4[gateway] });
    route.routes.add({ destination: '::/0', gateway: ipv6[gateway] });
  }
  const settings = {
    PortBindings: { [`${targetPort}/${protocol}`]: [{ HostIp, HostPort: String(publishedPort) }] },
  };
  const names = { containerId: 'c', containerName: 'c', hostname: 'c' };
  const spec = { ...names, networks: [], settings, exposedPorts: [], filtersPackets: false };
  let record: SandboxRecord = { spec, positions: {}, bridgeEndpoints: {}, ports: [] };
  let direct: readonly OpenPort[] = [];
  const startDaemon = () => {
    const parts = new DisposableStack();
    const reservations = parts.use(new Reservations(host, { logger: silentLogger() }));
    const published = new PublishedPorts({
      host,
      reservations,
      scopes: new PortScopes(host),
      userRules: parts.use(new UserRules(host, silentLogger())),
      logger: silentLogger(),
      records: () => [record],
      openPorts: (ports) => {
        direct = ports;
      },
      portTarget: (_record, family) => ({
        address: addresses[family].container,
        bridge: 'docker_gwbridge',
        checkListenersIn: family === 'ipv6' ? segment.path('container') : undefined,
      }),
    });
    return { parts, published: parts.use(published) };
  };
  let { parts, published } = startDaemon();
  /** The next daemon finds the same ports and rules, with this address in the binding. */
  const restart = async (HostIp: string): Promise<void> => {
    parts.dispose();
    const PortBindings = { [`${targetPort}/${protocol}`]: [{ HostIp, HostPort: String(publishedPort) }] };
    record = { ...record, spec: { ...spec, settings: { PortBindings } } };
    ({ parts, published } = startDaemon());
    await published.resume(record);
    published.apply();
  };
  /** @returns the addresses of the host, and those of the container, at which the port is open. */
  const openAt = (): string[] => [
    ...record.ports.flatMap((port) => published.bindings(port)).map(({ hostAddress }) => hostAddress),
    ...direct.map(({ address }) => address),
  ];
  const open = async (): Promise<void> => {
    record = { ...record, ports: await published.open(record) };
    published.apply();
  };
  const close = (): void => {
    published.close(record.ports);
    record = { ...record, ports: [] };
    published.apply();
  };
  const dispose = async (): Promise<void> => {
    parts.dispose();
    await segment[Symbol.asyncDispose]();
  };
  return { segment, host, open, close, restart, openAt, [Symbol.asyncDispose]: dispose };
}

function addIpv6(namespace: NetworkNamespace, link: string, address: string): void {
  using route = RouteSocket.open(namespace);
  const index = route.links.get(link)?.index ?? 0;
  route.addresses.add({ index, address, prefixLength: 64, skipDuplicateDetection: true });
}

test('IPv6 clients reach a container on docker_gwbridge, with their own address once it listens on IPv6', async () => {
  await using all = scene('published6', 'tcp');
  const { segment, host } = all;
  const { ipv4, ipv6 } = addresses;
  const neighbour = segment.get('neighbour');
  await all.open();
  const hears = async (wanted: string): Promise<void> => {
    let heard = '';
    for (const deadline = Date.now() + 10_000; heard !== wanted && Date.now() < deadline; await sleep(20)) {
      heard = await greeting(segment.get('outside'), addresses.ipv6.host, publishedPort);
    }
    assert.equal(heard, wanted);
  };
  {
    await using _ipv4 = await segment.serveAt('container', '0.0.0.0', targetPort);
    await hears(`container ${ipv4.bridge}`);
    assert.match(await greeting(neighbour, ipv4.host, publishedPort), /^container /, 'from another container');
  }
  await using _ipv6 = await segment.serveAt('container', '::', targetPort);
  await hears(`container ${ipv6.client}`);
  assert.match(await greeting(neighbour, ipv6.host, publishedPort), /^container /, 'from another container');
  all.close();
  await hears('ECONNREFUSED');
  using nft = Nftables.open(host);
  assert.deepEqual(nft.tables(), [], 'no table remains');
});

test('an address opens the port in its own family only, on the host and at the container', async () => {
  const { ipv4, ipv6 } = addresses;
  for (const [address, family, other] of [
    ['0.0.0.0', ipv4, ipv6],
    ['::', ipv6, ipv4],
  ] as const) {
    await using all = scene('published-family', 'tcp', address);
    await using _server = await all.segment.serveAt('container', '0.0.0.0', targetPort);
    await all.open();
    assert.match(await greeting(all.segment.get('outside'), family.host, publishedPort), /^container /);
    assert.equal(await greeting(all.segment.get('outside'), other.host, publishedPort), 'ECONNREFUSED');
    assert.deepEqual(all.openAt(), [address, family.container]);
  }
});

test('a daemon that starts closes IPv6 for a binding of 0.0.0.0, and keeps it for one without an address', async () => {
  // Up to 0.3.0, both left the same stored port and the same rules.
  await using all = scene('published-former', 'tcp');
  const { ipv4, ipv6 } = addresses;
  const ask = (address: string) => greeting(all.segment.get('outside'), address, publishedPort);
  await using _ipv4 = await all.segment.serveAt('container', '0.0.0.0', targetPort);
  await using _ipv6 = await all.segment.serveAt('container', '::', targetPort);
  await all.open();
  await all.restart('');
  assert.deepEqual(all.openAt(), ['0.0.0.0', '::', ipv4.container, ipv6.container]);
  await eventually('a rule forwards IPv6', async () => (await ask(ipv6.host)) === `container ${ipv6.client}`);
  await all.restart('0.0.0.0');
  assert.equal(await ask(ipv6.host), 'ECONNREFUSED');
  assert.equal(await ask(ipv4.host), `container ${ipv4.client}`);
  assert.deepEqual(all.openAt(), ['0.0.0.0', ipv4.container]);
});

test('a UDP client that never pauses reaches the container as soon as the port is published', async () => {
  await using all = scene('published-udp', 'udp');
  const { segment } = all;
  const server = await udpSocketIn(segment.get('container'), { address: '0.0.0.0', port: targetPort });
  server.on('message', (message, sender) => server.send(message, sender.port, sender.address));
  const client = await udpSocketIn(segment.get('outside'), { address: addresses.ipv4.client, port: 5002 });
  let answers = 0;
  client.on('message', () => answers++);
  client.on('error', () => undefined);
  const sender = setInterval(() => client.send('who?', publishedPort, addresses.ipv4.host), 5);
  try {
    // Connection tracking remembers where the flow went before.
    const firewall = { family: 'ip', name: 'tracking' } as const;
    using nft = Nftables.open(all.host);
    const inTable = { family: 'ip', table: 'tracking' } as const;
    const isKnown = { match: { op: 'in', left: { ct: { key: 'state' } }, right: 'established' } };
    nft.replaceTable(firewall, [
      { chain: { ...inTable, name: 'input', type: 'filter', hook: 'input', prio: 0, policy: 'accept' } },
      { rule: { ...inTable, chain: 'input', expr: [isKnown, { accept: null }] } },
    ]);
    await sleep(100);
    assert.equal(answers, 0);
    await all.open();
    for (const deadline = Date.now() + 5_000; answers === 0 && Date.now() < deadline;) await sleep(20);
    assert.ok(answers > 0, 'no answer');
  } finally {
    clearInterval(sender);
    client.close();
    server.close();
  }
});

for (const protocol of ['tcp', 'udp'] as const)
  test(`a rule for IPv4 closes the ${protocol} port for IPv6, until it vanishes or the user limits IPv6`, async () => {
    await using all = scene(`closed-${protocol}`, protocol);
    const { segment, host } = all;
    const { ipv4, ipv6 } = addresses;
    const run = (script: string) => host.run(() => execSync(script));
    run(`ip link set docker_gwbridge group ${bridgeGroup}`);
    const isAnswered = async (): Promise<boolean> => {
      if (protocol === 'tcp') return (await greeting(segment.get('outside'), ipv6.host, publishedPort)).includes(' ');
      const socket = await udpClientIn(segment.get('outside'), { address: ipv6.host, port: publishedPort });
      socket.send('?');
      const answer = once(socket, 'message', { signal: AbortSignal.timeout(2000) });
      return await answer.then(Boolean, () => false).finally(() => socket.close());
    };
    const becomes = (isOpen: boolean) =>
      eventually(isOpen ? 'IPv6 is open' : 'IPv6 is closed', async () => (await isAnswered()) === isOpen);
    const serve = async (address: string): Promise<AsyncDisposable> => {
      if (protocol === 'tcp') return await segment.serveAt('container', address, targetPort);
      const socket = await udpSocketIn(segment.get('container'), { address, port: targetPort });
      return socket.on('message', (data, client) => socket.send(data, client.port, client.address));
    };
    const rule = `FORWARD -i lan -p ${protocol} --dport ${targetPort} ! -s ${ipv4.client} -j DROP`;
    const own = `PREROUTING -t mangle -i lan -p ${protocol} --dport ${publishedPort} ! -s ${ipv6.client} -j DROP`;

    await using _ipv4 = await serve('0.0.0.0');
    run(`iptables-legacy -A ${rule}`);
    await all.open();
    assert.equal(await isAnswered(), false, 'the relay is closed from the start');
    // The table keeps its size.
    run(`iptables-legacy -R ${rule.replace(' ', ' 1 ').replace(`${targetPort}`, '1')}`);
    await becomes(true);

    await using _ipv6 = await serve('::');
    await eventually('IPv6 is forwarded', () => String(run('nft list ruleset ip6')).includes(ipv6.container));
    run(`iptables -A ${rule}`);
    await becomes(false);
    await all.restart('');
    assert.equal(await isAnswered(), false, 'the next daemon keeps it closed');
    run(`ip6tables -A ${own}`);
    await becomes(true);
    run(`ip6tables -D ${own}`);
    await becomes(false);
    all.close();
    assert.doesNotMatch(String(run('nft list tables')), /skein/);
  });
