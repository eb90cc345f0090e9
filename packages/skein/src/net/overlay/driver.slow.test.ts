import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, rmdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { NetworkDB } from '@skein/gossip';
import { NetworkNamespace, Nftables, RouteSocket } from '@skein/netlink';
import pino from 'pino';
import { EventBus } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { loadBalancerNamespaceName, networkNamespaceName } from '../links/index.ts';
import { reaches, show } from '../links/testing.ts';
import type { HostFirewall } from '../local/firewall/host-firewall.ts';
import { createOverlayDriver } from './driver.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork } from './testing.ts';
import type { OverlayNetwork } from './types.ts';

const namespacePath = (host: TestHost, network: OverlayNetwork) =>
  `${host.namespaceDirectory}/${networkNamespaceName(network.id)}`;

test("containers on two hosts reach each other through VXLAN, with names and addresses like Docker's", async () => {
  await using underlay = new TestUnderlay('two-hosts');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  const network = testNetwork(1);
  const a = await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  const state = () =>
    [
      show(namespacePath(left, network), 'bridge', 'fdb', 'show'),
      show(namespacePath(left, network), 'ip', 'neigh'),
    ].join('\n');
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.1.4'), state());
  assert.ok(await reaches(b.networkNamespace, a.networkNamespace, '10.77.1.3'), state());

  assert.deepEqual(
    a.endpoints.map(({ address, mac, interfaceName }) => ({ address, mac, interfaceName })),
    [{ address: '10.77.1.3/24', mac: '02:42:0a:4d:01:03', interfaceName: 'eth0' }],
  );
  using inside = NetworkNamespace.open(a.networkNamespace);
  using insideRoute = RouteSocket.open(inside);
  const eth0 = insideRoute.links.get('eth0');
  assert.equal(eth0?.mtu, 1450);
  assert.equal(eth0?.mac, '02:42:0a:4d:01:03');
  using overlay = NetworkNamespace.open(namespacePath(left, network));
  using route = RouteSocket.open(overlay);
  const vxlan = route.links.get('vxlan0');
  assert.deepEqual(
    { ...vxlan?.vxlan },
    {
      ...vxlan?.vxlan,
      vni: 4097,
      port: 4789,
      local: left.vtep,
      learning: false,
      proxy: true,
      l2miss: false,
      l3miss: false,
    },
  );
  assert.equal(route.links.get('br0')?.mtu, 1450);
  assert.ok(route.addresses.list().some(({ address }) => address === '10.77.1.1'));
  assert.deepEqual(left.driver.networks()[0]?.peers, [
    { name: 'host1', address: left.vtep },
    { name: 'host2', address: right.vtep },
  ]);
});

test('removing the last container removes the network without leftovers', async () => {
  await using underlay = new TestUnderlay('nothing-left');
  const host = await underlay.addHost();
  using route = RouteSocket.open(host.namespace);
  const before = route.links.list().map(({ name }) => name);
  const networks = [testNetwork(11), testNetwork(12)];
  await host.driver.setLoadBalancerAddresses(
    new Map(networks.map((network, position) => [network.id, { network, address: `10.77.${11 + position}.9/24` }])),
  );
  const specs = [testContainer('aa', 3, networks), testContainer('bb', 4, networks.slice(0, 1))];
  for (const spec of specs) await host.driver.attach(spec);
  assert.deepEqual(readdirSync(host.namespaceDirectory).length, 2 + 2 + 2);
  await host.driver.detach(specs[0]?.containerId ?? '');
  assert.deepEqual(
    host.driver.networks().map(({ network }) => network.name),
    ['net11'],
  );
  assert.deepEqual([...host.node.joined], [networks[0]?.id]);
  await host.driver.detach(specs[1]?.containerId ?? '');
  await host.driver.detach(specs[1]?.containerId ?? '');

  assert.deepEqual(readdirSync(host.namespaceDirectory), []);
  assert.deepEqual(host.driver.networks(), []);
  assert.deepEqual(host.driver.containers(), []);
  assert.equal(underlay.gossip.entries.size, 0);
  assert.equal(host.node.joined.size, 0);
  assert.deepEqual(
    route.links.list().map(({ name }) => name),
    before,
  );
  for (const folder of ['sandboxes', 'networks']) assert.deepEqual(readdirSync(`${host.stateDirectory}/${folder}`), []);
});

