/** The ports of the routing mesh on this host. They lead to this node's entrance. */
import { isIPv6 } from 'node:net';
import { errorText, type Logger, retryMs, SerialQueue } from '../../../base/index.ts';
import { ClosedPorts, type ClosedPortsParts } from '../ports/closed-ports.ts';
import { anyAddress, ipv6Loopback, type PortPlace, placeKey } from '../ports/port-place.ts';
import { PortTable } from '../ports/port-table.ts';
import type { Reservations } from '../ports/reservations.ts';
import { portKey, type ServiceKey } from '../services/service-table.ts';
import { type Publication, parsePortKey } from '../tables/tables.ts';
import type { BalancerReport, HostScopes, PortScope } from '../types.ts';

const owner = 'mesh';
const tableName = 'skein-ports';
/** The bridge to the entrance. `overlay/gateway/` creates it. */
const bridge = 'docker_gwbridge';

/** Where ports lead over IPv6, and which ones. A relay serves the others (ADR 0010). */
export interface Ipv6Mesh {
  /** Plain address of the entrance. */
  readonly address: string;
  readonly ports: ReadonlySet<ServiceKey>;
}

interface Mesh {
  /** Plain address of the entrance. */
  readonly address: string;
  /** CIDR. The entrance would send its answers to clients in this subnet into the ingress network. */
  readonly ingressSubnet?: string | undefined;
  /** Published port → name of its service. */
  readonly ports: ReadonlyMap<ServiceKey, string>;
  /** Of the ports that are not open everywhere. Empty until their records arrive after a restart. */
  readonly scopes: ReadonlyMap<ServiceKey, readonly PortScope[]>;
  /** Ports of tasks that have ended. */
  readonly ended: ReadonlySet<ServiceKey>;
  readonly ipv6: Ipv6Mesh | undefined;
}

export class MeshPorts implements Disposable {
  readonly #logger: Logger;
  readonly #table: PortTable;
  readonly #ipv6Table: PortTable;
  readonly #closed: ClosedPorts;
  readonly #reservations: Reservations;
  readonly #scopes: HostScopes;
  /** Reserved ports by `placeKey`. BOUNDED by the cluster's published ports, times the host's addresses. */
  readonly #held = new Map<string, Publication>();
  /** Ports that another program or container has, and why. BOUNDED likewise. */
  readonly #blocked = new Map<string, { readonly key: ServiceKey; readonly reason: string }>();
  readonly #watches = new DisposableStack();
  /** Ports of an earlier daemon that no record has mentioned yet. */
  #adopted: readonly Publication[];
  #mesh: Mesh | undefined;
  readonly #queue = new SerialQueue("the mesh's ports");
  #retry: NodeJS.Timeout | undefined;

