/** Containers that need no nft table for virtual IPs, because BPF programs see the sockets of all processes. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Conntrack, connectTcpIn, type NetworkNamespace, Nftables, RouteSocket } from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { networkNamespaceName } from '../links/index.ts';
import { createLoadBalancer } from './balancer.ts';
import { type ConnectTimeMode, openConnectTime, releasePrograms } from './connect-time/index.ts';
import { greeting, networkId, TestCgroup, TestSegment, ToldGossip, virtualIp } from './testing.ts';
import type { LoadBalancer } from './types.ts';

const skip = TestCgroup.root === undefined && 'this host has no cgroups of version 2';
const port = 8000;
const networks = [{ id: networkId, subnets: ['10.88.0.0/24'] }];
const ping = (from: NetworkNamespace): number | null =>
  spawnSync('nsenter', [`--net=${from.path}`, 'busybox', 'ping', '-c', '1', '-W', '2', virtualIp]).status;

/** @param gossip with the tasks of a service. */
function start(segment: TestSegment, gossip: ToldGossip, mode: ConnectTimeMode = 'auto'): LoadBalancer {
  const balancer = createLoadBalancer({
    logger: silentLogger(),
    hostNamespace: segment.get('host'),
    connectTime: { mode, cgroup: segment.cgroup?.path, hasWholeHost: true },
    auditIntervalMs: 50,
    lostGraceMs: 400,
  });
  balancer.joinCluster(gossip.asNetworkDB());
  return balancer;
}

test('without tables, virtual IPs lead to tasks, answer ping, refuse, and survive a restart', { skip }, async () => {
  await using segment = new TestSegment('without-tables');
  segment.enterCgroup();
  const client = segment.add('client', '10.88.0.5');
  segment.alone('host');
  segment.add(networkNamespaceName(networkId), '10.88.0.1', 'segment', 'b');
  await segment.serve('task1', '10.88.0.11', port);
  await segment.serve('task2', '10.88.0.12', port);
  const spec = { containerId: 'client', networkNamespace: segment.path('client') };
  const tables = (): string[] => {
    using nft = Nftables.open(client);
    return nft.tables().map(({ name }) => name);
  };

  const gossip = new ToldGossip();
  await using first = start(segment, gossip);
  gossip.tell('10.88.0.11');
  gossip.tell('10.88.0.12');
  first.attach({ ...spec, networks });
  const greetings = new Set<string>();
  for (let round = 0; round < 4; round++) greetings.add(await greeting(client, virtualIp, port));
  assert.deepEqual([...greetings].sort(), ['task1 10.88.0.5', 'task2 10.88.0.5']);
  assert.equal(ping(client), 0);
  await first[Symbol.asyncDispose]();
  assert.match(await greeting(client, virtualIp, port), /^task[12] /, 'while no daemon runs');

  const told = new ToldGossip();
  await using second = start(segment, told);
  second.attach({ ...spec, networks });
  assert.match(await greeting(client, virtualIp, port), /^task[12] /, 'before the records arrive');
  told.tell('10.88.0.12');
  await sleep(600);
  for (let round = 0; round < 3; round++) assert.equal(await greeting(client, virtualIp, port), 'task2 10.88.0.5');
  told.forget('10.88.0.12');
  await eventually('refusals', async () => (await greeting(client, virtualIp, port)) === 'ECONNREFUSED');
  assert.equal(ping(client), 0, 'without tasks');
  using conntrack = Conntrack.open(client);
  assert.deepEqual([tables(), conntrack.list()], [[], []]);

  // The client still knows the bridge as the neighbour of this address.
  await segment.serve('reused', virtualIp, port);
  told.tellPeer(virtualIp);
  await eventually(
    'the address of a task',
    async () => (await greeting(client, virtualIp, port)) === 'reused 10.88.0.5',
  );
  second.attach({ ...spec, networks, filtersPackets: true });
  assert.deepEqual(tables(), ['skein'], 'with CAP_NET_ADMIN');
});

test('a network that returns to this host gets its virtual IPs again', { skip }, async () => {
  await using segment = new TestSegment('returning');
  segment.enterCgroup();
  segment.add('client', '10.88.0.5');
  segment.alone('host');
  using route = RouteSocket.open(segment.add(networkNamespaceName(networkId), '10.88.0.1', 'segment', 'b'));
  const virtualIps = () => route.addresses.list().filter(({ address }) => address === virtualIp);
  const gossip = new ToldGossip();
  await using balancer = start(segment, gossip);
  gossip.tell('10.88.0.11');
  const client = { containerId: 'client', networkNamespace: segment.path('client'), networks };
  balancer.attach(client);
  assert.equal(virtualIps().length, 1);
  balancer.detach('client');
  // Like a new bridge in a namespace that has the inode of the former one.
  for (const address of virtualIps()) route.addresses.delete(address);
  balancer.attach(client);
  assert.equal(virtualIps().length, 1);
});

test('without BPF, the next daemon gives containers tables before the records arrive', { skip }, async () => {
  await using segment = new TestSegment('without-bpf');
  segment.enterCgroup();
  const client = segment.add('client', '10.88.0.5');
  segment.alone('host');
  await segment.serve('task1', '10.88.0.11', port);
  const spec = { containerId: 'client', networkNamespace: segment.path('client'), networks };
  const gossip = new ToldGossip();
  {
    await using before = start(segment, gossip);
    gossip.tell('10.88.0.11');
    before.attach(spec);
  }
  await using after = start(segment, new ToldGossip(), 'off');
  after.attach(spec);
  assert.equal(await greeting(client, virtualIp, port), 'task1 10.88.0.5');
});