test('a network that was removed only halfway is created again when it is needed', async () => {
  await using underlay = new TestUnderlay('half-removed');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const network = testNetwork(13);
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  const spec = testContainer('aa', 3, [network]);
  await left.driver.attach(spec);
  const file = `${left.stateDirectory}/networks/${network.id}.json`;
  rmSync(file);
  mkdirSync(file);
  await assert.rejects(left.driver.detach(spec.containerId), /EISDIR/);
  rmdirSync(file);
  const again = await left.driver.attach(testContainer('cc', 5, [network]));
  assert.ok(await reaches(again.networkNamespace, b.networkNamespace, '10.77.13.4'));
  await left.driver.detach(spec.containerId);
  assert.ok(await reaches(b.networkNamespace, again.networkNamespace, '10.77.13.5'));
});

test('a host leaves the cluster on all networks, even if withdrawing from one fails', async () => {
  await using underlay = new TestUnderlay('leaving');
  const host = await underlay.addHost();
  const networks = [testNetwork(14), testNetwork(15)];
  await host.driver.attach(testContainer('aa', 3, networks));
  await host.driver.setLoadBalancerAddresses(
    new Map(networks.map((network, position) => [network.id, { network, address: `10.77.${14 + position}.9/24` }])),
  );
  const file = `${host.stateDirectory}/networks/${networks[0]?.id}.json.new`;
  mkdirSync(file);
  await host.driver.leaveCluster({ removeGateway: true });
  assert.deepEqual([...host.node.joined], []);
  assert.deepEqual([...underlay.gossip.entries.keys()], []);
  rmdirSync(file);
});

test('a host whose rules cannot be changed joins the cluster, and logs why they are missing', async () => {
  await using underlay = new TestUnderlay('no-rules');
  const host = await underlay.addHost();
  await host.driver[Symbol.asyncDispose]();
  const lines: string[] = [];
  const logger = pino({}, { write: (line: string) => lines.push(line) });
  const refuse = (): never => {
    throw new Error('nftables: Operation not permitted');
  };
  const hostFirewall = {
    enterSwarm: refuse,
    leaveSwarm: refuse,
    refresh: refuse,
    forward: () => {},
    release: () => {},
  };
  const { stateDirectory, namespaceDirectory, namespace: hostNamespace, node, vtep } = host;
  const options = { stateDirectory, namespaceDirectory, hostNamespace, logger, events: new EventBus() };
  const driver = createOverlayDriver({
    ...options,
    hostFirewall: hostFirewall as unknown as HostFirewall,
    resyncIntervalMs: 10,
  });
  await driver.joinCluster({ gossip: node.asNetworkDB(), vtep, dataPathPort: 4789 });
  await eventually(
    () => lines.join(''),
    () => lines.filter((line) => /Operation not permitted.*cannot update the rules/.test(line)).length > 1,
  );
  assert.ok(driver.gatewayNetwork());
  await driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
});

test('a daemon starts although it cannot remove what an earlier one left', async () => {
  await using underlay = new TestUnderlay('not-adopted');
  const host = await underlay.addHost();
  const ended = await host.driver.attach(testContainer('aa', 3, [testNetwork(16)]));
  const running = await host.driver.attach(testContainer('bb', 4, [testNetwork(17)]));
  await host.driver[Symbol.asyncDispose]();
  // Removing a directory in place of a namespace file fails.
  const blocked = join(host.namespaceDirectory, networkNamespaceName(testNetwork(18).id));
  NetworkNamespace.delete(ended.networkNamespace);
  using hindrances = new DisposableStack();
  for (const path of [ended.networkNamespace, blocked]) {
    mkdirSync(path);
    hindrances.defer(() => rmdirSync(path));
  }

  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set([running.containerId]));
  assert.deepEqual(
    host.driver.networks().map(({ network }) => network.name),
    ['net17'],
  );
  hindrances.dispose();
  await host.driver.detach(ended.containerId);
  assert.deepEqual(
    host.driver.containers().map(({ containerId }) => containerId),
    [running.containerId],
  );
});

