import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  Conntrack,
  connectTcpIn,
  NetworkNamespace,
  Nftables,
  type NftObject,
  RouteSocket,
  tcpServerIn,
  udpSocketIn,
  writeSysctl,
} from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { compileRules, decideEgress, egressLabel, type Labels, modeLabel, noRules } from '../../base/policy/index.ts';
import { eventually, testSeed } from '../../base/testing.ts';
import { linkAlias, plainAddresses } from '../links/index.ts';
import { reaches } from '../links/testing.ts';
import { fingerprint } from '../nftables/index.ts';
import { detachSourceCheck } from '../overlay/guard/index.ts';
import { TestUnderlay, testContainer, testNetwork } from '../overlay/testing.ts';
import { hostShape } from './host-table.ts';
import { Egress, type EgressTask, egressObstacle } from './index.ts';

/** All of these are addresses of a namespace behind the host. */
const outside = ['203.0.113.9', '203.0.113.77', '10.20.0.9', '2001:db8:1::9', '2001:db8:1::77', 'fd20::9'];
const nodeAddresses = ['203.0.113.77', '2001:db8:1::77'];
const hostAddresses = ['203.0.113.1', '2001:db8:1::1'];
const ports = [80, 443, 8080];
const ingress = testNetwork(9, { ingress: true });

const rulesOf = (labels: Labels) =>
  compileRules({ networks: [], services: [{ name: 'web', labels, networkIds: [] }], nodeAddresses });
const only = (value: string) => rulesOf({ [egressLabel]: value });

function ip(path: string, ...commands: string[]): void {
  const input = commands.join('\n');
  const { status, stderr } = spawnSync('nsenter', [`--net=${path}`, 'ip', '-batch', '-'], { input, encoding: 'utf8' });
  assert.equal(status, 0, stderr);
}

/** A host with the tasks `web` and `free`, and a namespace that plays the outside. All echo on `ports`. */
async function stage(name: string) {
  await using stack = new AsyncDisposableStack();
  const host = await stack.use(new TestUnderlay(name, 1500, 'off', 60_000)).addHost();
  const world = stack.use(NetworkNamespace.create(join(host.namespaceDirectory, '../world'), { loopback: true }));
  stack.defer(() => NetworkNamespace.delete(world.path));
  const assign = (address: string) => `address add ${address}${address.includes(':') ? '/64 nodad' : '/24'} dev out`;
  for (const namespace of [host.namespace, world]) writeSysctl(namespace, 'net/ipv6/conf/default/accept_dad', 0);
  ip(host.namespace.path, `link add out up type veth peer name out netns ${world.path}`);
  ip(host.namespace.path, ...[...hostAddresses, '10.20.0.1', 'fd20::1'].map(assign));
  ip(world.path, 'link set out up', ...outside.map(assign));
  writeSysctl(host.namespace, 'net/ipv6/conf/all/forwarding', 1);
  // The kernel limits how often it reports a rejected datagram to one sender.
  writeSysctl(host.namespace, 'net/ipv4/icmp_ratemask', 0);
  writeSysctl(host.namespace, 'net/ipv6/icmp/ratemask', '0');
  const start = async (service: string, number: number) => {
    const container = await host.driver.attach(testContainer(service, number, [ingress], true));
    const namespace = stack.use(NetworkNamespace.open(container.networkNamespace));
    const task: EgressTask = { service, container };
    return { task, namespace, addresses: container.gateway ? plainAddresses(container.gateway) : [] };
  };
  const [web, free] = [await start('web', 3), await start('free', 4)];
  const accepted: Socket[] = [];
  const listen = async (namespace: NetworkNamespace, address: string, port: number) => {
    const server = await tcpServerIn(namespace, { address, port }, (socket) => {
      accepted.push(socket.unref());
      socket.on('error', () => socket.destroy()).pipe(socket);
    });
    const echo = await udpSocketIn(namespace, { address, port });
    echo.on('message', (message, sender) => echo.send(message, sender.port, sender.address));
    stack.defer(() => void [server.close(), echo.close()]);
  };
  for (const port of ports) {
    for (const address of outside) await listen(world, address, port);
    for (const address of hostAddresses) await listen(host.namespace, address, port);
    for (const { namespace } of [web, free])
      for (const address of ['0.0.0.0', '::']) await listen(namespace, address, port);
  }
  const daemons = stack.use(new DisposableStack());
  const open = (resyncIntervalMs = 60_000) =>
    daemons.use(new Egress({ host: host.namespace, logger: silentLogger(), resyncIntervalMs }));
  const tasks = () => [web.task, free.task];
  const egress = open();
  egress.follow(tasks);
  const kept = stack.move();
  const parts = { host, world, web, free, accepted, egress, open, tasks };
  return { ...parts, [Symbol.asyncDispose]: () => kept.disposeAsync() };
}

