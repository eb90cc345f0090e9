/** A trace between two hosts in one process finds the faults of labs in the kernel's tables and rules. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, Nftables, RouteSocket, tcpServerIn } from '@skein/netlink';
import { newHexId, silentLogger } from '../../base/index.ts';
import { encodeRecord, endpointTable, recordOf } from '../../net/discovery/records.ts';
import { networkNamespaceName, vethName } from '../../net/links/index.ts';
import { type TestHost, TestUnderlay, testContainer, testNetwork } from '../../net/overlay/testing.ts';
import type { OverlayContainer, OverlayNetwork } from '../../net/overlay/types.ts';
import { type TracedNode, type TraceReport, Tracer } from '../../observe/index.ts';
import { Prober, type Question } from '../../observe/trace/prober.ts';
import type { JsonValue, NodeQueries, QuestionHandler } from '../../swarm/rpc/index.ts';
import type { ContainerPlace, Way } from './places.ts';
import { ruleFaults } from './rules.ts';
import { tableFaults } from './tables.ts';

const port = 8080;

/** Fault → where the trace must stop. */
const expected: Readonly<Record<string, readonly [node: string, place: string, text: RegExp]>> = {
  'output-rule': ['host1', 'firewall', /chain OUTPUT, handle \d+.*ip daddr 10\.77\.\d+\.4 drop/s],
  'route-removed': ['host1', 'route', /no route to 10\.77\.\d+\.4/],
  'row-deleted': ['host1', 'peer row', /no row for 10\.77\.\d+\.4.*should be 192\.0\.2\.6 \(host2\)/s],
  'row-wrong': ['host1', 'peer row', /points to 172\.31\.1\.1.*should be 192\.0\.2\.6 \(host2\)/s],
  'host-rule': ['host1', 'firewall', /chain OUTPUT, handle \d+.*ip daddr 192\.0\.2\.6 udp dport 4789 drop/s],
  'silent-vtep': ['host1', 'underlay', /no host answers ARP for 192\.0\.2\.6/],
  'tunnel-blocked': ['host2', 'underlay', /from 192\.0\.2\.5 does not arrive/],
  'small-mtu': ['host2', 'underlay', /largest packet received: 1300 bytes/],
  'wrong-vni': ['host2', 'tunnel', /has VXLAN \d+.*should be VXLAN/s],
  'wrong-mac': ['host2', 'eth0', /has the MAC address .*:fe.*should be 02:42/s],
  'input-rule': ['host2', 'firewall', /chain INPUT, handle \d+.*ip saddr 10\.77\.\d+\.3 drop/s],
  'return-row-deleted': ['host2', 'peer row', /no row for 10\.77\.\d+\.3.*should be 192\.0\.2\.5 \(host1\)/s],
};

/** The hosts ask each other without a network. */
class TestQueries {
  readonly #handlers = new Map<string, Map<string, QuestionHandler>>();

  of(name: string): NodeQueries {
    const own = new Map<string, QuestionHandler>();
    this.#handlers.set(name, own);
    return {
      answer: (question, handler) => own.set(question, handler),
      ask: async (node, question, request, signal): Promise<JsonValue> => {
        const handler = this.#handlers.get(node)?.get(question) ?? assert.fail(`${node} does not answer ${question}`);
        const caller = { nodeId: name, manager: true, mayAskAbout: () => true };
        return JSON.parse(JSON.stringify(await handler(request, caller, signal))) as JsonValue;
      },
      nodes: () => [],
    };
  }
}