  constructor(parts: ClosedPortsParts, scopes: HostScopes) {
    const { host, reservations, logger } = parts;
    this.#logger = logger;
    this.#table = new PortTable(host, { family: 'ip', name: tableName }, logger);
    this.#ipv6Table = new PortTable(host, { family: 'ip6', name: tableName }, logger);
    this.#closed = new ClosedPorts(tableName, parts);
    this.#reservations = reservations;
    this.#scopes = scopes;
    this.#adopted = [...inheritedPorts(this.#table), ...inheritedPorts(this.#ipv6Table).filter(isAtIpv6Address)];
    this.#watches.defer(reservations.onIpv6(() => this.#synchronizeSoon()));
    this.#watches.defer(scopes.onChange(() => this.#mesh?.scopes.size && this.#synchronizeSoon()));
    // The relays for IPv6 clients ended with the earlier daemon.
    if (this.#adopted.length > 0) this.#synchronizeSoon();
  }

  /** Publishes the mesh's ports; undefined closes them. Resolves when that is done. */
  set(mesh: Mesh | undefined): Promise<void> {
    this.#mesh = mesh;
    return this.#queue.run(() => this.#synchronize());
  }

  /** Closes the ports of an earlier daemon that no record has mentioned. @param entrance the mesh's ports to it stay. */
  forgetAdopted(entrance?: string): Promise<void> {
    const leadsThere = (port: Publication): boolean => port.address === entrance || isAtIpv6Address(port);
    const kept = this.#adopted.filter(
      (port) => entrance !== undefined && leadsThere(port) && port.targetPort === port.publishedPort,
    );
    if (kept.length === this.#adopted.length) return Promise.resolve();
    this.#adopted = kept;
    return this.#queue.run(() => this.#synchronize());
  }

  /** Restores what other programs changed. */
  repair(): boolean {
    return [this.#closed, this.#table, this.#ipv6Table].map((table) => table.repair()).includes(true);
  }

  /** @returns the ports that every node opens with their services, and the ports that another program or container has. */
  inspect(): Pick<BalancerReport, 'published' | 'blocked' | 'closed'> {
    const ports = this.#mesh?.ports ?? new Map<ServiceKey, string>();
    const blocked = [...this.#blocked.values()].map(({ key, reason }) => {
      return { ...parsePortKey(key), service: ports.get(key) ?? '', reason };
    });
    const published = new Map([...ports].filter(([key]) => !this.#mesh?.scopes.has(key)));
    return { published, blocked, closed: this.#closed.inspect() };
  }

  /** Resolves when the current work has ended. */
  async settled(): Promise<void> {
    await this.#queue.settled();
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#watches.dispose();
    clearTimeout(this.#retry);
    this.#closed[Symbol.dispose]();
    this.#table[Symbol.dispose]();
    this.#ipv6Table[Symbol.dispose]();
  }

  #synchronizeSoon(): void {
    this.#queue
      .run(() => this.#synchronize())
      .catch((error: unknown) => {
        this.#logger.error({ error: errorText(error) }, 'cannot publish ports of the routing mesh');
      });
  }

  /** The kernel does not report that another program has freed a port. */
  #retrySoon(): void {
    if (this.#watches.disposed) return;
    this.#retry ??= setTimeout(() => {
      this.#retry = undefined;
      this.#synchronizeSoon();
    }, retryMs.prompt).unref();
  }

  async #synchronize(): Promise<void> {
    const wanted = new Map(this.#wanted().map((port) => [placeKey(placeOf(port)), port]));
    const linkBound = [...wanted.values()].filter(({ isScoped }) => isScoped).map(placeOf);
    for (const id of [...this.#blocked.keys()]) if (!wanted.has(id)) this.#blocked.delete(id);
    // First, because a socket at all addresses conflicts with one at a single address. A relay keeps its first target.
    for (const [id, port] of this.#held) {
      if (wanted.has(id) && (!isAtIpv6Address(port) || wanted.get(id)?.address === port.address)) continue;
      this.#reservations.release(placeOf(port));
      this.#held.delete(id);
    }
    // A socket accepts clients from every link, so the rule that binds it to its link comes first.
    for (const table of [this.#table, this.#ipv6Table]) table.bindToLinks(linkBound);
    for (const [id, port] of wanted) await this.#hold(id, port);
    const held = [...wanted].flatMap(([id, port]) => (this.#held.has(id) ? port : []));
    const ipv4 = held.filter((port) => !isAtIpv6Address(port));
    const ipv6 = held.flatMap((port) => this.#ipv6Publication(port));
    this.#closed.apply(held.map(placeOf), ipv4, ipv6);
    this.#table.apply(ipv4, linkBound);
    this.#ipv6Table.apply(ipv6, linkBound);
  }

  #wanted(): Publication[] {
    const { address = '', ingressSubnet: masqueradedSubnet, ports = new Map(), scopes, ended } = this.#mesh ?? {};
    // `ports` includes those that have a task in the earlier daemon's rules, so they stay.
    const isKnown = (key: ServiceKey): boolean =>
      ports.has(key) ? scopes?.get(key)?.length !== 0 : ended?.has(key) === true;
    this.#adopted = this.#adopted.filter((port) => !isKnown(keyOf(port)));
    const known = [...ports.keys()].flatMap((key) => {
      const port = { ...toEntrance(key, address), masqueradedSubnet };
      const own = scopes?.get(key);
      if (own === undefined) return port;
      return this.#scopes
        .addressesFor(own)
        .map((hostAddress) => (hostAddress === anyAddress ? port : { ...port, hostAddress, isScoped: true }));
    });
    return [...known, ...this.#adopted];
  }

  /** @returns none if a relay serves IPv6 clients, or nothing does. */
  #ipv6Publication(port: Publication): Publication[] {
    // Packets to ::1 cannot leave the host.
    if (!this.#reservations.holdsIpv6(placeOf(port)) || port.hostAddress === ipv6Loopback) return [];
    if (isIPv6(port.address)) return [port];
    const key = keyOf(port);
    if (this.#mesh === undefined) {
      return inheritedPorts(this.#ipv6Table).filter((each) => !each.isScoped && keyOf(each) === key);
    }
    const { ipv6 } = this.#mesh;
    return ipv6?.ports.has(key) ? [{ ...port, address: ipv6.address, masqueradedSubnet: undefined }] : [];
  }

  /** Reserves the port. If that fails, its holder is logged once. */
  async #hold(id: string, publication: Publication): Promise<void> {
    const place = placeOf(publication);
    const { protocol, port } = place;
    const key = keyOf(publication);
    const service = this.#mesh?.ports.get(key);
    const holder = service ? `service ${service} in the routing mesh` : 'a service in the routing mesh';
    try {
      await this.#reservations.hold({ ...place, owner, holder, relayTo: { address: publication.address, port } });
      this.#held.set(id, publication);
      if (this.#blocked.delete(id)) this.#logger.info({ port, protocol }, 'a published port is available again');
    } catch (error) {
      const reason = errorText(error);
      if (this.#blocked.get(id)?.reason !== reason)
        this.#logger.error({ port, protocol, error: reason }, 'cannot publish port');
      this.#blocked.set(id, { key, reason });
      this.#held.delete(id);
      this.#retrySoon();
    }
  }
}

const keyOf = ({ protocol, publishedPort }: Pick<Publication, 'protocol' | 'publishedPort'>): ServiceKey =>
  portKey(protocol, publishedPort);

const placeOf = ({ protocol, hostAddress: address = anyAddress, publishedPort: port }: Publication): PortPlace => ({
  protocol,
  address,
  port,
});

const isAtIpv6Address = ({ hostAddress = '' }: Publication): boolean => isIPv6(hostAddress);

const inheritedPorts = ({ inherited }: PortTable): Publication[] => inherited.map((port) => ({ ...port, bridge }));

function toEntrance(key: ServiceKey, address: string): Publication {
  const { protocol, port } = parsePortKey(key);
  return { protocol, publishedPort: port, address, targetPort: port, bridge };
}