/** @returns false if the kernel rejects the attempt. A dropped one lets the test time out. */
async function connects(from: NetworkNamespace, address: string, port: number, protocol = 'tcp'): Promise<boolean> {
  try {
    if (protocol === 'tcp') (await connectTcpIn(from, { address, port })).destroy();
    else {
      await using socket = await udpSocketIn(from, { address: address.includes(':') ? '::' : '0.0.0.0', port: 0 });
      socket.connect(port, address, () => socket.send('knock'));
      await once(socket, 'message');
    }
    return true;
  } catch (error) {
    assert.match(String(error), /ECONNREFUSED|EHOSTUNREACH|EACCES/);
    return false;
  }
}

const tablesIn = (namespace: NetworkNamespace) => {
  using nft = Nftables.open(namespace);
  return nft.tables().filter(({ name }) => name === 'skein-egress');
};
/** Otherwise the table would seem changed whenever another program changes its own. */
function assertListedAs(listed: readonly NftObject[], written: readonly NftObject[]): void {
  assert.deepEqual(fingerprint(listed).split(/\n|(?<=\]),(?=\[)/), fingerprint(written).split(/\n|(?<=\]),(?=\[)/));
}
const limit = { timeout: 180_000 };

test('the kernel agrees with decideEgress on random rules, and counts what it does not allow', limit, async () => {
  await using here = await stage('egress-random');
  const { egress, web, host } = here;
  assert.equal(egressObstacle(host.namespace), undefined);
  let seed = testSeed() || 1;
  const pick = <Item>(items: readonly Item[]): Item => {
    seed = (seed * 48_271) % 2_147_483_647;
    return items[seed % items.length] as Item;
  };
  const targets = ['internet', 'internet', 'host', '10.0.0.0/8', '203.0.113.0/26', '203.0.113.77', '0.0.0.0/0'];
  targets.push('fd20::/16', '[2001:db8:1::9]', '::/0');
  const entry = () => pick(targets) + pick(['', ':80', ':80-443', ':443/udp', ':443-9000/udp', ':80/sctp']);
  const seen = new Set<string>();
  // Until each verdict was seen with each protocol and family.
  for (let round = 0; round < 30 || (seen.size < 12 && round < 200); round++) {
    const value = Array.from({ length: pick([0, 1, 2, 3, 5]) }, entry).join(', ') || 'none';
    const rules = rulesOf({ [egressLabel]: value, [modeLabel]: pick(['enforce', 'enforce', 'enforce', 'audit']) });
    assert.ok(rules.services.get('web')?.egress, value);
    // A socket that gets the port of an earlier one must start a new flow.
    using conntrack = Conntrack.open(host.namespace);
    conntrack.deleteMatching(({ protocol }) => protocol === 17);
    egress.setRules(rules);
    assert.deepEqual(egress.problems(), []);
    egress.takeVerdicts();
    for (const address of [...outside, ...hostAddresses]) {
      const [protocol, port] = [pick(['tcp', 'udp'] as const), pick(ports)];
      const attempt = { service: 'web', address, isHost: hostAddresses.includes(address), protocol, port };
      const { verdict } = decideEgress(rules, attempt);
      const what = `${value}: ${address} ${port}/${protocol}`;
      assert.equal(await connects(web.namespace, address, port, protocol), verdict !== 'deny', what);
      const counted = egress.takeVerdicts().map((each) => ({ ...each, count: each.count > 0 }));
      assert.deepEqual(counted, verdict === 'allow' ? [] : [{ ...attempt, verdict, count: true }], what);
      seen.add(`${verdict} ${protocol} ${address.includes(':')}`);
    }
    using nft = Nftables.open(host.namespace);
    const services = new Map([...rules.services].flatMap(([name, own]) => (own.egress ? [[name, own.egress]] : [])));
    const tasks = new Map(web.addresses.map((address) => [address, 'web']));
    const written = hostShape.objects({ services, tasks, nodes: nodeAddresses });
    assertListedAs(nft.list(hostShape.table), written);
  }
  assert.equal(seen.size, 12);
});

