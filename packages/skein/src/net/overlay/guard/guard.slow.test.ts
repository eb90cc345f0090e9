import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import {
  attachToLink,
  BpfObject,
  connectTcpIn,
  detachFromLink,
  type LinkTarget,
  linkPrograms,
  NetworkNamespace,
  TcpConnections,
  tcpServerIn,
  udpSocketIn,
} from '@skein/netlink';
import { compileRules, fromLabel, type Labels, modeLabel, noRules, type RuleSet } from '../../../base/policy/index.ts';
import { eventually } from '../../../base/testing.ts';
import { networkNamespaceName } from '../../links/index.ts';
import { reaches } from '../../links/testing.ts';
import type { FastPathMode } from '../fast-path/index.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork } from '../testing.ts';
import { listLinks } from './links.ts';

const subnets = [1, 2].map((number) => ({
  subnet: `10.77.${number}.0/24`,
  gateway: `10.77.${number}.1`,
  vni: 4096 + number,
  ipv6: { subnet: `fd77:${number}::/64`, gateway: `fd77:${number}::1` },
}));
const network = testNetwork(1, { subnets });
const port = 80;

interface Container {
  readonly name: string;
  readonly id: string;
  readonly path: string;
  readonly ipv4: string;
  readonly ipv6: string;
}

function rulesOf(labels: Labels, services: Record<string, Labels> = {}): RuleSet {
  return compileRules({
    networks: [{ id: network.id, name: network.name, labels }],
    services: Object.entries(services).map(([name, own]) => ({ name, labels: own, networkIds: [network.id] })),
    nodeAddresses: [],
  });
}
const onlyProxy = rulesOf({ [fromLabel]: 'proxy' });

async function start(host: TestHost, name: string, number: number, subnet = 1): Promise<Container> {
  const [ipv4, ipv6] = [`10.77.${subnet}.${number}`, `fd77:${subnet}::${number}`];
  const { networkNamespace: path, containerId: id } = await host.driver.attach({
    ...testContainer(`c${number}`, number, []),
    member: { name, stack: '', standalone: false },
    endpoints: [{ network, address: `${ipv4}/24`, ipv6Address: `${ipv6}/64`, aliases: [] }],
  });
  return { name, id, path, ipv4, ipv6 };
}

/** Two hosts: `proxy` and `shop` are on the first, `blog` is on the second. All listen on TCP port 80, and echo. */
async function stage(name: string, mode: FastPathMode, rules: RuleSet, resyncMs = 60_000) {
  await using stack = new AsyncDisposableStack();
  const underlay = stack.use(new TestUnderlay(name, 1500, mode, resyncMs));
  const [one, two] = [await underlay.addHost(), await underlay.addHost()];
  const setRules = (next: RuleSet) => Promise.all([one, two].map(({ driver }) => driver.setRules(next)));
  await setRules(rules);
  const [proxy, shop, blog] = [await start(one, 'proxy', 3), await start(one, 'shop', 4), await start(two, 'blog', 5)];
  for (const { path } of [proxy, shop, blog]) {
    using namespace = NetworkNamespace.open(path);
    for (const address of ['0.0.0.0', '::']) {
      const server = await tcpServerIn(namespace, { address, port }, (socket) => {
        socket.unref();
        socket.on('error', () => socket.destroy()).pipe(socket);
      });
      stack.defer(() => void server.close());
    }
  }
  assert.ok(await reaches(proxy.path, blog.path, blog.ipv4));
  const kept = stack.move();
  return { underlay, one, two, proxy, shop, blog, setRules, [Symbol.asyncDispose]: () => kept.disposeAsync() };
}

async function connect(from: Container, address: string, timeoutMs = 20_000): Promise<Socket> {
  using namespace = NetworkNamespace.open(from.path);
  return await connectTcpIn(namespace, { address, port, timeoutMs });
}

async function echoes(socket: Socket): Promise<void> {
  socket.write('hello');
  await once(socket, 'data', { signal: AbortSignal.timeout(20_000) });
}

