/**
 * Helpers for kernel tests: hosts are network namespaces on a common underlay. Each has an overlay driver, and changes in
 * the gossip reach all of them immediately.
 */
import { lstatSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress, type NetworkDB, type TableChange } from '@skein/gossip';
import { type Family, NetworkNamespace, parseAddress, parseMac, RouteSocket, udpSocketIn } from '@skein/netlink';
import { EventBus, newHexId, silentLogger } from '../../base/index.ts';
import { macOfAddress, NamespaceDirectory } from '../links/index.ts';
import { createOverlayDriver } from './driver.ts';
import type { FastPathMode } from './fast-path/index.ts';
import type { EndpointSpec, OverlayContainer, OverlayContainerSpec, OverlayDriver, OverlayNetwork } from './types.ts';

/** The gossip of one test. Changes reach all hosts on the network immediately. */
export class TestGossip {
  readonly nodes: TestNode[] = [];
  /** The nodes that `lose` has found unreachable. */
  readonly failed: TestNode[] = [];
  readonly entries = new Map<string, { owner: TestNode; value: Uint8Array }>();

  node(name: string, address: string): TestNode {
    const node = new TestNode(this, name, address);
    this.nodes.push(node);
    return node;
  }

  broadcast(change: TableChange): void {
    for (const node of this.nodes) node.receive(change);
  }

  /** Removes a node that was lost or has left. The others lose its entries. */
  lose(node: TestNode, reason: 'unreachable' | 'left'): void {
    this.nodes.splice(this.nodes.indexOf(node), 1);
    if (reason === 'unreachable') this.failed.push(node);
    for (const [path, entry] of this.entries) {
      if (entry.owner !== node) continue;
      this.entries.delete(path);
      this.broadcast({ type: 'delete', ...split(path), value: entry.value, owner: node.nodeName, reason });
    }
  }
}

function split(path: string): { networkId: string; table: string; key: string } {
  const [networkId = '', table = '', key = ''] = path.split('/');
  return { networkId, table, key };
}

/** One host's node, with the parts of NetworkDB that `overlay/` and `discovery/` use. */
export class TestNode {
  readonly nodeName: string;
  readonly address: { readonly host: string; readonly port: number };
  readonly joined = new Set<string>();
  readonly #gossip: TestGossip;
  readonly #senderListeners = new Set<(name: string, host: string) => void>();
  readonly #handlers = new Set<{ table: string | undefined; handler: (change: TableChange) => void }>();

  constructor(gossip: TestGossip, name: string, address: string) {
    this.#gossip = gossip;
    this.nodeName = name;
    this.address = { host: address, port: 7946 };
  }

  /** As Skein announces itself. A dockerd has ''. */
  meta = 'skein';

  asNetworkDB(): NetworkDB {
    return this as unknown as NetworkDB;
  }

