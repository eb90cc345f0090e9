import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  connectTcpIn,
  NetworkNamespace,
  Nftables,
  RouteSocket,
  readSysctl,
  udpSocketIn,
  writeSysctl,
} from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { macOfAddress } from '../../links/index.ts';
import { createLoadBalancer } from '../balancer.ts';
import { greeting, ToldGossip } from '../testing.ts';
import { sendInit } from '../testing-sctp.ts';
import {
  addBridge,
  client,
  defaultRoute,
  hosts,
  ports,
  publish,
  publishedPort,
  scene,
  startBalancer,
  subnet,
  targetPort,
  taskAddress,
  wait,
} from './testing.ts';

const six = {
  client: 'fd00:6::9',
  host: 'fd00:6::1',
  entrance: 'fd00:88::4',
  task: 'fd00:88::11',
  taskGateway: 'fd00:29::2',
} as const;
function addIpv6(namespace: NetworkNamespace, link: string, address: string): void {
  using route = RouteSocket.open(namespace);
  const index = route.links.get(link)?.index ?? 0;
  route.addresses.add({ index, address, prefixLength: 64, skipDuplicateDetection: true });
}

/** Enables connection tracking, as on any host with a firewall. */
function trackConnections(namespace: NetworkNamespace): void {
  using nft = Nftables.open(namespace);
  const inTable = { family: 'ip', table: 'firewall' } as const;
  const isKnown = { match: { op: 'in', left: { ct: { key: 'state' } }, right: 'established' } };
  nft.replaceTable({ family: 'ip', name: 'firewall' }, [
    { chain: { ...inTable, name: 'input', type: 'filter', hook: 'input', prio: 0, policy: 'accept' } },
    { rule: { ...inTable, chain: 'input', expr: [isKnown, { accept: null }] } },
  ]);
}

/** Starts a UDP server, by default at all addresses. It answers with its name and the client's address. */
async function sayWhoAsks(namespace: NetworkNamespace, name = '', at = '0.0.0.0'): Promise<AsyncDisposable> {
  const socket = await udpSocketIn(namespace, { address: at, port: targetPort });
  socket.on('message', (_data, { address, port }) => socket.send(`${name} ${address}`.trim(), port, address));
  return { [Symbol.asyncDispose]: async () => void socket.close() };
}

/** @returns the answer of the UDP server to a client at this port. */
async function ask(from: NetworkNamespace, localAddress: string, localPort: number, to: string): Promise<string> {
  const socket = await udpSocketIn(from, { address: localAddress, port: localPort });
  try {
    for (let tries = 0; tries < 3; tries++) {
      socket.send('who?', publishedPort, to);
      const answer = once(socket, 'message', { signal: AbortSignal.timeout(1000) }).catch(() => undefined);
      const [data] = ((await answer) ?? []) as [Buffer?];
      if (data !== undefined) return data.toString();
    }
    return 'no answer';
  } finally {
    socket.close();
  }
}

test('a task on another host sees the addresses of its clients, over TCP and UDP', async () => {
  const all = await scene('return');
  await using segment = all.segment;
  await using balancer = all.balancer;
  assert.equal(balancer.returnsToEntrance('task'), true);
  await publish(all, true);
  await using _server = await sayWhoAsks(segment.get('task'));
  const outside = segment.get('outside');
  assert.equal(await greeting(outside, hosts.asked, publishedPort), `task ${client}`);
  assert.equal(await ask(outside, client, 0, hosts.asked), client);
  const host = segment.get('host');
  assert.equal(
    await greeting(host, hosts.asked, publishedPort),
    `task ${hosts.asked}`,
    'the task sees the address of the host',
  );
  assert.equal(
    await greeting(host, '127.0.0.1', publishedPort),
    'task 10.88.0.4',
    'for localhost, the task sees the node',
  );
});