test('attaching a container again changes nothing, or repairs what another program broke', async () => {
  await using underlay = new TestUnderlay('repair');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  const network = testNetwork(2);
  const spec = testContainer('aa', 3, [network]);
  const a = await left.driver.attach(spec);
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  assert.deepEqual(await left.driver.attach(spec), a);
  using overlay = NetworkNamespace.open(namespacePath(left, network));
  using route = RouteSocket.open(overlay);
  route.links.delete(route.links.get('vxlan0')?.index ?? 0);
  using inside = NetworkNamespace.open(a.networkNamespace);
  using insideRoute = RouteSocket.open(inside);
  insideRoute.links.delete(insideRoute.links.get('eth0')?.index ?? 0);
  assert.deepEqual(await left.driver.attach(spec), a);
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.2.4'));
});

test('rows follow the records: addresses move to new hosts, foreign rows are removed, missing ones return', async () => {
  await using underlay = new TestUnderlay('rows');
  const [one, two, three] = [await underlay.addHost(), await underlay.addHost(), await underlay.addHost()];
  const network = testNetwork(3);
  await one.driver.attach(testContainer('aa', 3, [network]));
  await two.driver.attach(testContainer('bb', 4, [network]));
  using overlay = NetworkNamespace.open(namespacePath(one, network));
  using route = RouteSocket.open(overlay);
  const index = route.links.get('vxlan0')?.index ?? 0;
  const rows = () =>
    route.fdb
      .list({ index })
      .flatMap(({ mac, destination }) => (destination === undefined ? [] : [`${mac} ${destination}`]))
      .sort()
      .join();
  const neighbours = () =>
    route.neighbours
      .list({ index, family: 'ipv4' })
      .map(({ ip }) => ip)
      .sort()
      .join();
  await eventually(rows, () => rows() === `02:42:0a:4d:03:04 ${two.vtep}`);

  route.fdb.add({ index, mac: '02:42:0a:4d:03:63', destination: '192.0.2.99' });
  route.neighbours.add({ index, ip: '10.77.3.99', mac: '02:42:0a:4d:03:63' });
  route.fdb.delete({ index, mac: '02:42:0a:4d:03:04', destination: two.vtep });
  await eventually(rows, () => rows() === `02:42:0a:4d:03:04 ${two.vtep}` && neighbours() === '10.77.3.4');

  // The address moves before the old host's record is removed.
  await three.driver.attach(testContainer('cc', 4, [network]));
  await eventually(rows, () => rows() === `02:42:0a:4d:03:04 ${three.vtep}`);
  await two.driver.detach(testContainer('bb', 4, []).containerId);
  await eventually(rows, () => rows() === `02:42:0a:4d:03:04 ${three.vtep}`);
  await three.driver.detach(testContainer('cc', 4, []).containerId);
  await eventually(rows, () => rows() === '' && neighbours() === '');
});

