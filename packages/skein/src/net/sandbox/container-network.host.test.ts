import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connectTcpIn, NetworkNamespace, Nftables, RouteSocket, tcpServerIn } from '@skein/netlink';
import { EventBus, silentLogger } from '../../base/index.ts';
import { noRules } from '../../base/policy/index.ts';
import { createLoadBalancer } from '../balancer/index.ts';
import { localDiscovery } from '../discovery/testing.ts';
import { Egress } from '../egress/index.ts';
import { NodeNetworks } from '../local/index.ts';
import { type TestHost, TestUnderlay, testNetwork } from '../overlay/testing.ts';
import { ContainerNetwork } from './container-network.ts';
import { ContainerNamespaces } from './namespaces.ts';
import { SandboxRecords } from './records.ts';
import type { ContainerNetworkSpec, NetworkPlace, ServiceMembership } from './types.ts';

const logger = silentLogger();
const defaultId = 'd'.repeat(64);
const service: ServiceMembership = { id: 's', name: 'web', virtualIps: [], ingressPorts: [], hidesClients: false };
const onBridge: NetworkPlace = {
  kind: 'bridge',
  networkId: defaultId,
  request: { aliases: [], ipv4Address: '', mac: '' },
};
const onOverlay: NetworkPlace = { kind: 'overlay', network: testNetwork(91), address: '10.77.91.3/24', aliases: [] };

function specOf(id: string, more: Partial<ContainerNetworkSpec>): ContainerNetworkSpec {
  return {
    containerId: id.repeat(64),
    containerName: id,
    hostname: id,
    networks: [],
    settings: {},
    exposedPorts: [],
    filtersPackets: false,
    ...more,
  };
}

/** One life of a daemon on the host. */
async function daemonOn({ underlay, host }: Scene, running: string[] = []) {
  const parts = new AsyncDisposableStack();
  await host.driver[Symbol.asyncDispose]();
  host.driver = underlay.driverFor(host);
  const { namespace, driver: overlay } = host;
  const hostFirewall = { forward: () => undefined, release: () => undefined };
  const stateDirectory = join(host.stateDirectory, 'bridges');
  const events = new EventBus();
  const nodeNetworks = parts.use(
    new NodeNetworks({ host: namespace, hostFirewall, stateDirectory, defaultId, events, logger }),
  );
  const discovery = parts.use(localDiscovery(namespace));
  const network = new ContainerNetwork({
    stateDirectory: join(host.stateDirectory, 'containers'),
    host: namespace,
    namespaces: new ContainerNamespaces(`${host.namespaceDirectory}-containers`),
    overlay,
    nodeNetworks,
    discovery,
    balancer: parts.use(createLoadBalancer({ logger, hostNamespace: namespace })),
    egress: parts.use(new Egress({ host: namespace, logger })),
    hostResolver: () => ({ nameservers: [], search: [], options: [] }),
    logger,
  });
  parts.use(network);
  await network.adopt(new Set(running));
  await network.setEgressRules(noRules);
  await underlay.join(host);
  return { network, discovery, [Symbol.asyncDispose]: () => parts.disposeAsync() };
}

interface Scene {
  readonly underlay: TestUnderlay;
  readonly host: TestHost;
}

async function scene(context: TestContext, name: string): Promise<Scene> {
  const underlay = new TestUnderlay(name);
  context.after(() => underlay[Symbol.asyncDispose]());
  return { underlay, host: await underlay.addHost() };
}

const tablesOf = (host: TestHost): string[] => {
  using nft = Nftables.open(host.namespace);
  return nft.tables().map(({ name }) => name);
};
const interfacesIn = (path: string): string[] => {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  return route.links.list().map((link) => link.name);
};

test('host-gateway works for tasks as for standalone containers', async (context) => {
  await using daemon = await daemonOn(await scene(context, 'gateway'));
  const settings = { ExtraHosts: ['host.docker.internal:host-gateway'] };
  for (const spec of [
    specOf('a', { service, networks: [onOverlay], settings }),
    specOf('b', { networks: [onBridge], settings }),
  ]) {
    const { hosts } = await daemon.network.up(spec);
    assert.match(hosts, /^172\.17\.0\.1\thost\.docker\.internal$/m);
    await daemon.network.down(spec.containerId);
  }
});