test("clients in the task's subnets or the ingress network's are masqueraded, also by a restarted daemon", async () => {
  const parts = { entrance: { ingressSubnet: subnet } };
  const all = await scene('subnets', parts);
  await using segment = all.segment;
  await using _server = await sayWhoAsks(segment.get('task'));
  const outside = segment.get('outside');
  // The task and the entrance have the first two addresses themselves.
  const hidden = ['172.28.9.2', '10.88.0.4', '172.28.9.77', '10.88.0.77'];
  using route = RouteSocket.open(outside);
  for (const address of hidden) route.addresses.add({ index: 1, address, prefixLength: 32 });
  defaultRoute(segment.get('host'), client);
  const assertSeen = async (): Promise<void> => {
    for (const address of hidden) assert.equal(await ask(outside, address, 0, hosts.asked), '10.88.0.4', address);
    assert.equal(await ask(outside, client, 0, hosts.asked), client);
  };
  {
    await using balancer = all.balancer;
    await publish(all, true, ['172.28.9.0/24', 'fd00:29::/64']);
    await assertSeen();
    assert.deepEqual(balancer.inspect().repairs, []);
  }
  await using _restarted = startBalancer(segment, new ToldGossip(), parts);
  await assertSeen();
});

test('large answers reach a client behind a narrow link, whatever address its router has', async () => {
  const all = await scene('narrow');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  const router = segment.get('outside');
  const ip = (words: string) => execFileSync('nsenter', [`--net=${router.path}`, 'ip', ...words.split(' ')]);
  addBridge(router, 'far', '198.51.100.1');
  writeSysctl(router, 'net.ipv4.ip_forward', 1);
  defaultRoute(segment.get('host'), client);
  // The router sends its ICMP errors from an address outside, of the ingress network, and of the task.
  for (const [index, source] of ['203.0.113.1', '10.88.0.77', '172.28.9.2'].entries()) {
    const address = `198.51.100.${index + 2}`;
    const far = segment.add(`far${index}`, address, 'outside', 'eth0', 'far');
    defaultRoute(far, '198.51.100.1');
    ip(`address add ${source} dev lo`);
    ip(`route replace ${hosts.asked} dev eth0 src ${source}`);
    ip(`route add ${address} dev far mtu lock 1200`);
    const connection = await connectTcpIn(far, { address: hosts.asked, port: publishedPort });
    connection.setTimeout(20_000, () => connection.destroy(new Error(`no answer with ICMP from ${source}`)));
    connection.end('x'.repeat(5000));
    const heard = await connection.toArray();
    assert.equal(heard.join(''), `task ${address}${'x'.repeat(5000)}`, source);
  }
});

test('a UDP server that is bound to the ingress address alone sees its clients', async () => {
  const all = await scene('bound');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  const isAnswered = async () => (await ask(segment.get('outside'), client, 5002, hosts.asked)) === client;
  for (const address of ['0.0.0.0', taskAddress, '0.0.0.0']) {
    await using _server = await sayWhoAsks(segment.get('task'), '', address);
    await eventually(`the server at ${address} answers`, isAnswered);
  }
});

test('equal flows through two entrances are separate, and each gets its answers through its own entrance', async () => {
  const all = await scene('twins');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  await using _server = await sayWhoAsks(segment.get('task'));
  // Simulates a second entrance, which sends to the task with the same client address.
  const second = segment.add('entrance2', '10.88.0.6');
  using route = RouteSocket.open(second);
  const index = route.links.get('eth0')?.index ?? 0;
  route.addresses.add({ index, address: client, prefixLength: 32 });
  // As on an overlay, where addresses are not resolved.
  route.neighbours.replace({ index, ip: taskAddress, mac: macOfAddress(taskAddress) });
  for (let round = 0; round < 3; round++) {
    assert.equal(await ask(segment.get('outside'), client, 5000, hosts.asked), client);
    assert.equal(await ask(second, client, 5000, taskAddress), client);
  }
});