test('a killed and restarted daemon loses no packet, and keeps its peers until they publish again', async () => {
  await using underlay = new TestUnderlay('adoption');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  const network = testNetwork(4);
  const a = await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  const gone = await left.driver.attach(testContainer('a1', 5, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.4.4'));
  await using flow = await steadyFlow(a.networkNamespace, b.networkNamespace, '10.77.4.4');

  // The daemon of the left host dies, and the right host learns of it from the gossip.
  await left.driver[Symbol.asyncDispose]();
  underlay.gossip.lose(left.node, 'left');
  await sleep(100);
  left.node = underlay.gossip.node('host1-again', left.vtep);
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([a.containerId]));
  await sleep(100);
  await underlay.join(left);
  await sleep(300);

  assert.deepEqual(await flow.missing(), [], 'unanswered datagrams');
  assert.ok(!existsSync(gone.networkNamespace), 'the stopped container has no namespace');
  const adopted = left.driver.container(a.containerId);
  assert.equal(adopted?.networkNamespace, a.networkNamespace);
  assert.notEqual(adopted?.endpoints[0]?.id, a.endpoints[0]?.id, 'the record has a new key');
  const keys = [...underlay.gossip.entries.keys()].map((path) => path.split('/')[2]).sort();
  assert.deepEqual(keys, [adopted?.endpoints[0]?.id, b.endpoints[0]?.id].sort());
});

test('an adopted network loses rows without a record after the grace period', async () => {
  await using underlay = new TestUnderlay('grace');
  const host = await underlay.addHost();
  const network = testNetwork(5);
  const a = await host.driver.attach(testContainer('aa', 3, [network]));
  using overlay = NetworkNamespace.open(namespacePath(host, network));
  using route = RouteSocket.open(overlay);
  const index = route.links.get('vxlan0')?.index ?? 0;
  await host.driver[Symbol.asyncDispose]();
  route.neighbours.add({ index, ip: '10.77.5.99', mac: '02:42:0a:4d:05:63' });
  host.driver = underlay.driverFor(host, 2_000);
  await host.driver.adopt(new Set([a.containerId]));
  await underlay.join(host);
  await sleep(250);
  assert.equal(route.neighbours.list({ index, family: 'ipv4' }).length, 1, 'kept during the grace period');
  await eventually(
    () => 'not removed after the grace',
    () => route.neighbours.list({ index, family: 'ipv4' }).length === 0,
  );
});

test('rows of a lost host stay until another host gets the address', async () => {
  await using underlay = new TestUnderlay('lost');
  const [one, two, three] = [await underlay.addHost(), await underlay.addHost(), await underlay.addHost()];
  const network = testNetwork(6);
  const a = await one.driver.attach(testContainer('aa', 3, [network]));
  const b = await two.driver.attach(testContainer('bb', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.6.4'));
  underlay.gossip.lose(two.node, 'unreachable');
  await sleep(300);
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.6.4'));
  const c = await three.driver.attach(testContainer('cc', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, c.networkNamespace, '10.77.6.4'));
});

test("other hosts reach the load balancer's own address", async () => {
  await using underlay = new TestUnderlay('load-balancer');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  const network = testNetwork(7);
  await left.driver.setLoadBalancerAddresses(new Map([[network.id, { network, address: '10.77.7.8/24' }]]));
  await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  const balancer = `${left.namespaceDirectory}/lb_${network.id.slice(0, 9)}`;
  assert.ok(await reaches(b.networkNamespace, balancer, '10.77.7.8'));
  await left.driver.setLoadBalancerAddresses(new Map([[network.id, { network, address: '10.77.7.9/24' }]]));
  assert.ok(await reaches(b.networkNamespace, balancer, '10.77.7.9'));
  assert.equal(underlay.gossip.entries.size, 3);
});

test('a broken network affects neither other load balancers nor the gossip', async () => {
  await using underlay = new TestUnderlay('broken-one');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const [broken, whole] = [testNetwork(21), testNetwork(22)];
  const a = await left.driver.attach(testContainer('aa', 3, [broken, whole]));
  const b = await right.driver.attach(testContainer('bb', 4, [whole]));
  {
    using overlay = NetworkNamespace.open(namespacePath(left, broken));
    using route = RouteSocket.open(overlay);
    route.links.delete(route.links.get('br0')?.index ?? 0);
    route.links.create({ kind: 'veth', name: 'br0', peer: { name: 'no-bridge' } });
  }
  const given = new Map([
    [broken.id, { network: broken, address: '10.77.21.9/24' }],
    [whole.id, { network: whole, address: '10.77.22.9/24' }],
  ]);
  const balancer = `${left.namespaceDirectory}/${loadBalancerNamespaceName(whole.id)}`;
  await left.driver.setLoadBalancerAddresses(given);
  assert.ok(await reaches(b.networkNamespace, balancer, '10.77.22.9'));

  await left.driver[Symbol.asyncDispose]();
  underlay.gossip.lose(left.node, 'left');
  left.node = underlay.gossip.node('host1-again', left.vtep);
  left.driver = underlay.driverFor(left);
  await left.driver.adopt(new Set([a.containerId]));
  await underlay.join(left);
  assert.deepEqual([...left.node.joined].sort(), [broken.id, whole.id]);
  assert.ok(await reaches(b.networkNamespace, balancer, '10.77.22.9'));
});

test('a subnet that overlaps docker_gwbridge is refused without leftovers, and the error names both', async () => {
  await using underlay = new TestUnderlay('overlap');
  const host = await underlay.addHost();
  const network = testNetwork(8, { subnets: [{ subnet: '172.18.8.0/24', gateway: '172.18.8.1', vni: 4104 }] });
  const endpoints = [{ network, address: '172.18.8.3/24', aliases: [] }];
  await assert.rejects(host.driver.attach({ ...testContainer('aa', 3, []), endpoints, gateway: true }), {
    code: 'FailedPrecondition',
    message: /network net8: subnet 172\.18\.8\.0\/24 overlaps the subnet 172\.18\.0\.0\/16 of docker_gwbridge/,
  });
  assert.deepEqual(readdirSync(host.namespaceDirectory), []);
  assert.deepEqual(host.driver.containers(), []);
});

test('invalid networks are refused, and encrypted ones without a key or a kernel that encrypts', async () => {
  await using underlay = new TestUnderlay('refused');
  const host = await underlay.addHost();
  const encrypted = testContainer('aa', 3, [testNetwork(9, { encrypted: true })]);
  await assert.rejects(host.driver.attach(encrypted), {
    message:
      /^(network net9: this node cannot encrypt, because its kernel lacks the module (esp4|gcm)|cannot join secure network net9: encryption keys not present)$/,
  });
  const [endpoint] = testContainer('aa', 3, [testNetwork(9)]).endpoints;
  const stray = { ...encrypted, endpoints: endpoint ? [{ ...endpoint, address: '10.9.9.9/24' }] : [] };
  await assert.rejects(host.driver.attach(stray), { code: 'InvalidArgument' });
  assert.deepEqual(readdirSync(host.namespaceDirectory), []);
});

test("the MTU is 50 less than the underlay's or the network option's", async () => {
  await using underlay = new TestUnderlay('mtu', 1400);
  const host = await underlay.addHost(1400);
  const networks = [testNetwork(13), testNetwork(14, { mtu: 1300 })];
  const { networkNamespace } = await host.driver.attach(testContainer('aa', 3, networks));
  using inside = NetworkNamespace.open(networkNamespace);
  using route = RouteSocket.open(inside);
  assert.equal(route.links.get('eth0')?.mtu, 1350);
  assert.equal(route.links.get('eth1')?.mtu, 1250);
});

test("running containers get the underlay's new MTU when the daemon restarts", async () => {
  await using underlay = new TestUnderlay('mtu-change');
  const host = await underlay.addHost();
  const network = testNetwork(23);
  const { containerId, networkNamespace } = await host.driver.attach(testContainer('aa', 3, [network]));
  using route = RouteSocket.open(host.namespace);
  route.links.set(route.links.get('eth0')?.index ?? 0, { mtu: 1400 });
  await host.driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set([containerId]));
  using container = NetworkNamespace.open(networkNamespace);
  using inside = RouteSocket.open(container);
  using overlay = NetworkNamespace.open(namespacePath(host, network));
  using outside = RouteSocket.open(overlay);
  const ports = outside.links.list().filter(({ name }) => name !== 'lo');
  assert.deepEqual(
    [inside.links.get('eth0'), ...ports].map((link) => link?.mtu),
    [1350, 1350, 1350, 1350],
  );
});

test('a network of two subnets has a bridge and a tunnel for each', async () => {
  await using underlay = new TestUnderlay('two-subnets');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  const network = testNetwork(15, {
    subnets: [
      { subnet: '10.77.15.0/24', gateway: '10.77.15.1', vni: 5000 },
      { subnet: '10.77.16.0/24', gateway: '10.77.16.1', vni: 5001 },
    ],
  });
  const [endpoint] = testContainer('aa', 3, [network]).endpoints;
  assert.ok(endpoint);
  const specOf = (id: string, address: string) => ({
    ...testContainer(id, 3, []),
    endpoints: [{ ...endpoint, address }],
  });
  const a = await left.driver.attach(specOf('aa', '10.77.16.3/24'));
  const b = await right.driver.attach(specOf('bb', '10.77.16.4/24'));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.16.4'));
});

test('many containers on few networks are attached and detached at once', async () => {
  await using underlay = new TestUnderlay('many');
  const host = await underlay.addHost();
  const networks = [testNetwork(21), testNetwork(22)];
  const specs = Array.from({ length: 20 }, (_, number) =>
    testContainer(number.toString(16).padStart(4, 'a'), number + 2, networks),
  );
  await host.driver.attach(testContainer('first', 99, networks));
  const descriptors = readdirSync('/proc/self/fd').length;
  await Promise.all(specs.map((spec) => host.driver.attach(spec)));
  assert.equal(host.driver.networks()[0]?.endpoints.length, 21);
  await Promise.all(specs.map(({ containerId }) => host.driver.detach(containerId)));
  // Some descriptors that were open before may be closed now.
  assert.ok(readdirSync('/proc/self/fd').length <= descriptors);
  await host.driver.detach(testContainer('first', 99, networks).containerId);
  assert.deepEqual(readdirSync(host.namespaceDirectory), []);
});

test('docker_gwbridge leads containers to the outside, but not to each other, and lets nobody in', async () => {
  await using underlay = new TestUnderlay('gateway');
  const host = await underlay.addHost();
  const outside = await underlay.addHost();
  await outside.driver.leaveCluster({ removeGateway: true });
  using nft = Nftables.open(host.namespace);
  nft.run([{ add: { table: { family: 'ip', name: 'foreign' } } }]);
  const foreign = JSON.stringify(nft.list({ family: 'ip', name: 'foreign' }));
  const network = testNetwork(31);
  const a = await host.driver.attach(testContainer('aa', 3, [network], true));
  const b = await host.driver.attach(testContainer('bb', 4, [network], true));
  assert.deepEqual(
    [a.gateway?.address, a.gateway?.interfaceName, b.gateway?.address],
    ['172.18.0.2/16', 'eth1', '172.18.0.3/16'],
  );
  assert.equal(host.driver.gatewayNetwork()?.endpoints.length, 2);
  const ruleset = () => show(host.namespace.path, 'nft', 'list', 'ruleset');
  assert.ok(await reaches(a.networkNamespace, outside.namespace.path, outside.vtep), ruleset());
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.31.4'), 'the overlay');
  assert.equal(
    await reaches(a.networkNamespace, b.networkNamespace, '172.18.0.3', 300),
    false,
    'container to container',
  );
  using outsideRoute = RouteSocket.open(outside.namespace);
  outsideRoute.routes.add({ destination: '172.18.0.0/16', gateway: host.vtep });
  assert.equal(await reaches(outside.namespace.path, a.networkNamespace, '172.18.0.2', 300), false, 'from outside');

  // Another program deletes the table, and the driver restores it.
  nft.deleteTable({ family: 'ip', name: 'skein' });
  await eventually(ruleset, () => nft.list({ family: 'ip', name: 'skein' }).length > 0);

  await host.driver.leaveCluster({ removeGateway: true });
  assert.ok(host.driver.gatewayNetwork(), 'it stays while containers are on it');
  for (const { containerId } of [a, b]) await host.driver.detach(containerId);
  await host.driver.leaveCluster({ removeGateway: true });
  assert.equal(host.driver.gatewayNetwork(), undefined);
  using route = RouteSocket.open(host.namespace);
  assert.deepEqual(
    route.links.list().map(({ name }) => name),
    ['lo', 'eth0'],
  );
  // Forwarding stays on, and so do the rules that keep it to containers.
  assert.deepEqual(
    nft.tables().map(({ name }) => name),
    ['foreign', 'skein-guard'],
  );
  assert.equal(JSON.stringify(nft.list({ family: 'ip', name: 'foreign' })), foreign);
});

test("docker_gwbridge takes the first unused pool, and replaces another program's bridge if nothing uses it", async () => {
  await using underlay = new TestUnderlay('pools');
  const host = await underlay.addHost();
  using route = RouteSocket.open(host.namespace);
  const index = route.links.get('eth0')?.index ?? 0;
  assert.equal(host.driver.gatewayNetwork()?.subnet, '172.18.0.0/16', 'created when the node joined');
  await host.driver.leaveCluster({ removeGateway: true });
  const stranger = route.links.create({ kind: 'bridge', name: 'docker_gwbridge' });
  const user = route.links.create({ kind: 'veth', name: 'user', master: stranger.index, peer: { name: 'peer' } });
  await underlay.join(host);
  const spec = testContainer('aa', 3, [testNetwork(32)], true);
  await assert.rejects(host.driver.attach(spec), {
    code: 'FailedPrecondition',
    message: /docker_gwbridge exists, and containers of another program are on it/,
  });
  route.links.delete(user.index);
  route.routes.add({ destination: '172.18.5.0/24', index });
  route.routes.add({ destination: '172.19.0.0/16', index });
  assert.equal((await host.driver.attach(spec)).gateway?.address, '172.20.0.2/16');
});

test('a flow to the outside survives a restart of the daemon, which does not touch the firewall', async () => {
  await using underlay = new TestUnderlay('gateway-adoption');
  const host = await underlay.addHost();
  const outside = await underlay.addHost();
  const spec = testContainer('aa', 3, [testNetwork(33)], true);
  const a = await host.driver.attach(spec);
  using nft = Nftables.open(host.namespace);
  const rules = JSON.stringify(nft.list({ family: 'ip', name: 'skein' }).filter((object) => 'rule' in object));
  assert.ok(await reaches(a.networkNamespace, outside.namespace.path, outside.vtep));
  await using flow = await steadyFlow(a.networkNamespace, outside.namespace.path, outside.vtep);
  await sleep(50);
  await host.driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
  await host.driver.adopt(new Set([a.containerId]));
  await underlay.join(host);
  const again = await host.driver.attach(spec);
  assert.equal(again.gateway?.address, a.gateway?.address);
  assert.deepEqual(await flow.missing(), []);
  assert.equal(JSON.stringify(nft.list({ family: 'ip', name: 'skein' }).filter((object) => 'rule' in object)), rules);
});

test('after a kill at any point, the next daemon removes or adopts everything', async () => {
  await using underlay = new TestUnderlay('killed');
  const host = await underlay.addHost();
  await host.driver[Symbol.asyncDispose]();
  using route = RouteSocket.open(host.namespace);
  const script = fileURLToPath(new URL('./testing-churn.ts', import.meta.url));
  const { stateDirectory, namespaceDirectory, namespace, vtep } = host;
  for (let round = 0; round < 4; round++) {
    const child = spawn(
      process.execPath,
      ['--conditions=source', script, stateDirectory, namespaceDirectory, namespace.path, vtep],
      { stdio: ['ignore', 'pipe', 'inherit'] },
    );
    await once(child.stdout, 'data');
    await sleep(Math.random() * 150);
    child.kill('SIGKILL');
    await once(child, 'exit');
    const before = readdirSync(namespaceDirectory);
    host.driver = underlay.driverFor(host);
    await host.driver.adopt(new Set());
    assert.deepEqual(readdirSync(namespaceDirectory), [], `round ${round}, left by the killed one: ${before}`);
    assert.deepEqual(host.driver.networks(), []);
    await host.driver.leaveCluster({ removeGateway: true });
    assert.deepEqual(
      route.links.list().map(({ name }) => name),
      ['lo', 'eth0'],
      `round ${round}`,
    );
    await host.driver[Symbol.asyncDispose]();
  }
  host.driver = underlay.driverFor(host);
  await underlay.join(host);
  assert.ok(await host.driver.attach(testContainer('zz', 9, [testNetwork(41)], true)), 'the driver still works');
});

test("with real gossip, rows come and go with the other host's containers", async () => {
  await using underlay = new TestUnderlay('real-gossip');
  const left = await underlay.addHost();
  const right = await underlay.addHost();
  await using one = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await using two = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await one.start();
  await two.start();
  await two.bootstrap([`127.0.0.1:${one.address.port}`]);
  await left.driver.joinCluster({ gossip: one, vtep: left.vtep, dataPathPort: 4789 });
  await right.driver.joinCluster({ gossip: two, vtep: right.vtep, dataPathPort: 4789 });
  const network = testNetwork(51);
  const a = await left.driver.attach(testContainer('aa', 3, [network]));
  const b = await right.driver.attach(testContainer('bb', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.51.4', 5000));
  assert.equal(left.driver.networks()[0]?.peers.length, 2);
  await right.driver.detach(b.containerId);
  using overlay = NetworkNamespace.open(namespacePath(left, network));
  using route = RouteSocket.open(overlay);
  const index = route.links.get('vxlan0')?.index ?? 0;
  await eventually(
    () => 'the row of the removed container is still there',
    () => route.neighbours.list({ index, family: 'ipv4' }).length === 0,
  );
});