async function assertConnects(from: Container, address: string): Promise<void> {
  const socket = await connect(from, address);
  await echoes(socket);
  socket.destroy();
}

const verdictsOf = ({ driver }: TestHost): string[] =>
  driver
    .takeVerdicts()
    .map((each) => `${each.verdict} ${each.client.name} ${each.server.name} ${each.protocol} ${each.port}`);

/** Tries until the client's host has counted the denial. */
async function assertDenied(host: TestHost, from: Container, to: Container, address: string): Promise<void> {
  verdictsOf(host);
  await eventually(`a denial from ${from.name} to ${address}`, async () => {
    await assert.rejects(connect(from, address, 50));
    return verdictsOf(host).includes(`deny ${from.name} ${to.name} tcp ${port}`);
  });
}

/** Runs `action` on each link of the network's namespace. */
function onLinks<T>(host: TestHost, action: (target: LinkTarget, name: string) => T): T[] {
  using namespace = NetworkNamespace.open(`${host.namespaceDirectory}/${networkNamespaceName(network.id)}`);
  return listLinks(namespace).map(({ index, name }) => action({ namespace, index, direction: 'ingress' }, name));
}

function programsOf(host: TestHost): string[] {
  const all = onLinks(host, (target, name) => {
    using opened = new DisposableStack();
    const names = linkPrograms(target).map((program) => opened.use(program).name);
    return names.length === 0 ? [] : [`${name.replace(/^veth.*/, 'port')}: ${names.join(' ')}`];
  });
  return [...new Set(all.flat())].sort();
}
const guardedPrograms = [
  'gate0: skein_policy_in skein_enter',
  'port: skein_policy skein_send',
  'vxlan0: skein_policy_in',
  'vxlan1: skein_policy_in',
];

async function echoesFragments(from: Container, to: Container, address: string): Promise<void> {
  using source = NetworkNamespace.open(from.path);
  using target = NetworkNamespace.open(to.path);
  const any = { address: address.includes(':') ? '::' : '0.0.0.0', port: 0 };
  await using server = await udpSocketIn(target, any);
  await using client = await udpSocketIn(source, any);
  server.on('message', (message, sender) => server.send(message, sender.port, sender.address));
  client.send(Buffer.alloc(5000), (server.address() as AddressInfo).port, address);
  const [reply] = await once(client, 'message', { signal: AbortSignal.timeout(20_000) });
  assert.equal(reply.length, 5000);
}

for (const mode of ['auto', 'clsact', 'off'] as const) {
  test(`fast path ${mode}: only the proxy reaches the applications, in both families and across subnets`, async () => {
    await using lab = await stage(`guard-${mode}`, mode, onlyProxy);
    const { one, two, proxy, shop, blog } = lab;
    const far = await start(two, 'wiki', 6, 2);
    for (const family of ['ipv4', 'ipv6'] as const) {
      for (const server of [shop, blog]) await assertConnects(proxy, server[family]);
      for (const server of [shop, blog, far]) {
        assert.ok(await reaches(proxy.path, server.path, server[family]), `UDP to ${server[family]}`);
        await echoesFragments(proxy, server, server[family]);
      }
      for (const server of [proxy, blog, far]) await assertDenied(one, shop, server, server[family]);
      await assertDenied(two, blog, shop, shop[family]);
    }
    if (mode !== 'off') assert.deepEqual(programsOf(one), guardedPrograms);
    const refused = { forgedSource: 0, unknownSource: 0, unknownDestination: 0, unsupported: 0 };
    assert.deepEqual(one.driver.guards(), [{ networkId: network.id, enforced: true, problems: [], refused }]);

    // The server's host does not rely on the client's.
    await one.driver.setRules(noRules);
    for (const address of [blog.ipv4, blog.ipv6]) await assertDenied(two, shop, blog, address);
    assert.doesNotMatch(programsOf(one).join(), /policy/);
  });
}