test('a UDP client that keeps its port reaches new tasks, also if there was none before', async () => {
  const all = await scene('sender');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  trackConnections(segment.get('host'));
  segment.add('task2', '10.88.0.12');
  await using _first = await sayWhoAsks(segment.get('task'), 'first');
  const second = await udpSocketIn(segment.get('task2'), { address: '0.0.0.0', port: publishedPort });
  second.on('message', (_data, { address, port }) => second.send('second', port, address));
  const socket = await udpSocketIn(segment.get('outside'), { address: client, port: 5001 });
  let heard = '';
  socket.on('message', (data) => {
    heard = data.toString();
  });
  const hears = async (what: string, tries: number): Promise<boolean> => {
    heard = '';
    for (let turn = 0; turn < tries && heard !== what; turn++) {
      socket.send('who?', publishedPort, hosts.asked);
      await sleep(20);
    }
    return heard === what;
  };
  const ingressPorts = ports.map((each) => ({ ...each, name: '' }));
  try {
    assert.ok(!(await hears('first', 5)), 'the port is not published yet');
    all.gossip.tell(taskAddress, { virtualIp: '', ingressPorts, returnsToEntrance: true });
    assert.ok(await hears(`first ${client}`, 100), `published while the client sends: ${heard}`);
    all.gossip.tell('10.88.0.12', { virtualIp: '', ingressPorts });
    all.gossip.forget(taskAddress);
    assert.ok(await hears('second', 100), `the task is replaced: ${heard}`);
    all.gossip.forget('10.88.0.12');
    for (let turn = 0; turn < 100 && (await hears('second', 3)); turn++) await sleep(20);
    // The only task is shutting down, so the port is published but has no task.
    all.gossip.tell('10.88.0.12', { virtualIp: '', ingressPorts }, true);
    assert.ok(!(await hears('second', 10)), 'there is no task');
    all.gossip.tell(taskAddress, { virtualIp: '', ingressPorts, returnsToEntrance: true });
    assert.ok(await hears(`first ${client}`, 100), `a task is back: ${heard}`);
  } finally {
    socket.close();
    second.close();
  }
});

test('SCTP works through the mesh, with the address of the entrance', async () => {
  const all = await scene('sctp');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  const to = { address: hosts.asked, port: publishedPort };
  const seen = await sendInit(segment.get('outside'), to, segment.get('task'));
  assert.equal(seen, `10.88.0.4 > ${taskAddress}:${targetPort}`);
});

test('idle flows keep the default timeouts of the kernel, which are days for TCP', async () => {
  const all = await scene('idle');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  using untouched = NetworkNamespace.create(segment.path('untouched'), { loopback: true });
  try {
    const names = ['tcp_timeout_established', 'tcp_timeout_close_wait', 'udp_timeout', 'udp_timeout_stream'];
    const read = (namespace: NetworkNamespace): string[] =>
      names.map((name) => readSysctl(namespace, `net.netfilter.nf_conntrack_${name}`));
    for (const name of ['host', 'entrance', 'task']) assert.deepEqual(read(segment.get(name)), read(untouched), name);
    assert.ok(Number(read(segment.get('task'))[0]) > 24 * 3600, String(read(segment.get('task'))));
  } finally {
    NetworkNamespace.delete(segment.path('untouched'));
  }
});

test('IPv6 clients reach a published port at the addresses of the host, over TCP and UDP', async () => {
  const all = await scene('six');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  const outside = segment.get('outside');
  addIpv6(outside, 'eth0', 'fd00:6::9');
  addIpv6(segment.get('host'), 'lan', 'fd00:6::1');
  await publish(all, true);
  await using _server = await sayWhoAsks(segment.get('task'));
  assert.equal(await greeting(outside, 'fd00:6::1', publishedPort), 'task 10.88.0.4');
  assert.equal(await ask(outside, 'fd00:6::9', 0, 'fd00:6::1'), '10.88.0.4');
  const connection = await connectTcpIn(outside, { address: 'fd00:6::1', port: publishedPort });
  connection.end('all that I have to say');
  const heard = (await connection.toArray()).map(String).join('');
  assert.equal(heard, 'task 10.88.0.4all that I have to say', 'a client that has finished sending still receives');
  all.gossip.forget(taskAddress);
  for (let tries = 0; tries < wait.tries; tries++) {
    if ((await greeting(outside, 'fd00:6::1', publishedPort)) === 'ECONNREFUSED') break;
    await sleep(wait.ms);
  }
  assert.equal(await greeting(outside, 'fd00:6::1', publishedPort), 'ECONNREFUSED');
});

