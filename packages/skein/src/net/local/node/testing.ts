/** Node networks for tests, on a host with one neighbour. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { type NetworkNamespace, writeSysctl } from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { EventBus, silentLogger } from '../../../base/index.ts';
import { plainAddresses } from '../../links/index.ts';
import { HostFirewall } from '../firewall/host-firewall.ts';
import { addressesOf, NodeNetworks } from './node-networks.ts';
import type { EndpointRequest, NodeEndpoint, NodeNetwork, NodeNetworkCreate } from './types.ts';

export const plain = { internal: false, attachable: false, labels: {}, options: {} } as const;
export const any: EndpointRequest = { aliases: [], ipv4Address: '', mac: '' };

/** The host has 10.99.0.1 and fd99::1 on `eth0`, the neighbour 10.99.0.2 and fd99::2. */
export class TestNode implements Disposable {
  readonly host: NetworkNamespace;
  readonly neighbour: NetworkNamespace;
  readonly namespaces: TestNamespaces;
  readonly #directory: string;
  readonly #parts = new DisposableStack();
  readonly #endpoints = new Map<string, NodeEndpoint[]>();
  #networks: NodeNetworks;

  constructor(context: TestContext, name: string) {
    this.#directory = mkdtempSync(join(tmpdir(), 'skein-node-'));
    context.after(() => rmSync(this.#directory, { recursive: true, force: true }));
    this.namespaces = new TestNamespaces(name);
    [this.host, this.neighbour] = this.namespaces.pair('host', 'neighbour');
    writeSysctl(this.host, 'net.ipv6.conf.default.accept_dad', 0);
    this.#networks = this.#open();
  }

  get networks(): NodeNetworks {
    return this.#networks;
  }

  /** Replaces the daemon. The kernel stays as it is. */
  restart(): void {
    this.#networks = this.#open();
    this.#networks.ensureAll();
  }

  create(request: Partial<NodeNetworkCreate>): NodeNetwork {
    return this.#networks.create({ ...plain, name: `network${this.#networks.list().length}`, ...request });
  }

  /** Connects a new container. @returns its namespace and its addresses: IPv4, then IPv6. */
  connect(owner: string, network: NodeNetwork, wanted: Partial<EndpointRequest> = {}, interfaceName = 'eth0') {
    const others = this.#endpoints.get(network.id) ?? [];
    const endpoint = this.#networks.allocate(network, { ...any, ...wanted }, addressesOf(others));
    this.#endpoints.set(network.id, [...others, endpoint]);
    const container = this.namespaces.create(owner);
    const isWayOut = { ipv4: true, ipv6: true };
    this.#networks.attach(container, network, endpoint, { interfaceName, isWayOut, owner });
    return { container, endpoint, path: this.namespaces.path(owner), addresses: plainAddresses(endpoint) };
  }

  [Symbol.dispose](): void {
    this.#parts[Symbol.dispose]();
    this.namespaces[Symbol.dispose]();
  }

  #open(): NodeNetworks {
    const logger = silentLogger();
    const hostFirewall = this.#parts.use(
      new HostFirewall({ host: this.host, stateDirectory: join(this.#directory, 'firewall'), logger }),
    );
    const defaultId = 'd'.repeat(64);
    const options = { host: this.host, hostFirewall, defaultId, events: new EventBus(), logger };
    return this.#parts.use(new NodeNetworks({ ...options, stateDirectory: join(this.#directory, 'networks') }));
  }
}
