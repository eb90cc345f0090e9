/** The contestant without an engine: hosts of a lab, and two namespaces on a bridge on one of them. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { Cluster } from '../../e2e/support/cluster.ts';
import { outsideAddresses } from '../../packages/skein/src/lab/underlay.ts';
import type { Place } from '../probe.ts';
import { labName } from './lab-name.ts';
import { defaultSegment, limitSegments } from './links.ts';

const subnet = '10.87.0';
const bridgeName = 'bench0';
/** The least that a server with NAT has. Each packet passes conntrack. */
const statefulRules = `*filter
:INPUT DROP
-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A INPUT -p tcp -j ACCEPT
COMMIT
*nat
-A POSTROUTING -s ${subnet}.0/24 -j MASQUERADE
COMMIT
`;

export class BareHosts implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly #folder = `/run/skein-bench-${process.pid}`;
  /** Two hosts. */
  readonly hosts: readonly [Place, Place];
  /** A host with a stateful firewall. */
  readonly stateful: Place;
  /** A host for clients. */
  readonly outside: Place;
  /** Two namespaces on a bridge of the first host. */
  readonly neighbours: readonly [Place, Place];

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    limitSegments(cluster, defaultSegment);
    const place = (name: string): Place => ({
      namespace: cluster.lab.host(name).networkNamespace,
      address: cluster.lab.hosts().find((host) => host.name === name)?.address ?? '',
    });
    this.hosts = [place('node1'), place('node2')];
    this.stateful = place('node3');
    execFileSync('nsenter', [`--net=${this.stateful.namespace}`, 'iptables-restore'], { input: statefulRules });
    this.outside = { ...place('outside'), address: outsideAddresses('ipv4').gateways[0] ?? '' };
    this.#createBridge();
    this.neighbours = [this.#addNeighbour(1), this.#addNeighbour(2)];
  }

  static async start(): Promise<BareHosts> {
    return new BareHosts(await Cluster.start(labName('bare'), 3, { daemons: false }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { namespace } of this.neighbours) NetworkNamespace.delete(namespace);
    rmSync(this.#folder, { recursive: true, force: true });
    await this.cluster[Symbol.asyncDispose]();
  }

  #createBridge(): void {
    using host = NetworkNamespace.open(this.hosts[0].namespace);
    using route = RouteSocket.open(host);
    route.links.create({ kind: 'bridge', name: bridgeName, up: true });
  }

  #addNeighbour(number: number): Place {
    const path = join(this.#folder, `neighbour${number}`);
    const address = `${subnet}.${number}`;
    using inside = NetworkNamespace.create(path, { loopback: true });
    using outside = NetworkNamespace.open(this.hosts[0].namespace);
    using insideRoute = RouteSocket.open(inside);
    using outsideRoute = RouteSocket.open(outside);
    const master = outsideRoute.links.get(bridgeName)?.index ?? 0;
    outsideRoute.links.create({
      kind: 'veth',
      name: `bench-${number}`,
      master,
      up: true,
      peer: { name: 'eth0', up: true, namespace: inside },
    });
    insideRoute.addresses.add({ index: insideRoute.links.get('eth0')?.index ?? 0, address, prefixLength: 24 });
    return { namespace: path, address };
  }
}