/** The same scene with IPv6 on each link. */
async function ipv6Scene(name: string): Promise<Awaited<ReturnType<typeof scene>>> {
  const all = await scene(name, {
    ingress: { ipv6Address: six.task },
    returnPath: { ipv6: { subnet: 'fd00:88::/64', gatewayAddress: six.taskGateway } },
    entrance: {
      ipv6: { loadBalancerAddress: six.entrance, gatewayAddress: 'fd00:28::2', gatewaySubnet: 'fd00:28::/64' },
    },
    prepare: (segment) => {
      for (const [namespace, link, address] of [
        ['outside', 'eth0', six.client],
        ['host', 'lan', six.host],
        ['host', 'docker_gwbridge', 'fd00:28::1'],
        ['entrance', 'eth0', six.entrance],
        ['entrance', 'eth1', 'fd00:28::2'],
        ['task', 'eth0', six.task],
        ['task', 'eth1', six.taskGateway],
        ['other-host', 'docker_gwbridge', 'fd00:29::1'],
      ] as const)
        addIpv6(segment.get(namespace), link, address);
      defaultRoute(segment.get('outside'), six.host, '::/0');
      defaultRoute(segment.get('entrance'), 'fd00:28::1', '::/0');
      defaultRoute(segment.get('task'), 'fd00:29::1', '::/0');
      writeSysctl(segment.get('host'), 'net.ipv6.conf.all.forwarding', 1);
    },
  });
  return all;
}

test('IPv6 clients are forwarded with their addresses to a task that listens on IPv6, and otherwise relayed', async () => {
  const all = await ipv6Scene('native');
  await using segment = all.segment;
  await using balancer = all.balancer;
  await publish(all, true);
  const [outside, host] = [segment.get('outside'), segment.get('host')];
  assert.equal(await greeting(outside, six.host, publishedPort), 'task 10.88.0.4', 'the task listens only on IPv4');
  assert.equal(balancer.takesIpv6('task'), false);
  await using _server = await segment.serveAt('task', '::', targetPort);
  const datagrams = await udpSocketIn(segment.get('task'), { address: '::', port: targetPort });
  datagrams.on('message', (_data, { address, port }) => datagrams.send(address, port, address));
  await using _datagrams = { [Symbol.asyncDispose]: async () => void datagrams.close() };
  await using _ipv4 = await sayWhoAsks(segment.get('task'));
  for (let tries = 0; tries < wait.tries && all.ipv6Calls.length === 0; tries++) await sleep(20);
  assert.deepEqual([all.ipv6Calls, balancer.takesIpv6('task')], [['IPv6'], true], 'onIpv6 is called');
  const ingressPorts = ports.map((each) => ({ ...each, name: '' }));
  const record = { virtualIp: '', ingressPorts, returnsToEntrance: true, endpointIpv6: six.task };
  all.gossip.tellPeer(taskAddress, six.task);
  all.gossip.tell(taskAddress, record);
  await hear(outside, `task ${six.client}`);
  assert.equal(await ask(outside, six.client, 0, six.host), six.client);
  assert.equal(
    await greeting(host, six.host, publishedPort),
    `task ${six.host}`,
    'the task sees the address of the host',
  );
  assert.equal(await greeting(host, '::1', publishedPort), 'task 10.88.0.4', 'for localhost, the task sees the node');
  assert.equal(await greeting(outside, hosts.asked, publishedPort), `task ${client}`, 'IPv4 as before');
  all.gossip.tell(taskAddress, { ...record, masqueradedSubnets: ['fd00:6::/64'] });
  await hear(outside, `task ${six.entrance}`);
  all.gossip.tell(taskAddress, record);
  await hear(outside, `task ${six.client}`);
  all.gossip.tell(taskAddress, { ...record, returnsToEntrance: false });
  await hear(outside, `task ${six.entrance}`);
  all.gossip.tell('10.88.0.12', { virtualIp: '', ingressPorts });
  await hear(outside, 'task 10.88.0.4');
});