  async joinNetwork(networkId: string): Promise<void> {
    this.joined.add(networkId);
    // The first synchronization.
    for (const other of this.#gossip.nodes.filter((node) => node !== this && node.joined.has(networkId))) {
      for (const listener of other.#senderListeners) listener(this.nodeName, this.address.host);
      for (const listener of this.#senderListeners) listener(other.nodeName, other.address.host);
    }
    for (const [path, { owner, value }] of this.#gossip.entries) {
      if (path.startsWith(`${networkId}/`))
        this.receive({ type: 'create', ...split(path), value, owner: owner.nodeName });
    }
  }

  leaveNetwork(networkId: string): void {
    this.joined.delete(networkId);
    for (const [path, { owner }] of this.#gossip.entries) {
      if (owner === this && path.startsWith(`${networkId}/`)) this.#delete(path);
    }
  }

  createEntry(table: string, networkId: string, key: string, value: Uint8Array): void {
    this.#gossip.entries.set(`${networkId}/${table}/${key}`, { owner: this, value });
    this.#gossip.broadcast({ type: 'create', table, networkId, key, value, owner: this.nodeName });
  }

  setEntry(table: string, networkId: string, key: string, value: Uint8Array): void {
    const type = this.#gossip.entries.has(`${networkId}/${table}/${key}`) ? 'update' : 'create';
    this.#gossip.entries.set(`${networkId}/${table}/${key}`, { owner: this, value });
    this.#gossip.broadcast({ type, table, networkId, key, value, owner: this.nodeName });
  }

  async sendEntry(): Promise<void> {}

  deleteEntry(table: string, networkId: string, key: string): void {
    this.#delete(`${networkId}/${table}/${key}`);
  }

  *entries(table: string, networkId: string): Generator<{ key: string; value: Uint8Array; owner: string }> {
    for (const [path, { owner, value }] of this.#gossip.entries) {
      const parts = split(path);
      if (parts.networkId === networkId && parts.table === table)
        yield { key: parts.key, value, owner: owner.nodeName };
    }
  }

  watch(table: string | undefined, _networkId: undefined, handler: (change: TableChange) => void): () => void {
    const watcher = { table, handler };
    this.#handlers.add(watcher);
    return () => this.#handlers.delete(watcher);
  }

  onSender(listener: (name: string, host: string) => void): () => void {
    this.#senderListeners.add(listener);
    return () => this.#senderListeners.delete(listener);
  }

  dismiss(name: string): void {
    const { nodes, failed } = this.#gossip;
    if (nodes.some(({ nodeName }) => nodeName === name)) throw new Error('only a lost node can be dismissed here');
    failed.splice(0, failed.length, ...failed.filter(({ nodeName }) => nodeName !== name));
  }

  networkPeers(networkId: string): string[] {
    const others = this.#gossip.nodes.filter((node) => node !== this && node.joined.has(networkId));
    return others.map(({ nodeName }) => nodeName);
  }

  peers(): { name: string; address: string; state: 'alive' | 'failed'; meta: string }[] {
    const { nodes, failed } = this.#gossip;
    return [...nodes, ...failed]
      .filter((node) => node !== this)
      .map((node) => ({
        meta: node.meta,
        name: node.nodeName,
        address: formatAddress(node.address),
        state: failed.includes(node) ? 'failed' : 'alive',
      }));
  }

  receive(change: TableChange): void {
    if (!this.joined.has(change.networkId)) return;
    for (const { table, handler } of this.#handlers) if (table === undefined || table === change.table) handler(change);
  }

  #delete(path: string): void {
    const entry = this.#gossip.entries.get(path);
    if (entry === undefined) return;
    this.#gossip.entries.delete(path);
    this.#gossip.broadcast({
      type: 'delete',
      ...split(path),
      value: entry.value,
      owner: this.nodeName,
      reason: 'deleted',
    });
  }
}

/** A host of the test. */
export interface TestHost {
  readonly name: string;
  readonly namespace: NetworkNamespace;
  readonly namespaceDirectory: string;
  readonly stateDirectory: string;
  readonly vtep: string;
  driver: TestDriver;
  node: TestNode;
}

/** Hosts 192.0.2.5, .6, … and 2001:db8::5, … on a bridge in its own namespace. These are documentation addresses. */
export class TestUnderlay implements AsyncDisposable {
  readonly gossip = new TestGossip();
  readonly hosts: TestHost[] = [];
  /** For the drivers that start from now on. */
  cachesFlows = false;
  readonly #folder: string;
  readonly #state: string;

  readonly #fastPath: FastPathMode;
  readonly #resyncIntervalMs: number;