function tracerOf(host: TestHost, underlay: TestUnderlay, queries: TestQueries): Tracer {
  const nodes = underlay.hosts.map(
    ({ name, vtep }): TracedNode => ({ nodeId: name, hostname: name, address: vtep, isThis: name === host.name }),
  );
  const traced = {
    hostname: host.name,
    host: host.namespace,
    networkNamespace: (networkId: string) => `${host.namespaceDirectory}/${networkNamespaceName(networkId)}`,
    overlay: host.driver,
    containers: () => [],
    records: (table: string, networkId: string) => host.node.entries(table, networkId),
    nodeOf: (owner: string) => nodes.find(({ hostname }) => hostname === owner) ?? assert.fail(owner),
    nodes: () => nodes,
    wrongBalances: () => [],
    queries: queries.of(host.name),
    logger: silentLogger(),
  };
  return new Tracer(traced, () => undefined);
}

function placeOf(
  host: TestHost,
  { containerId, containerName, networkNamespace, endpoints }: OverlayContainer,
): ContainerPlace {
  const [endpoint = assert.fail()] = endpoints;
  const { network, id, mac, interfaceName, address } = endpoint;
  return {
    host: { name: host.name, networkNamespace: host.namespace.path } as ContainerPlace['host'],
    name: containerName,
    containerId,
    image: '',
    namespace: networkNamespace,
    overlayNamespace: `${host.namespaceDirectory}/${networkNamespaceName(network.id)}`,
    networkId: network.id,
    networkName: network.name,
    endpointId: id,
    address: address.replace(/\/.*/, ''),
    mac,
    interfaceName,
    portName: vethName(id),
    vtep: host.vtep,
    vni: network.subnets[0]?.vni ?? 0,
  };
}

describe('each fault is found where it is', { concurrency: true }, () => {
  for (const [index, mode] of (['auto', 'off'] as const).entries())
    test(`with the fast path ${mode}`, () => findFaults(index, mode));
});

/** Starts task 1 of a service on a host, and publishes its record. */
async function addTask(
  { driver, node }: TestHost,
  hostNumber: number,
  serviceName: string,
  network: OverlayNetwork,
): Promise<OverlayContainer> {
  const name = `${serviceName}.1.${String(hostNumber).padStart(25, '0')}`;
  const spec = testContainer(`c${hostNumber}`, hostNumber, [network]);
  const container = await driver.attach({ ...spec, containerName: name });
  const [endpoint = assert.fail()] = container.endpoints;
  const endpointIp = endpoint.address.replace(/\/.*/, '');
  const described = { id: newHexId(), networkId: network.id, name, serviceName, serviceId: serviceName };
  const record = recordOf(
    { ...described, virtualIp: '', endpointIp, ingressPorts: [], aliases: [], taskAliases: [] },
    false,
  );
  node.createEntry(endpointTable, network.id, endpoint.id, encodeRecord(record));
  return container;
}