test('a restarted daemon adopts the networks and ports of running containers, and removes all others', async (context) => {
  const place = await scene(context, 'adopt');
  const { host } = place;
  const settings = { PortBindings: { '80/tcp': [{ HostIp: '', HostPort: '' }] } };
  const [stays, task, goes] = [
    specOf('a', { networks: [onBridge, onOverlay], settings }),
    specOf('b', { service, settings }),
    specOf('c', { networks: [onBridge], settings }),
  ];
  const before = [];
  {
    await using daemon = await daemonOn(place);
    for (const spec of [stays, task, goes]) {
      const { networkNamespace } = await daemon.network.up(spec);
      await daemon.network.openPorts(spec.containerId);
      before.push({ ports: daemon.network.ports(spec.containerId), networkNamespace });
    }
    assert.deepEqual(interfacesIn(before[0]?.networkNamespace ?? '').sort(), ['eth0', 'eth1', 'lo']);
  }
  await using daemon = await daemonOn(place, [stays.containerId, task.containerId]);
  const { network } = daemon;
  assert.deepEqual(network.nodeEndpoints(defaultId).length, 1);
  assert.equal(network.isUp(goes.containerId), false);
  assert.equal(NetworkNamespace.exists(before[2]?.networkNamespace ?? ''), false);
  for (const [index, spec] of [stays, task].entries()) {
    const { networkNamespace } = await network.up(spec);
    assert.equal(networkNamespace, before[index]?.networkNamespace);
    const [port] = network.ports(spec.containerId);
    assert.ok(port && port.hostPort > 0);
    assert.deepEqual([port], before[index]?.ports);
    await assert.rejects(tcpServerIn(host.namespace, { address: '127.0.0.1', port: port.hostPort }), /EADDRINUSE/);
  }
  assert.ok(tablesOf(host).includes('skein-published'));
  for (const { containerId } of [stays, task]) await network.down(containerId);
  assert.ok(!tablesOf(host).includes('skein-published'));
  assert.deepEqual(network.nodeEndpoints(defaultId), []);
});

test('a running container can be connected and disconnected, and its other interfaces stay', async (context) => {
  await using daemon = await daemonOn(await scene(context, 'change'));
  const { networkNamespace } = await daemon.network.up(specOf('a', { networks: [onBridge] }));
  const interfaces = async (...networks: NetworkPlace[]): Promise<string[]> => {
    await daemon.network.up(specOf('a', { networks }));
    return interfacesIn(networkNamespace).sort();
  };
  assert.deepEqual(await interfaces(onBridge, onOverlay), ['eth0', 'eth1', 'lo']);
  // Without the bridge, docker_gwbridge is the way to the outside.
  assert.deepEqual(await interfaces(onOverlay), ['eth0', 'eth1', 'lo']);
  assert.deepEqual(
    daemon.network.endpoints('a'.repeat(64)).map(({ networkName }) => networkName),
    [testNetwork(91).name],
  );
  assert.deepEqual(await interfaces(), ['lo']);
  await daemon.network.down('a'.repeat(64));
  assert.equal(NetworkNamespace.exists(networkNamespace), false);
});

test('a container without a network only has lo, and does not need the overlay driver', async (context) => {
  const place = await scene(context, 'none');
  await using daemon = await daemonOn(place);
  const { networkNamespace, resolvConf } = await daemon.network.up(specOf('a', {}));
  assert.deepEqual(interfacesIn(networkNamespace), ['lo']);
  assert.doesNotMatch(resolvConf, /127\.0\.0\.11/);
  assert.deepEqual(place.host.driver.containers(), []);
  await daemon.network.down('a'.repeat(64));
  assert.equal(NetworkNamespace.exists(networkNamespace), false);
});