test('a change of rules closes the connections that it forbids, and loses no allowed datagram', async () => {
  await using lab = await stage('guard-change', 'auto', noRules);
  const { one, two, proxy, shop, blog, setRules } = lab;
  assert.doesNotMatch(programsOf(one).join(), /policy/);
  assert.deepEqual(one.driver.guards(), []);
  const [allowed, forbidden] = [await connect(proxy, blog.ipv4), await connect(shop, blog.ipv6)];
  const closed = once(forbidden, 'error', { signal: AbortSignal.timeout(60_000) });
  await Promise.all([allowed, forbidden].map(echoes));

  await setRules(rulesOf({ [fromLabel]: 'proxy', [modeLabel]: 'audit' }));
  await echoes(forbidden);
  assert.deepEqual([verdictsOf(one), verdictsOf(two)], [[], ['audit shop blog tcp 80']], 'the open connection');
  await assertConnects(shop, blog.ipv4);
  assert.deepEqual([verdictsOf(one), verdictsOf(two)], [['audit shop blog tcp 80'], []], 'a new one');

  await setRules(noRules);
  await using flow = await steadyFlow(proxy.path, blog.path, blog.ipv4, 53);
  assert.ok(await reaches(shop.path, blog.path, blog.ipv4));
  // `shop` stays open, so only the direction of the connection forbids it.
  await setRules(rulesOf({}, { blog: { [fromLabel]: 'proxy' } }));
  await closed;
  await setRules(
    rulesOf({ [fromLabel]: 'none' }, { blog: { [fromLabel]: 'proxy:53/udp, proxy:80, proxy:8000-9000' } }),
  );
  await echoes(allowed);
  allowed.destroy();
  assert.deepEqual(await flow.missing(), []);
});

test('the rules hold without a daemon, and the next one keeps its peers until the gossip is complete', async () => {
  await using lab = await stage('guard-restart', 'auto', onlyProxy);
  const { underlay, one, two, proxy, shop, blog } = lab;
  await using flow = await steadyFlow(proxy.path, blog.path, blog.ipv4);
  await one.driver.setRules(rulesOf({ [fromLabel]: 'proxy, shop' }));
  await two.driver[Symbol.asyncDispose]();
  await assertConnects(proxy, blog.ipv6);
  await assert.rejects(connect(shop, blog.ipv4, 300));

  two.driver = underlay.driverFor(two, 50);
  await two.driver.adopt(new Set([blog.id]));
  await assert.rejects(connect(shop, blog.ipv4, 300), 'the rules have not arrived');
  await two.driver.setRules(rulesOf({ [fromLabel]: 'proxy, shop' }));
  assert.deepEqual(verdictsOf(two), ['deny shop blog tcp 80']);
  await assertConnects(shop, blog.ipv4);
  assert.deepEqual(two.driver.guards()[0]?.problems, []);

  await one.driver.detach(shop.id);
  underlay.gossip.lose(two.node, 'left');
  two.node = underlay.gossip.node('host2-again', two.vtep);
  await underlay.join(two);
  const addresses = (): number =>
    Math.max(
      ...onLinks(two, (target) => {
        using opened = new DisposableStack();
        const maps = linkPrograms(target).flatMap((program) => opened.use(program).maps());
        return (
          maps
            .map((map) => opened.use(map))
            .find(({ spec }) => spec.name === 'members')
            ?.entries().length ?? 0
        );
      }),
    );
  await eventually('shop is forgotten', () => addresses() === 4);
  assert.deepEqual(await flow.missing(), []);

  // A daemon removes the programs of a network that has lost its rules meanwhile.
  await two.driver[Symbol.asyncDispose]();
  two.driver = underlay.driverFor(two);
  await two.driver.setRules(noRules);
  await two.driver.adopt(new Set([blog.id]));
  assert.doesNotMatch(programsOf(two).join(), /policy/);
});