async function findFaults(index: number, mode: 'auto' | 'off'): Promise<void> {
  const network = testNetwork(200 + index);
  await using underlay = new TestUnderlay(`faults-${mode}`, 1500, mode);
  const hosts = [await underlay.addHost(), await underlay.addHost()] as const;
  using middle = NetworkNamespace.open(join(dirname(hosts[0].namespace.path), 'underlay'));
  using links = RouteSocket.open(middle);
  for (const { name } of hosts) links.links.set(links.links.get(name)?.index ?? 0, { name: `to-${name}` });
  const containers = await Promise.all([addTask(hosts[0], 3, 'client', network), addTask(hosts[1], 4, 'web', network)]);
  const [client = assert.fail(), web = assert.fail()] = containers;
  using target = NetworkNamespace.open(web.networkNamespace);
  const server = await tcpServerIn(target, { address: '0.0.0.0', port }, () => assert.fail('a program noticed'));
  using closing = new DisposableStack();
  closing.defer(() => server.close());
  const queries = new TestQueries();
  const [tracer] = hosts.map((host) => tracerOf(host, underlay, queries));
  const trace = () =>
    tracer?.trace({ source: 'client.1', target: 'web.1', port }, AbortSignal.timeout(30_000)) ?? assert.fail();
  const way = {
    lab: { host: () => ({ networkNamespace: middle.path }) },
    from: placeOf(hosts[0], client),
    to: placeOf(hosts[1], web),
  } as unknown as Way;
  const untilHealthy = async (after: string): Promise<void> => {
    for (let tries = 0; ; tries++) {
      const report = await trace();
      if (report.state === 'ok') return;
      if (tries === 5) assert.fail(`${after}: ${JSON.stringify(report, null, 1)}`);
    }
  };
  const problems: string[] = [];
  await untilHealthy('at first');
  for (const fault of [...tableFaults, ...ruleFaults]) {
    const [node, place, text] = expected[fault.name] ?? assert.fail(`${fault.name} is not tested`);
    for (const { driver } of hosts) driver.pauseRepairs(true);
    const saved = await fault.inject(way);
    const report = await trace();
    const lost = report.tasks[0]?.cause?.hops.at(-1);
    const words = [lost?.text, ...(lost?.details ?? [])].join('\n');
    // Netfilter does not see packets of the fast path.
    const isHarmless = fault.name === 'host-rule' && mode === 'auto' && report.state === 'ok';
    const isFound = lost?.state === 'here' && lost.node === node && lost.place === place && text.test(words);
    if (!isFound && !isHarmless) problems.push(`${fault.name}: ${JSON.stringify(report.tasks, null, 1)}`);
    await fault.remove(way, saved);
    for (const { driver } of hosts) driver.pauseRepairs(false);
    await untilHealthy(`after ${fault.name}`);
  }
  assert.deepEqual(problems, [], problems.join('\n'));
}