test('networks are ordered by priority, internal ones last, and by name; a running container keeps its order', async (context) => {
  const place = await scene(context, 'order');
  const overlay = (number: number, name: string, gatewayPriority = 0): NetworkPlace => ({
    kind: 'overlay',
    network: { ...testNetwork(number), name, internal: name === 'internal' },
    address: `10.77.${number}.3/24`,
    aliases: [],
    gatewayPriority,
  });
  const networks = [overlay(91, 'proxy'), overlay(92, 'internal'), overlay(93, 'app'), overlay(94, 'zoo', 1)];
  const spec = specOf('a', { networks, service });
  const namesIn = ({ network }: { network: ContainerNetwork }) =>
    network.endpoints(spec.containerId).map(({ networkName }) => networkName);
  {
    await using daemon = await daemonOn(place);
    await daemon.network.up(spec);
    assert.deepEqual(namesIn(daemon), ['zoo', 'app', 'proxy', 'internal']);
  }
  // Earlier releases stored the networks as they were given, and let every task see its clients.
  const records = new SandboxRecords(join(place.host.stateDirectory, 'containers'), logger);
  for (const record of records.all()) records.save({ ...record, spec });
  await using daemon = await daemonOn(place, [spec.containerId]);
  await daemon.network.up({ ...spec, service: { ...service, hidesClients: true } });
  assert.deepEqual(namesIn(daemon), ['proxy', 'internal', 'app', 'zoo']);
  assert.equal(daemon.network.inspect()[0]?.service?.hidesClients, false);
  await daemon.network.down(spec.containerId);
});

test("a task with a grant searches its stack's own networks before shared ones", async (context) => {
  await using daemon = await daemonOn(await scene(context, 'search'));
  const attach = context.mock.method(daemon.discovery, 'attach');
  const networks = ['a-shared', 'b-own', 'c-shared', 'd-own'].map(
    (name, index): NetworkPlace => ({
      kind: 'overlay',
      network: { ...testNetwork(91 + index), name },
      address: `10.77.${91 + index}.3/24`,
      aliases: [],
    }),
  );
  const searched = async (id: string, sharedNetworks: string[]) => {
    const spec = specOf(id, { networks, service: { ...service, sharedNetworks } });
    await daemon.network.up(spec);
    await daemon.network.down(spec.containerId);
    return attach.mock.calls.at(-1)?.arguments[0].networks.map(({ name }) => name);
  };
  assert.deepEqual(await searched('a', []), ['a-shared', 'b-own', 'c-shared', 'd-own']);
  const shared = [testNetwork(91).id, testNetwork(93).id];
  assert.deepEqual(await searched('b', shared), ['b-own', 'd-own', 'a-shared', 'c-shared']);
});

test('a task on an internal network answers at its port of mode host, and has no way out', async (context) => {
  const place = await scene(context, 'inward');
  const [own, other] = [place.host, await place.underlay.addHost()];
  const networks = [{ ...onOverlay, network: testNetwork(91, { internal: true }) }];
  const settings = { PortBindings: { '80/tcp': [{ HostIp: '', HostPort: '8312' }] } };
  const spec = specOf('a', { networks, service, settings });
  const clients: (string | undefined)[] = [];
  const listen = async (namespace: NetworkNamespace): Promise<void> => {
    const server = await tcpServerIn(namespace, { address: '0.0.0.0', port: 80 }, (socket) => {
      socket.on('error', () => socket.destroy()).end(String(clients.push(socket.remoteAddress)));
    });
    context.after(() => server.close());
  };
  const check = async (task: NetworkNamespace): Promise<void> => {
    const timeoutMs = 20_000;
    const socket = await connectTcpIn(other.namespace, { address: own.vtep, port: 8312, timeoutMs });
    await once(socket, 'data', { signal: AbortSignal.timeout(timeoutMs) });
    socket.destroy();
    assert.deepEqual(clients.splice(0), [other.vtep]);
    for (const { vtep: address } of [own, other])
      await assert.rejects(connectTcpIn(task, { address, port: 80, timeoutMs }), /ECONNREFUSED/);
  };
  for (const { namespace } of [own, other]) await listen(namespace);
  await using first = await daemonOn(place);
  using task = NetworkNamespace.open((await first.network.up(spec)).networkNamespace);
  await listen(task);
  await first.network.openPorts(spec.containerId);
  await check(task);
  await first[Symbol.asyncDispose]();
  await using daemon = await daemonOn(place, [spec.containerId]);
  await check(task);
  await daemon.network.down(spec.containerId);
  assert.ok(!tablesOf(own).includes('skein-egress'));
  // As in Docker, a standalone container gets no ports there.
  const { networkNamespace } = await daemon.network.up(specOf('b', { networks, settings }));
  assert.deepEqual(interfacesIn(networkNamespace).sort(), ['eth0', 'lo']);
  await daemon.network.down('b'.repeat(64));
});