test('a container on a guarded network starts only when its record was sent to the other hosts', async (t) => {
  await using underlay = new TestUnderlay('guard-spread');
  const host = await underlay.addHost();
  const steps: string[] = [];
  t.mock.method(host.node, 'sendEntry', async () => {
    await turn();
    steps.push('sent');
  });
  steps.push((await start(host, 'open', 3)).name);
  await host.driver.setRules(onlyProxy);
  steps.push((await start(host, 'guarded', 4)).name);
  assert.deepEqual(steps, ['open', 'sent', 'guarded']);
});

test('missing and late programs and changed maps are reported and repaired', async () => {
  await using lab = await stage('guard-repair', 'auto', onlyProxy, 100);
  const { one, shop, blog } = lab;
  await eventually('the fast path', () => programsOf(one).join() === guardedPrograms.join());
  onLinks(one, (target, name) => {
    using opened = new DisposableStack();
    const [program] = linkPrograms(target).map((each) => opened.use(each));
    if (program === undefined || !['gate0', 'vxlan0'].includes(name)) return;
    detachFromLink(target, program.name);
    if (name === 'gate0') attachToLink(target, program, 'clsact', 'last');
    const pairs = program
      .maps()
      .map((map) => opened.use(map))
      .find(({ spec }) => spec.name === 'pairs');
    for (const [key] of pairs?.entries() ?? []) pairs?.delete(key);
  });
  assert.deepEqual(one.driver.guards()[0]?.problems.toSorted(), [
    'another program has changed the map pairs',
    'link vxlan0 lacks the program that enforces the rules',
    'the fast path runs before the rules on link gate0',
  ]);
  await eventually('the repair', () => one.driver.guards()[0]?.problems.length === 0);
  assert.deepEqual(programsOf(one), guardedPrograms);
  await assertDenied(one, shop, blog, blog.ipv4);
});

test('a host that cannot load the programs says why, and gives no container a port', async (t) => {
  await using underlay = new TestUnderlay('guard-load');
  const host = await underlay.addHost();
  const load = t.mock.method(BpfObject.prototype, 'loadProgram', () => {
    throw new Error('BPF_PROG_LOAD: EPERM');
  });
  const reason = /cannot enforce skein.policy.from of network net1 on this node: BPF_PROG_LOAD: EPERM/;
  await host.driver.setRules(onlyProxy);
  await assert.rejects(start(host, 'shop', 4), reason);
  assert.deepEqual([host.driver.containers(), host.driver.networks()], [[], []]);

  await host.driver.setRules(noRules);
  await start(host, 'shop', 4);
  await assert.rejects(host.driver.setRules(onlyProxy), reason);
  await assert.rejects(start(host, 'blog', 5), reason);
  assert.deepEqual(host.driver.guards()[0]?.problems, ['BPF_PROG_LOAD: EPERM']);
  load.mock.restore();
  await eventually('the repair', () => host.driver.guards()[0]?.problems.length === 0);
});

test('a forbidden connection that could not be closed is reported, and closed by the next repair', async (t) => {
  await using lab = await stage('guard-retry', 'off', noRules, 100);
  const { two, shop, blog, setRules } = lab;
  const fail = (): never => {
    throw new Error('ENOMEM');
  };
  const faults = {
    closing: () => t.mock.method(TcpConnections.prototype, 'end', fail),
    loading: () => t.mock.method(BpfObject.prototype, 'loadProgram', fail),
  };
  for (const [step, inject] of Object.entries(faults)) {
    await setRules(noRules);
    const forbidden = await connect(shop, blog.ipv4);
    forbidden.on('error', () => forbidden.destroy());
    await echoes(forbidden);
    const fault = inject();
    await Promise.allSettled([lab.one, two].map(({ driver }) => driver.setRules(onlyProxy)));
    assert.match(two.driver.guards()[0]?.problems.join() ?? '', /ENOMEM/, step);
    fault.mock.restore();
    await eventually(`the end of the connection after a failure in ${step}`, () => forbidden.destroyed);
    await eventually('no problem is left', () => two.driver.guards()[0]?.problems.length === 0);
  }
});