test('replies and other services pass, ping follows the ports, and nothing stays without a rule', limit, async () => {
  await using here = await stage('egress-replies');
  const { egress, web, free, host } = here;
  egress.setRules(only('203.0.113.9:80'));
  for (const address of web.addresses)
    for (const protocol of ['tcp', 'udp']) assert.ok(await connects(host.namespace, address, 80, protocol));
  for (const address of outside) assert.ok(await connects(free.namespace, address, 443));
  assert.deepEqual(egress.takeVerdicts(), []);
  const pings = (address: string) =>
    spawnSync('nsenter', [`--net=${web.task.container.networkNamespace}`, 'busybox', 'ping', '-c1', '-W2', address])
      .status;
  assert.deepEqual([pings('203.0.113.9'), pings('10.20.0.9')], [0, 1]);
  assert.deepEqual(egress.takeVerdicts(), [
    { service: 'web', address: '10.20.0.9', isHost: false, protocol: 'icmp', port: 0, verdict: 'deny', count: 1 },
  ]);
  egress.setRules(noRules);
  assert.deepEqual(tablesIn(host.namespace), []);
  assert.ok(await connects(web.namespace, '10.20.0.9', 80));
});

test('an audit records open connections, and enforcement closes both ends of the forbidden ones', limit, async () => {
  await using here = await stage('egress-open');
  const { egress, web, accepted } = here;
  const kept = await connectTcpIn(web.namespace, { address: 'fd20::9', port: 80 });
  kept.unref();
  const forbidden = await connectTcpIn(web.namespace, { address: '10.20.0.9', port: 443 });
  forbidden.unref();
  await eventually('both are accepted', () => accepted.length === 2);
  egress.setRules(rulesOf({ [modeLabel]: 'audit' }));
  assert.equal(egress.isSealed('web'), false);
  const audited = egress.takeVerdicts().map(({ address, port, verdict }) => `${address} ${port} ${verdict}`);
  assert.deepEqual(audited.sort(), ['10.20.0.9 443 audit', 'fd20::9 80 audit']);
  const failed = once(forbidden, 'error');
  egress.setRules(only('fd20::/64:80'));
  assert.match(String(await failed), /ECONNABORTED/);
  await eventually('the server gets a reset', () => accepted.filter(({ destroyed }) => destroyed).length === 1);
  kept.write('still here');
  assert.equal(String(await once(kept, 'data')), 'still here');
  kept.destroy();
});

test('a task cannot get around its rule with another source address', limit, async () => {
  await using here = await stage('egress-doors');
  const { egress, web, world } = here;
  const own = web.task.container.networkNamespace;
  egress.setRules(only('none'));
  assert.ok(egress.isSealed('web'));
  const { interfaceName = '' } = web.task.container.gateway ?? {};
  const [address = ''] = web.addresses;
  const [forged, gateway] = ['200', '1'].map((last) => address.replace(/\d+$/, last));
  ip(own, `address add ${forged}/32 dev ${interfaceName}`, `route add 10.20.0.9 via ${gateway} src ${forged}`);
  assert.equal(await reaches(own, world.path, '10.20.0.9', 300), false);
  egress.setRules(rulesOf({ [egressLabel]: 'none', [modeLabel]: 'audit' }));
  assert.ok(await reaches(own, world.path, '10.20.0.9'), 'an audit drops nothing');
});

test('rules outlive the daemon, and the next one adopts and repairs them', limit, async () => {
  await using here = await stage('egress-adopt');
  const { web, host } = here;
  const isOpen = () => connects(web.namespace, '203.0.113.9', 80);
  here.egress.setRules(only('host'));
  here.egress[Symbol.dispose]();
  assert.equal(await isOpen(), false);
  const next = here.open(100);
  next.setRules(only('host'));
  assert.equal(await isOpen(), false, 'before the tasks are known');
  next.follow(here.tasks);
  assert.equal(await isOpen(), false);
  using nft = Nftables.open(host.namespace);
  using route = RouteSocket.open(host.namespace);
  nft.deleteTable(hostShape.table);
  const port = route.links.list().find(({ alias }) => alias === linkAlias('gateway', web.task.container.containerId));
  detachSourceCheck({ namespace: host.namespace, index: port?.index ?? 0 });
  assert.deepEqual(next.problems(), ['the nft table skein-egress is missing', 'a port of web.1.task has no program']);
  await eventually('the repair', () => next.problems().length === 0);
  assert.equal(await isOpen(), false);
  next[Symbol.dispose]();
  const last = here.open();
  last.follow(here.tasks);
  assert.equal(await isOpen(), false, 'before the rules are known');
  last.setRules(noRules);
  assert.ok(await isOpen());
});

test('a task does not start if its rule cannot be enforced', limit, async () => {
  await using here = await stage('egress-refused');
  const { egress, host } = here;
  using nft = Nftables.open(host.namespace);
  // Only its owner can change such a table.
  nft.runText('table inet skein-egress { flags owner; }');
  egress.setRules(only('none'));
  assert.throws(() => egress.admit('web'), /cannot enforce skein.policy.egress of service web: /);
  egress.admit('free');
  nft.runText('delete table inet skein-egress');
  egress.admit('web');
  assert.equal(await connects(here.web.namespace, '203.0.113.9', 80), false);
});
