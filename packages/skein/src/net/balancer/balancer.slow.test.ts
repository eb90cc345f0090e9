import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  Conntrack,
  cgroupPrograms,
  connectTcpIn,
  Nftables,
  RouteSocket,
  readSysctl,
  TcpConnections,
  tcpServerIn,
  udpClientIn,
  udpSocketIn,
  writeSysctl,
} from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { createLoadBalancer } from './balancer.ts';
import { entranceOf, greeting, networkId, TestCgroup, TestSegment, ToldGossip, virtualIp } from './testing.ts';
import { sendInit } from './testing-sctp.ts';
import type { LoadBalancer } from './types.ts';

const port = 8000;
const backends = ['10.88.0.11', '10.88.0.12', '10.88.0.13'];
const client = (segment: TestSegment) => ({
  containerId: 'client',
  networkNamespace: segment.path('client'),
  networks: [{ id: networkId, subnets: ['10.88.0.0/24'] }],
});
const tableOf = (segment: TestSegment, name: string): string => {
  using nft = Nftables.open(segment.get(name));
  return JSON.stringify(nft.list({ family: 'ip', name: 'skein' }));
};

/** The mechanism that balances TCP connections. */
const ways = ['nft', 'connect time'] as const;
type Way = (typeof ways)[number];

const skipConnectTime = TestCgroup.root === undefined && 'this host has no cgroups of version 2';

/** Runs a test twice: with nft, and with BPF at connect(). */
function testBoth(title: string, body: (way: Way) => Promise<void>): void {
  for (const way of ways) test(`${title} (${way})`, { skip: way !== 'nft' && skipConnectTime }, () => body(way));
}

/** A client and three tasks of a service. */
async function scene(
  name: string,
  way: Way = 'nft',
): Promise<{ segment: TestSegment; gossip: ToldGossip; start: (mode?: 'auto' | 'off') => LoadBalancer }> {
  const segment = new TestSegment(name);
  if (way === 'connect time') segment.enterCgroup();
  segment.add('client', '10.88.0.5');
  segment.alone('host');
  for (const [index, address] of backends.entries()) await segment.serve(`task${index + 1}`, address, port);
  const gossip = new ToldGossip();
  const start = (mode: 'auto' | 'off' = 'auto'): LoadBalancer =>
    createLoadBalancer({
      logger: silentLogger(),
      hostNamespace: segment.get('host'),
      connectTime: { mode, cgroup: segment.cgroup?.path },
      auditIntervalMs: 50,
      lostGraceMs: 400,
    });
  return { segment, gossip, start };
}

/**
 * The destination of a connection as its socket has it. It shows balancing at connect(), but no translation by nft.
 */
function seenBySocket(segment: TestSegment, name: string): string | undefined {
  using connections = TcpConnections.open(segment.get(name));
  return connections.list().find(({ destinationPort }) => destinationPort === port)?.destination;
}