test('a second daemon on the same cgroup leaves the containers of the first alone', { skip }, async () => {
  await using segment = new TestSegment('two-daemons');
  segment.enterCgroup();
  const client = segment.add('client', '10.88.0.5');
  segment.alone('host');
  await segment.serve('task1', '10.88.0.11', port);
  const gossip = new ToldGossip();
  await using first = start(segment, gossip);
  gossip.tell('10.88.0.11');
  first.attach({ containerId: 'client', networkNamespace: segment.path('client'), networks });
  const container = spawn('nsenter', [`--net=${client.path}`, 'sleep', '30']);
  try {
    await once(container, 'spawn');
    await using _second = start(segment, new ToldGossip());
    // Longer than `lostGraceMs`.
    await sleep(600);
    assert.equal(await greeting(client, virtualIp, port), 'task1 10.88.0.5');
    releasePrograms(segment.cgroup?.path ?? '');
    assert.equal(await greeting(client, virtualIp, port), 'task1 10.88.0.5', 'after the second was removed');
  } finally {
    // Until it has exited, it keeps the cgroup.
    if (container.kill()) await once(container, 'exit');
  }
});

test('connections of an earlier version end with their task, although the cgroup is another', { skip }, async () => {
  await using segment = new TestSegment('former-cgroup');
  segment.enterCgroup();
  const client = segment.add('client', '10.88.0.5');
  await segment.serve('task1', '10.88.0.11', port);
  const services = new Map([[virtualIp, ['10.88.0.11']]]);
  const formerCgroup = segment.cgroup?.path ?? '';
  const cgroup = join(formerCgroup, 'later');
  {
    using before = openConnectTime({ mode: 'auto', cgroup: formerCgroup }, silentLogger());
    assert.ok(before.apply(client, services, 0));
  }
  const connection = await connectTcpIn(client, { address: virtualIp, port });
  const ended = once(connection, 'close').catch(() => undefined);
  try {
    using after = openConnectTime({ mode: 'auto', cgroup, formerCgroup }, silentLogger());
    assert.ok(after.apply(client, services, 0));
    assert.equal(after.end(new Map([[client, new Set(['10.88.0.11'])]])), 1);
    await ended;
  } finally {
    rmdirSync(cgroup);
  }
});

test('the table of an earlier version follows the services, even if it only refused connections', {
  skip,
}, async () => {
  await using segment = new TestSegment('former-table');
  const client = segment.add('client', '10.88.0.5');
  segment.alone('host');
  const spec = { containerId: 'client', networkNamespace: segment.path('client'), networks };
  const table = (): string => {
    using nft = Nftables.open(client);
    return JSON.stringify(nft.list({ family: 'ip', name: 'skein' }));
  };
  const gossip = new ToldGossip();
  {
    await using before = start(segment, gossip);
    gossip.tell('10.88.0.11');
    gossip.forget('10.88.0.11');
    before.attach(spec);
    assert.match(table(), /refuse-10.88.0.2/);
  }
  segment.enterCgroup();
  await using after = start(segment, gossip);
  after.attach(spec);
  gossip.tell('10.88.0.11');
  await eventually('the virtual IP leads to the task', () => /vip-10.88.0.2/.test(table()));
  assert.doesNotMatch(table(), /refuse-10.88.0.2/);
});

test('the table of a task with ports in the mesh translates only those, and tracks nothing else', {
  skip,
}, async () => {
  await using segment = new TestSegment('only-mesh');
  segment.enterCgroup();
  segment.alone('host');
  const web = segment.add('web', '10.88.0.5');
  segment.add('web', '10.77.0.5', 'segment', 'eth1');
  const entrance = segment.add('entrance', '10.77.0.6');
  await segment.serve('task1', '10.88.0.11', port);
  await using _server = await segment.serveAt('web', '0.0.0.0', port);
  const gossip = new ToldGossip();
  await using balancer = start(segment, gossip);
  gossip.tell('10.88.0.11');
  const ingress = {
    address: '10.77.0.5',
    ports: [{ protocol: 'tcp', targetPort: port, publishedPort: 8888 }],
  } as const;
  balancer.attach({ containerId: 'web', networkNamespace: segment.path('web'), networks, ingress });
  assert.equal(await greeting(web, virtualIp, port), 'task1 10.88.0.5');
  using conntrack = Conntrack.open(web);
  assert.deepEqual(conntrack.list(), []);
  assert.equal(await greeting(entrance, '10.77.0.5', 8888), 'web 10.77.0.6');
  await using _other = await segment.serveAt('web', '0.0.0.0', 8001);
  assert.notEqual(await greeting(entrance, '10.77.0.5', 8001), 'web 10.77.0.6', 'no other port');
  using nft = Nftables.open(web);
  const listed = JSON.stringify(nft.list({ family: 'ip', name: 'skein' }));
  assert.ok(!listed.includes(virtualIp), listed);
  await sleep(200);
  assert.deepEqual(balancer.inspect().repairs, [], 'the kernel lists the table as it was written');
});