/** Connects to the host over IPv6 until this is the answer. */
async function hear(from: NetworkNamespace, what: string): Promise<void> {
  let heard = '';
  for (const deadline = Date.now() + 10_000; heard !== what && Date.now() < deadline;) {
    heard = await greeting(from, six.host, publishedPort);
    if (heard !== what) await sleep(20);
  }
  assert.equal(heard, what);
}

test('a restarted daemon preserves client addresses before it has received any records', async () => {
  const all = await scene('again');
  await using segment = all.segment;
  await publish(all, true);
  await all.balancer[Symbol.asyncDispose]();
  assert.equal(
    await greeting(segment.get('outside'), hosts.asked, publishedPort),
    `task ${client}`,
    'without a daemon',
  );
  await using balancer = startBalancer(segment, new ToldGossip());
  assert.equal(balancer.returnsToEntrance('task'), true);
  assert.equal(await greeting(segment.get('outside'), hosts.asked, publishedPort), `task ${client}`);
});

for (const [clients, expected] of [
  ['relayed', 'task 10.88.0.4'],
  ['forwarded', `task ${six.client}`],
] as const) {
  test(`until the host joins the gossip, published ports stay open; IPv6 clients are ${clients}`, async () => {
    const all = await ipv6Scene(`alone-${clients}`);
    await using segment = all.segment;
    const outside = segment.get('outside');
    await publish(all, true);
    await using _server = clients === 'forwarded' ? await segment.serveAt('task', '::', targetPort) : undefined;
    if (clients === 'forwarded') {
      const ingressPorts = ports.map((each) => ({ ...each, name: '' }));
      all.gossip.tellPeer(taskAddress, six.task);
      all.gossip.tell(taskAddress, { virtualIp: '', ingressPorts, returnsToEntrance: true, endpointIpv6: six.task });
    }
    await hear(outside, expected);
    await all.balancer[Symbol.asyncDispose]();
    await using balancer = createLoadBalancer({
      logger: silentLogger(),
      hostNamespace: segment.get('host'),
      auditIntervalMs: 50,
      lostGraceMs: 100,
    });
    await sleep(300);
    await hear(outside, expected);
    assert.equal(await greeting(outside, hosts.asked, publishedPort), `task ${client}`);
    balancer.joinCluster(new ToldGossip().asNetworkDB());
    await hear(outside, 'ECONNREFUSED');
    assert.equal(await greeting(outside, hosts.asked, publishedPort), 'ECONNREFUSED');
  });
}

test('a task without a return path sees the address of the entrance', async () => {
  const all = await scene('masquerade');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, false);
  await using _server = await sayWhoAsks(segment.get('task'));
  assert.equal(await greeting(segment.get('outside'), hosts.asked, publishedPort), 'task 10.88.0.4');
  assert.equal(await ask(segment.get('outside'), client, 0, hosts.asked), '10.88.0.4');
});

test('if the return path cannot be created, an error is logged and the port works without it', async () => {
  const all = await scene('cannot');
  await using segment = all.segment;
  await using balancer = all.balancer;
  const returnPath = { interfaceName: 'none', subnet, gatewayAddress: '172.28.9.2' };
  balancer.attach({
    containerId: 'task',
    networkNamespace: segment.path('task'),
    networks: [],
    ingress: { address: taskAddress, ports, returnPath },
  });
  assert.equal(balancer.returnsToEntrance('task'), false);
  await publish(all, false);
  assert.equal(await greeting(segment.get('outside'), hosts.asked, publishedPort), 'task 10.88.0.4');
});

test('the table of the return path is restored if another program deletes it', async () => {
  const all = await scene('restore');
  await using segment = all.segment;
  await using _balancer = all.balancer;
  await publish(all, true);
  const table = { family: 'netdev', name: 'skein' } as const;
  using nft = Nftables.open(segment.get('task'));
  const before = nft.list(table).length;
  nft.deleteTable(table);
  for (let tries = 0; tries < wait.tries && nft.list(table).length !== before; tries++) await sleep(wait.ms);
  assert.equal(await greeting(segment.get('outside'), hosts.asked, publishedPort), `task ${client}`);
});