describe('a trace to several tasks', () => {
  const network = testNetwork(202);
  const underlay = new TestUnderlay('faults-tasks');
  after(() => underlay[Symbol.asyncDispose]());
  let client: OverlayContainer;
  const webs: OverlayContainer[] = [];
  /** nsfs file of the client's host. */
  let path: string;
  let trace: (signal?: AbortSignal, source?: string) => Promise<TraceReport>;
  before(async () => {
    const hosts = [await underlay.addHost(), await underlay.addHost()] as const;
    path = hosts[0].namespace.path;
    client = await addTask(hosts[0], 3, 'client', network);
    for (const number of [4, 5]) webs.push(await addTask(hosts[1], number, 'web', network));
    const queries = new TestQueries();
    const [tracer = assert.fail()] = hosts.map((host) => tracerOf(host, underlay, queries));
    trace = (signal = AbortSignal.timeout(30_000), source = 'client.1') =>
      tracer.trace({ source, target: 'web.1' }, signal);
  });

  /** Drops all probes in the namespace of the client until the result is disposed. */
  function dropProbes(): Disposable {
    using opened = new DisposableStack();
    const nft = opened.use(Nftables.open(opened.use(NetworkNamespace.open(client.networkNamespace))));
    nft.runText('table ip foreign {\n chain out {\n type filter hook output priority 0\n tcp dport 9 drop\n }\n}\n');
    opened.defer(() => nft.deleteTable({ family: 'ip', name: 'foreign' }));
    return opened.move();
  }

  test('ends as soon as all have replied', async () => {
    const times: number[] = [];
    for (let tries = 0; tries < 5; tries++) times.push((await trace()).milliseconds);
    // Probes without a reply cost 300 ms.
    assert.ok(Math.min(...times) < 150, `${times.join(', ')} ms`);
  });

  test('waits for replies that take more than 300 ms', async () => {
    // Each full-size packet occupies the link for 200 ms.
    const slow = ['root', 'tbf', 'rate', '60kbit', 'burst', '1600', 'limit', '100000'];
    const command = (action: string, ...words: string[]) =>
      spawnSync('nsenter', [`--net=${path}`, 'tc', 'qdisc', action, 'dev', 'eth0', ...words], { encoding: 'utf8' });
    const { stderr, status } = command('add', ...slow);
    assert.equal(status, 0, stderr);
    const { tasks, state } = await trace();
    command('delete', 'root');
    assert.equal(state, 'ok', JSON.stringify(tasks, null, 1));
  });

  test('names the rule that drops the packets to each', async () => {
    using _rule = dropProbes();
    const { tasks } = await trace();
    const rules = tasks.map(({ cause }) =>
      cause?.hops
        .at(-1)
        ?.details?.join(': ')
        .replace(/handle \d+/, 'handle N'),
    );
    const rule = 'table ip foreign, chain out, handle N: tcp dport 9 drop';
    assert.deepEqual(rules, [rule, rule], JSON.stringify(tasks, null, 1));
  });

  /** Traces while a rule in each target drops the probes, and expects these rules as the causes. */
  async function assertBlamesTargets(): Promise<void> {
    using opened = new DisposableStack();
    for (const { networkNamespace } of webs) {
      const nft = opened.use(Nftables.open(opened.use(NetworkNamespace.open(networkNamespace))));
      nft.runText('table ip foreign {\n chain in {\n type filter hook input priority 0\n tcp dport 9 drop\n }\n}\n');
      opened.defer(() => nft.deleteTable({ family: 'ip', name: 'foreign' }));
    }
    const { tasks } = await trace();
    const rules = tasks.map(({ cause }) => cause?.hops.at(-1)?.details?.at(-1));
    assert.deepEqual(rules, ['tcp dport 9 drop', 'tcp dport 9 drop'], JSON.stringify(tasks, null, 1));
  }

  test('blames no firewall if the source pauses while the other host watches', async (t) => {
    // No probe leaves until the first watches have ended.
    const { ask } = Prober.prototype;
    let pause: Promise<void> | undefined;
    t.mock.method(Prober.prototype, 'ask', async function (this: Prober, questions: Question[], timeoutMs: number) {
      const isRepetition = timeoutMs < 100;
      if (isRepetition) pause ??= sleep(1_500);
      await pause;
      return ask.call(this, questions, timeoutMs);
    });
    await assertBlamesTargets();
  });

  test('asks again if the source pauses until the answer is late', async (t) => {
    const { ask } = Prober.prototype;
    let hasPaused = false;
    t.mock.method(Prober.prototype, 'ask', function (this: Prober, questions: Question[], timeoutMs: number) {
      if (timeoutMs < 100 && !hasPaused) {
        hasPaused = true;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_600);
      }
      return ask.call(this, questions, timeoutMs);
    });
    await assertBlamesTargets();
  });

  test('names a rule of the source although the source pauses in every watch', async (t) => {
    using _rule = dropProbes();
    const { ask } = Prober.prototype;
    t.mock.method(Prober.prototype, 'ask', async function (this: Prober, questions: Question[], timeoutMs: number) {
      await sleep(timeoutMs < 100 ? 900 : 0);
      return ask.call(this, questions, timeoutMs);
    });
    const { tasks } = await trace();
    const fix = 'change this rule; Skein did not create it';
    assert.deepEqual(
      tasks.map(({ cause }) => cause?.fix),
      [fix, fix],
      JSON.stringify(tasks, null, 1),
    );
  });

  test('ends without an unhandled rejection, which would end the daemon, if the caller gives up', async () => {
    using _rule = dropProbes();
    await assert.rejects(trace(AbortSignal.timeout(500)), { name: 'AbortError' });
    await sleep(500);
  });

  test('says that the interface of the source is down', async () => {
    using namespace = NetworkNamespace.open(client.networkNamespace);
    using routes = RouteSocket.open(namespace);
    const index = routes.links.get('eth0')?.index ?? 0;
    routes.links.set(index, { up: false });
    const { tasks } = await trace();
    routes.links.set(index, { up: true });
    const places = tasks.map(({ cause }) => cause?.hops.at(-1)?.text);
    assert.deepEqual(places, ['interface eth0 is down', 'interface eth0 is down']);
  });
});