  constructor(name: string, mtu = 1500, fastPath: FastPathMode = 'off', resyncIntervalMs = 200) {
    this.#fastPath = fastPath;
    this.#resyncIntervalMs = resyncIntervalMs;
    this.#folder = `/run/skein-test-${process.pid}/${name}`;
    this.#state = mkdtempSync(join(tmpdir(), 'skein-overlay-'));
    using underlay = NetworkNamespace.create(join(this.#folder, 'underlay'), { loopback: true });
    using route = RouteSocket.open(underlay);
    route.links.create({ kind: 'bridge', name: 'br0', mtu, up: true });
  }

  /** Adds a host whose VTEP belongs to `family`. Its default route leads to 192.0.2.1, which does not exist. */
  async addHost(mtu = 1500, family: Family = 'ipv4'): Promise<TestHost> {
    const number = this.hosts.length;
    const name = `host${number + 1}`;
    const address = { ipv4: `192.0.2.${number + 5}`, ipv6: `2001:db8::${number + 5}` };
    const vtep = address[family];
    const namespace = NetworkNamespace.create(join(this.#folder, name), { loopback: true });
    using underlay = NetworkNamespace.open(join(this.#folder, 'underlay'));
    using outside = RouteSocket.open(underlay);
    using route = RouteSocket.open(namespace);
    const bridge = outside.links.get('br0');
    const link = route.links.create({ kind: 'veth', name: 'eth0', mtu, peer: { name, mtu, namespace: underlay } });
    const port = outside.links.get(name);
    outside.links.set(port?.index ?? 0, { master: bridge?.index ?? 0, up: true });
    route.links.set(link.index, { up: true });
    route.addresses.add({ index: link.index, address: address.ipv4, prefixLength: 24 });
    if (family === 'ipv6')
      route.addresses.add({ index: link.index, address: vtep, prefixLength: 64, skipDuplicateDetection: true });
    route.routes.add({ destination: '0.0.0.0/0', gateway: '192.0.2.1' });
    const partial = {
      name,
      namespace,
      namespaceDirectory: join(this.#folder, `${name}-netns`),
      stateDirectory: join(this.#state, name),
      vtep,
    };
    const host = { ...partial, driver: this.driverFor(partial), node: this.gossip.node(name, vtep) };
    this.hosts.push(host);
    await this.join(host);
    return host;
  }

  driverFor(
    host: Omit<TestHost, 'driver' | 'node'>,
    adoptionGraceMs = 60_000,
    fastPath = this.#fastPath,
    logger = silentLogger(),
  ): TestDriver {
    const driver = createOverlayDriver({
      stateDirectory: host.stateDirectory,
      namespaceDirectory: host.namespaceDirectory,
      logger,
      events: new EventBus(),
      hostNamespace: host.namespace,
      fastPath,
      cachesFlows: this.cachesFlows,
      adoptionGraceMs,
      resyncIntervalMs: this.#resyncIntervalMs,
    });
    return withNamespaces(driver, host.namespaceDirectory);
  }

  /** Lets the underlay's links carry TCP segments of up to this size whole. */
  carryLargeSegments(gsoIpv4MaxSize: number): void {
    using underlay = NetworkNamespace.open(join(this.#folder, 'underlay'));
    using outside = RouteSocket.open(underlay);
    for (const { name, namespace } of this.hosts) {
      using route = RouteSocket.open(namespace);
      outside.links.set(outside.links.get(name)?.index ?? 0, { gsoIpv4MaxSize });
      route.links.set(route.links.get('eth0')?.index ?? 0, { gsoIpv4MaxSize });
    }
  }

  async join(host: TestHost): Promise<void> {
    await host.driver.joinCluster({ gossip: host.node.asNetworkDB(), vtep: host.vtep, dataPathPort: 4789 });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.hosts) {
      for (const { containerId } of host.driver.containers()) await host.driver.detach(containerId);
      await host.driver.leaveCluster({ removeGateway: true });
      await host.driver[Symbol.asyncDispose]();
      host.namespace[Symbol.dispose]();
      NetworkNamespace.delete(host.namespace.path);
    }
    NetworkNamespace.delete(join(this.#folder, 'underlay'));
    rmSync(this.#folder, { recursive: true, force: true });
    if (readdirSync(dirname(this.#folder)).length === 0)
      rmSync(dirname(this.#folder), { recursive: true, force: true });
    rmSync(this.#state, { recursive: true, force: true });
  }
}

/** @returns an overlay network 10.77.<number>.0/24. */
export function testNetwork(number: number, changes: Partial<OverlayNetwork> = {}): OverlayNetwork {
  return {
    id: `net${number}`.padEnd(25, 'x'),
    name: `net${number}`,
    subnets: [{ subnet: `10.77.${number}.0/24`, gateway: `10.77.${number}.1`, vni: 4096 + number }],
    internal: false,
    ingress: false,
    encrypted: false,
    labels: {},
    options: {},
    attachable: true,
    ...changes,
  };
}

export type TestContainerSpec = Omit<OverlayContainerSpec, 'networkNamespace'>;
/** A driver that creates a namespace for each sandbox, as `sandbox/` does in the daemon. */
export interface TestDriver extends OverlayDriver {
  attach(spec: TestContainerSpec & Partial<OverlayContainerSpec>): Promise<OverlayContainer>;
}

/** Creates a namespace for each container, and removes it after `detach`. */
export function withNamespaces(driver: OverlayDriver, directory: string): TestDriver {
  const namespaces = new NamespaceDirectory(directory, (name) => /^[0-9a-f]{12}$/.test(name));
  const removeUnused = (): void => {
    const used = new Set(driver.containers().map(({ networkNamespace }) => networkNamespace));
    // A killed process may leave an empty file. Tests also put directories there, which cannot be removed.
    const isFile = (path: string): boolean => lstatSync(path).isFile();
    const unused = namespaces.list().filter((name) => !used.has(namespaces.path(name)));
    for (const name of unused) if (isFile(namespaces.path(name))) namespaces.delete(name);
  };
  const changes: Pick<TestDriver, 'attach' | 'detach' | 'adopt'> = {
    async attach(spec) {
      const known = spec.networkNamespace ?? driver.container(spec.containerId)?.networkNamespace;
      const name = newHexId().slice(0, 12);
      if (known === undefined) namespaces.ensure(name)[Symbol.dispose]();
      try {
        return await driver.attach({ ...spec, networkNamespace: known ?? namespaces.path(name) });
      } catch (error) {
        if (known === undefined) namespaces.delete(name);
        throw error;
      }
    },
    detach: (containerId) => driver.detach(containerId).finally(removeUnused),
    adopt: (containerIds, members) => driver.adopt(containerIds, members).finally(removeUnused),
  };
  return new Proxy(driver, {
    get(target, key) {
      const value: unknown = Reflect.get(key in changes ? changes : target, key);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  }) as TestDriver;
}

/** @returns a container with an endpoint on each network, with the same last byte in each address. */
export function testContainer(
  id: string,
  hostNumber: number,
  networks: readonly OverlayNetwork[],
  gateway = false,
): TestContainerSpec {
  const endpoints = networks.map(
    (network): EndpointSpec => ({
      network,
      address: `${network.subnets[0]?.subnet.replace(/0\/24$/, String(hostNumber))}/24`,
      aliases: [],
    }),
  );
  return { containerId: id.padEnd(64, '0'), containerName: `${id}.1.task`, endpoints, gateway };
}

/** @returns the UDP payload of a VXLAN packet with a datagram to port 2222, between endpoints with Docker's MACs. */
export function vxlanPayload({ vni, from, to, text }: { vni: number; from: string; to: string; text: string }): Buffer {
  const vxlan = Buffer.alloc(8);
  vxlan.writeUInt32BE(0x08000000, 0);
  vxlan.writeUInt32BE(vni << 8, 4);
  const macs = [to, from].map((address) => parseMac(macOfAddress(address)));
  return Buffer.concat([vxlan, ...macs, Buffer.from([8, 0]), datagram(from, to, 2222, Buffer.from(text))]);
}

/** @returns an IPv4 packet with a datagram from port 1111, without a UDP checksum. */
export function datagram(from: string, to: string, port: number, payload: Buffer): Buffer {
  const headers = Buffer.alloc(28);
  headers.writeUInt16BE(0x4500, 0);
  headers.writeUInt16BE(headers.length + payload.length, 2);
  headers.writeUInt16BE(0x4011, 8);
  headers.set(parseAddress(from), 12);
  headers.set(parseAddress(to), 16);
  headers.writeUInt16BE(ipv4Checksum(headers.subarray(0, 20)), 10);
  headers.writeUInt16BE(1111, 20);
  headers.writeUInt16BE(port, 22);
  headers.writeUInt16BE(8 + payload.length, 24);
  return Buffer.concat([headers, payload]);
}

/** RFC 1071. */
function ipv4Checksum(header: Buffer): number {
  let sum = 0;
  for (let offset = 0; offset < header.length; offset += 2) sum += header.readUInt16BE(offset);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

/** Sends a datagram every 5 ms from one container to another, which answers each. */
export interface Flow extends AsyncDisposable {
  /** Waits for pending answers. @returns the numbers of the datagrams that were not answered. */
  missing(): Promise<number[]>;
}

export async function steadyFlow(from: string, to: string, address: string, port = 0): Promise<Flow> {
  using source = NetworkNamespace.open(from);
  using target = NetworkNamespace.open(to);
  const server = await udpSocketIn(target, { address: '0.0.0.0', port });
  const client = await udpSocketIn(source, { address: '0.0.0.0', port: 0 });
  server.on('message', (message, sender) => server.send(message, sender.port, sender.address));
  const unanswered = new Set<number>();
  client.on('message', (message) => unanswered.delete(message.readUInt32BE(0)));
  let next = 0;
  const timer = setInterval(() => {
    const message = Buffer.alloc(4);
    message.writeUInt32BE(next);
    unanswered.add(next++);
    client.send(message, server.address().port, address);
  }, 5);
  return {
    async missing() {
      const sent = next;
      const missing = (): number[] => [...unanswered].filter((number) => number < sent);
      // On a busy machine, the last answers take their time.
      for (const end = performance.now() + 2000; missing().length > 0 && performance.now() < end;) await sleep(20);
      return missing();
    },
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      client.close();
      server.close();
    },
  };
}