testBoth('connections to a virtual IP are distributed evenly, and tasks see the client address', async (way) => {
  const { segment, gossip, start } = await scene('spread', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  for (const address of backends) gossip.tell(address);
  balancer.attach(client(segment));
  const counts = new Map<string, number>();
  for (let round = 0; round < 30; round++) {
    const said = await greeting(segment.get('client'), virtualIp, port);
    counts.set(said, (counts.get(said) ?? 0) + 1);
  }
  assert.deepEqual(
    [...counts].sort(),
    [1, 2, 3].map((number) => [`task${number} 10.88.0.5`, 10]),
  );
});

testBoth('a task gets connections only after its peer record has arrived', async (way) => {
  const { segment, gossip, start } = await scene('way', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  gossip.tell('10.88.0.12', { id: 'its peer record is late' });
  balancer.attach(client(segment));
  for (let round = 0; round < 3; round++) {
    assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task1 10.88.0.5');
  }
  gossip.tellPeer('10.88.0.12');
  await eventually('the second task is in', () => tableOf(segment, 'client').includes('10.88.0.12'));
});

testBoth('a task can connect to its own service, including itself', async (way) => {
  const { segment, gossip, start } = await scene('hairpin', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach({ ...client(segment), containerId: 'task1', networkNamespace: segment.path('task1') });
  assert.equal(await greeting(segment.get('task1'), virtualIp, port), 'task1 10.88.0.11');
});

testBoth('a task that is shutting down keeps its connections; those to a deleted one are reset', async (way) => {
  const { segment, gossip, start } = await scene('drain', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach(client(segment));
  const connection = await connectTcpIn(segment.get('client'), { address: virtualIp, port });
  const [hello] = (await once(connection, 'data')) as [Buffer];
  assert.equal(hello.toString(), 'task1 10.88.0.5');
  assert.equal(connection.remoteAddress, virtualIp, 'a program sees the virtual IP as its peer');
  assert.equal(seenBySocket(segment, 'client'), way === 'nft' ? virtualIp : '10.88.0.11');
  gossip.tell('10.88.0.12');
  gossip.tell('10.88.0.11', {}, true);
  await eventually('the draining task is out', () => !tableOf(segment, 'client').includes('10.88.0.11'));
  for (let round = 0; round < 4; round++) {
    assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task2 10.88.0.5');
  }
  connection.write('still there?');
  const [echo] = (await once(connection, 'data')) as [Buffer];
  assert.equal(echo.toString(), 'still there?');
  const failed = once(connection, 'error', { signal: AbortSignal.timeout(1000) });
  gossip.forget('10.88.0.11');
  const asking = setInterval(() => connection.write('and now?'), 100);
  const [error] = (await failed.finally(() => clearInterval(asking))) as [NodeJS.ErrnoException];
  assert.equal(error.code, way === 'nft' ? 'ECONNRESET' : 'ECONNABORTED');
});

test('UDP to a virtual IP moves to another task when the first is gone, and SCTP is balanced, too', async () => {
  const { segment, gossip, start } = await scene('datagrams');
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach(client(segment));
  const to = { address: virtualIp, port };
  assert.equal(await sendInit(segment.get('client'), to, segment.get('task1')), `10.88.0.5 > 10.88.0.11:${port}`);
  const tasks = await Promise.all(
    ['task1', 'task2'].map(async (name) => {
      const socket = await udpSocketIn(segment.get(name), { address: '0.0.0.0', port });
      return socket.on('message', (_data, from) => socket.send(name, from.port, from.address));
    }),
  );
  const sender = await udpClientIn(segment.get('client'), to);
  sender.on('error', () => undefined);
  let heard = '';
  sender.on('message', (data) => {
    heard = data.toString();
  });
  const hears = (name: string) => async (): Promise<boolean> => {
    sender.send('who?');
    await sleep(10);
    return heard === name;
  };
  try {
    await eventually('the first answers', hears('task1'));
    gossip.tell('10.88.0.12');
    gossip.forget('10.88.0.11');
    await eventually('the second answers the same socket', hears('task2'));
    gossip.forget('10.88.0.12');
    await eventually('the task is gone', () => !tableOf(segment, 'client').includes('10.88.0.12'));
    await hears('')();
    gossip.tell('10.88.0.11');
    await eventually('the first is back', hears('task1'));
  } finally {
    for (const socket of [sender, ...tasks]) socket.close();
  }
});

testBoth('a virtual IP without tasks refuses connections at once', async (way) => {
  const { segment, gossip, start } = await scene('empty', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach(client(segment));
  gossip.forget('10.88.0.11');
  await eventually('the task is out', () => !tableOf(segment, 'client').includes('10.88.0.11'));
  assert.equal(await greeting(segment.get('client'), virtualIp, port), 'ECONNREFUSED');
  const counters = segment.get('client').run(() => readFileSync('/proc/thread-self/net/snmp', 'utf8'));
  const [names = [], values = []] = (counters.match(/^Tcp:.*/gm) ?? []).map((line) => line.split(' '));
  assert.equal(values[names.indexOf('RetransSegs')], '0', 'the first SYN was refused');
});

test('connect() balancing works for IPv4 over an IPv6 socket, and leaves other processes to nft', {
  skip: skipConnectTime,
}, async () => {
  const { segment, gossip, start } = await scene('mapped', 'connect time');
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach(client(segment));
  const mapped = await connectTcpIn(segment.get('client'), { address: `::ffff:${virtualIp}`, port });
  assert.equal(seenBySocket(segment, 'client'), '::ffff:10.88.0.11');
  assert.equal(mapped.remoteAddress, `::ffff:${virtualIp}`);
  mapped.destroy();
  segment.leaveCgroup();
  await eventually('it is closed', () => seenBySocket(segment, 'client') === undefined);
  const outside = await connectTcpIn(segment.get('client'), { address: virtualIp, port });
  assert.equal(seenBySocket(segment, 'client'), virtualIp);
  outside.destroy();
});

test('with connect() balancing, connections are tracked only if the container may filter packets', {
  skip: skipConnectTime,
}, async () => {
  const { segment, gossip, start } = await scene('untracked', 'connect time');
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  /** @returns the tracked flows during a connection to the address. */
  const trackedTo = async (address: string): Promise<string[]> => {
    const namespace = segment.get('client');
    const connection = await connectTcpIn(namespace, { address, port });
    assert.match(String(await once(connection, 'data', { signal: AbortSignal.timeout(2000) })), /^task1 /);
    using conntrack = Conntrack.open(namespace);
    const flows = conntrack.list().map(({ original, reply }) => `${original.destination} by ${reply.source}`);
    connection.destroy();
    await eventually('it is closed', () => seenBySocket(segment, 'client') === undefined);
    conntrack.deleteMatching(() => true);
    return flows;
  };
  balancer.attach(client(segment));
  assert.deepEqual(await trackedTo('10.88.0.11'), []);
  assert.deepEqual(await trackedTo(virtualIp), []);
  balancer.attach({ ...client(segment), filtersPackets: true });
  assert.deepEqual(await trackedTo('10.88.0.11'), ['10.88.0.11 by 10.88.0.11']);
  balancer.attach(client(segment));
  segment.leaveCgroup();
  assert.deepEqual(await trackedTo(virtualIp), [`${virtualIp} by 10.88.0.11`], 'connections that nft balances');
  assert.deepEqual(await trackedTo('10.88.0.11'), []);
});

test('connect() balancing ends when a container is detached, and "off" detaches the programs', {
  skip: skipConnectTime,
}, async () => {
  const { segment, gossip, start } = await scene('off', 'connect time');
  await using _segment = segment;
  const programs = (): number => {
    const found = cgroupPrograms(segment.cgroup?.path ?? '', 'connect4');
    for (const program of found) program[Symbol.dispose]();
    return found.length;
  };
  const ledTo = async (): Promise<string | undefined> => {
    const connection = await connectTcpIn(segment.get('client'), { address: virtualIp, port });
    const destination = seenBySocket(segment, 'client');
    connection.destroy();
    await eventually('it is closed', () => seenBySocket(segment, 'client') === undefined);
    return destination;
  };
  {
    await using balancer = start();
    balancer.joinCluster(gossip.asNetworkDB());
    gossip.tell('10.88.0.11');
    balancer.attach(client(segment));
    assert.equal(await ledTo(), '10.88.0.11');
    balancer.detach('client');
    assert.equal(await ledTo(), virtualIp, 'nft balances the connection');
    balancer.attach(client(segment));
    assert.equal(await ledTo(), '10.88.0.11');
  }
  assert.equal(await ledTo(), '10.88.0.11', 'while no daemon is running');
  await using _off = start('off');
  assert.equal(programs(), 0);
  assert.equal(await ledTo(), virtualIp);
});

test('the table is restored if another program flushes it, and other tables do not change', async () => {
  const { segment, gossip, start } = await scene('heal');
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  balancer.attach(client(segment));
  const before = tableOf(segment, 'client').replaceAll(/"handle":\d+/g, '');
  using nft = Nftables.open(segment.get('client'));
  const foreign = { family: 'ip', name: 'foreign' } as const;
  for (const command of [
    { delete: { table: { family: 'ip', name: 'skein' } } },
    { flush: { chain: { family: 'ip', table: 'skein', name: 'output' } } },
    { flush: { chain: { family: 'ip', table: 'skein', name: `vip-${virtualIp}` } } },
  ] as const) {
    nft.run([{ add: { table: foreign } }, command]);
    const theirs = JSON.stringify(nft.list(foreign));
    await eventually('the table is back', () => tableOf(segment, 'client').replaceAll(/"handle":\d+/g, '') === before);
    assert.equal(JSON.stringify(nft.list(foreign)), theirs);
    // A change after that of another program is based on the actual rules.
    nft.run([command]);
    gossip.tell('10.88.0.12');
    await eventually('the second task is in', () => tableOf(segment, 'client').includes('10.88.0.12'));
    gossip.forget('10.88.0.12');
    await eventually('the second task is out', () => !tableOf(segment, 'client').includes('10.88.0.12'));
  }
  assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task1 10.88.0.5');
});

testBoth(
  'rules outlive the balancer; the next one keeps them until records come, and drops what never comes',
  async (way) => {
    const { segment, gossip, start } = await scene('adopt', way);
    await using _segment = segment;
    const first = start();
    first.joinCluster(gossip.asNetworkDB());
    gossip.tell('10.88.0.11');
    gossip.tell('10.88.0.12');
    first.attach(client(segment));
    await first[Symbol.asyncDispose]();
    assert.match(await greeting(segment.get('client'), virtualIp, port), /^task[12] /);
    const before = tableOf(segment, 'client');
    await using second = start();
    second.joinCluster(new ToldGossip().asNetworkDB());
    const told = new ToldGossip();
    second.joinCluster(told.asNetworkDB());
    second.attach(client(segment));
    assert.equal(tableOf(segment, 'client'), before, 'the rules are kept, not replaced');
    told.tell('10.88.0.12');
    await eventually('the known task only', () => !tableOf(segment, 'client').includes('10.88.0.11'));
    await sleep(600);
    assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task2 10.88.0.5');
  },
);

testBoth('until the host joins the gossip, the tasks and connections of an earlier daemon stay', async (way) => {
  const { segment, gossip, start } = await scene('alone', way);
  await using _segment = segment;
  const first = start();
  first.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  first.attach(client(segment));
  const connection = await connectTcpIn(segment.get('client'), { address: virtualIp, port });
  await once(connection, 'data');
  await first[Symbol.asyncDispose]();
  await using second = start();
  second.attach(client(segment));
  await sleep(600);
  assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task1 10.88.0.5');
  connection.write('still there?');
  const [echo] = (await once(connection, 'data', { signal: AbortSignal.timeout(10_000) })) as [Buffer];
  assert.equal(echo.toString(), 'still there?');
  connection.destroy();
  second.joinCluster(new ToldGossip().asNetworkDB());
  await eventually(
    'a task without a record is out',
    async () => (await greeting(segment.get('client'), virtualIp, port)) === 'ECONNREFUSED',
  );
});

testBoth('tasks of a lost node get connections only if there are no others', async (way) => {
  const { segment, gossip, start } = await scene('lost', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  gossip.tell('10.88.0.11');
  gossip.tell('10.88.0.12');
  balancer.attach(client(segment));
  gossip.forget('10.88.0.11', 'unreachable');
  await eventually('the lost task is out', () => !tableOf(segment, 'client').includes('10.88.0.11'));
  gossip.forget('10.88.0.12', 'unreachable');
  await eventually('the only task left is used', () => tableOf(segment, 'client').includes('10.88.0.11'));
  assert.match(await greeting(segment.get('client'), virtualIp, port), /^task[12] /);
  await sleep(500);
  assert.match(await greeting(segment.get('client'), virtualIp, port), /^task[12] /, 'their containers may still run');
  for (const address of ['10.88.0.11', '10.88.0.12']) gossip.forget(address, 'left');
  await eventually(
    'the tasks of a node that gossip has given up are out',
    async () => (await greeting(segment.get('client'), virtualIp, port)) === 'ECONNREFUSED',
  );
});

testBoth('after leaving a cluster, its records expire unless the next cluster has them, too', async (way) => {
  const { segment, gossip, start } = await scene('next-gossip', way);
  await using _segment = segment;
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  for (const address of backends) gossip.tell(address);
  balancer.attach(client(segment));
  await eventually('all tasks are known', () =>
    backends.every((address) => tableOf(segment, 'client').includes(address)),
  );
  balancer.leaveCluster();
  assert.match(
    await greeting(segment.get('client'), virtualIp, port),
    /^task[123] /,
    'the change is not applied at once',
  );
  const next = new ToldGossip();
  balancer.joinCluster(next.asNetworkDB());
  next.tell('10.88.0.12');
  await eventually('the others are out', () => !/10\.88\.0\.1[13]/.test(tableOf(segment, 'client')));
  await sleep(500);
  assert.equal(await greeting(segment.get('client'), virtualIp, port), 'task2 10.88.0.5');
  next.forget('10.88.0.12');
  await eventually(
    'none is left',
    async () => (await greeting(segment.get('client'), virtualIp, port)) === 'ECONNREFUSED',
  );
});

test('a published port is reachable from outside, from the host and from localhost', async () => {
  const { segment, gossip, start } = await scene('ingress');
  await using _segment = segment;
  const host = segment.get('host');
  using route = RouteSocket.open(host);
  const bridge = route.links.create({ kind: 'bridge', name: 'docker_gwbridge', up: true });
  route.addresses.add({ index: bridge.index, address: '172.28.0.1', prefixLength: 24 });
  writeSysctl(host, 'net.ipv4.ip_forward', 1);
  segment.add('entrance', '10.88.0.4');
  segment.add('entrance', '172.28.0.2', 'host', 'eth1', 'docker_gwbridge');
  await using balancer = start();
  balancer.joinCluster(gossip.asNetworkDB());
  const ports = [{ protocol: 'tcp', targetPort: port, publishedPort: 8888 }] as const;
  balancer.attach({
    ...client(segment),
    containerId: 'task1',
    networkNamespace: segment.path('task1'),
    ingress: { address: '10.88.0.11', ports },
  });
  balancer.setEntrance(entranceOf(segment));
  gossip.tell('10.88.0.11', { virtualIp: '', ingressPorts: ports.map((each) => ({ ...each, name: '' })) });
  await eventually('the port is open', async () => (await greeting(host, '127.0.0.1', 8888)).startsWith('task1'));
  for (const address of ['127.0.0.1', '172.28.0.1']) {
    assert.equal(await greeting(host, address, 8888), 'task1 10.88.0.4', address);
  }
  assert.equal(
    await greeting(segment.get('task2'), '10.88.0.11', 8888),
    'task1 10.88.0.12',
    'published port on the ingress network, as dockerd uses it',
  );
  const blocked = await tcpServerIn(segment.get('task1'), { address: '0.0.0.0', port: 8001 });
  assert.notEqual(await greeting(segment.get('task2'), '10.88.0.11', 8001), 'task1 10.88.0.12', 'no other port');
  blocked.close();
  gossip.forget('10.88.0.11');
  await eventually('the port is closed', async () => (await greeting(host, '127.0.0.1', 8888)) === 'ECONNREFUSED');
  using nft = Nftables.open(host);
  assert.deepEqual(nft.tables(), [], 'no table remains');
});

test('an entrance that cannot be opened leaves the old one in place, and IPv6 can be added and removed', async () => {
  const { segment, start } = await scene('entrances');
  await using _segment = segment;
  segment.add('entrance', '10.88.0.4');
  const ipv6 = { loadBalancerAddress: 'fd00::4', gatewayAddress: 'fd01::2', gatewaySubnet: 'fd01::/64' };
  const entrance = entranceOf(segment);
  await using balancer = start();
  const families = (): string => {
    using nft = Nftables.open(segment.get('entrance'));
    return nft
      .tables()
      .map(({ family }) => family)
      .sort()
      .join();
  };
  balancer.setEntrance(entrance);
  assert.throws(() => balancer.setEntrance({ ...entrance, networkNamespace: segment.path('missing') }), {
    code: 'ENOENT',
  });
  balancer.setEntrance({ ...entrance, ipv6 });
  assert.equal(families(), 'ip,ip6');
  assert.equal(readSysctl(segment.get('entrance'), 'net.ipv6.conf.all.forwarding'), '1');
  balancer.setEntrance(entrance);
  assert.equal(families(), 'ip');
});
