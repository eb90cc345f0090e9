/** Published ports of this host's containers. Sockets reserve them, and nft rules forward them. */

import { isIPv6 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { type Family, NetworkNamespace } from '@skein/netlink';
import { errorText, everyTick, type Logger } from '../../base/index.ts';
import {
  anyAddress,
  anyIpv6Address,
  type ClosedPort,
  ClosedPorts,
  type HostScopes,
  hasFamily,
  ipv6Listeners,
  ipv6Loopback,
  type PortPlace,
  PortTable,
  type Publication,
  portKey,
  type Reservations,
} from '../balancer/index.ts';
import type { FlowCache } from '../flow-cache/index.ts';
import { type TableRepair, TableWatch } from '../nftables/index.ts';
import type { UserRules } from '../user-rules/index.ts';
import { HostPorts, ipv4OnlyPorts, type PortRequest, requestedPorts } from './host-ports.ts';
import { isScoped, type SandboxRecord } from './records.ts';
import { ScopedHostPorts } from './scoped-host-ports.ts';
import type { OpenPort, PublishedPort } from './types.ts';

const tableName = 'skein-published';
/** How often containers are checked for IPv6 listeners; milliseconds. Until one is found, a relay serves IPv6 clients. */
const listenersIntervalMs = 1_000;

/** The target of a container's published ports. */
export interface PortTarget {
  /** Plain address of the container. */
  readonly address: string;
  /** The bridge that the container is on. */
  readonly bridge: string;
  /**
   * The container's namespace, for an IPv6 address that it got without asking for it. Its servers may listen on IPv4 only,
   * so the namespace is checked for listeners.
   */
  readonly checkListenersIn?: string | undefined;
  /** Ports without an address are published on this one. Default: on all. */
  readonly defaultHostAddress?: string | undefined;
  /** The container is reached at its own address, and not through the host's. */
  readonly isRouted?: boolean | undefined;
}

interface PublishedPortsParts {
  readonly host: NetworkNamespace;
  readonly reservations: Reservations;
  readonly scopes: HostScopes;
  readonly userRules: UserRules;
  readonly flowCache?: Pick<FlowCache, 'follow'>;
  readonly logger: Logger;
  readonly records: () => readonly SandboxRecord[];
  /** @returns undefined if nothing from outside reaches the container in this family. */
  readonly portTarget: (record: SandboxRecord, family: Family) => PortTarget | undefined;
  /** Opens ports at containers' own addresses, where their networks allow it. */
  readonly openPorts: (ports: readonly OpenPort[]) => void;
}

export class PublishedPorts implements Disposable {
  readonly #parts: PublishedPortsParts;
  readonly #ports: HostPorts;
  readonly #scoped: ScopedHostPorts;
  readonly #rules: Readonly<Record<Family, PortTable>>;
  readonly #closed: ClosedPorts;
  readonly #tables: TableWatch;
  readonly #unwatch: () => void;
  readonly #listeners: Disposable;
  /** Container ID → ports at which its servers listen on IPv6. BOUNDED by the containers with published ports. */
  #takingIpv6: ReadonlyMap<string, ReadonlySet<string>> = new Map();

  constructor(parts: PublishedPortsParts) {
    this.#parts = parts;
    this.#ports = new HostPorts(parts.reservations);
    this.#rules = {
      ipv4: new PortTable(parts.host, { family: 'ip', name: tableName }, parts.logger),
      ipv6: new PortTable(parts.host, { family: 'ip6', name: tableName }, parts.logger),
    };
    this.#closed = new ClosedPorts(tableName, parts);
    this.#scoped = new ScopedHostPorts(this.#ports, parts.scopes, (place) => this.#bindToLinks([place]));
    this.#tables = new TableWatch(parts.logger);
    for (const table of [this.#closed, ...Object.values(this.#rules)])
      this.#tables.keep(table, "of containers' published ports");
    this.#unwatch = parts.reservations.onIpv6(() => this.#applyInBackground());
    this.#listeners = everyTick(listenersIntervalMs, () => this.#checkListeners());
  }

  /**
   * Reserves all ports that the container requests. As in Docker, a container on internal networks gets none.
   * @throws SkeinError that names the holder of a taken port. Then none is reserved.
   */
  async open(record: SandboxRecord): Promise<readonly PublishedPort[]> {
    const { containerName } = record.spec;
    const target = this.#parts.portTarget(record, 'ipv4');
    const requests = this.#requests(record);
    if (requests.length === 0) return [];
    if (target === undefined) {
      const why = 'ports are not published: the container is only on internal, macvlan or ipvlan networks';
      this.#parts.logger.warn({ container: containerName }, why);
      return [];
    }
    if (target.isRouted) {
      return requests.map(({ protocol, containerPort, hostAddress }) => ({
        ...{ protocol, containerPort },
        hostAddress: isIPv6(hostAddress) ? anyIpv6Address : anyAddress,
        hostPort: 0,
      }));
    }
    const opened: PublishedPort[] = [];
    try {
      for (const request of requests) opened.push(await this.#ports.hold(request, userOf(record), target.address));
    } catch (error) {
      this.close(opened);
      throw error;
    }
    return opened;
  }

  /**
   * Reserves and releases a task's scoped ports, as the node's addresses and labels demand now.
   * @returns all of the container's ports, and why others could not be opened.
   */
  async followScopes(record: SandboxRecord): Promise<{ ports: PublishedPort[]; errors: unknown[] }> {
    const target = this.#parts.portTarget(record, 'ipv4');
    const { ports, errors } = await this.#scoped.follow({
      // A routed network has no ports on the host, and would open the container's own address to everybody.
      wanted: target === undefined || target.isRouted ? [] : (record.spec.service?.scopedHostPorts ?? []),
      open: record.ports.filter(isScoped),
      user: userOf(record),
      relayTo: target?.address ?? '',
    });
    return { ports: [...record.ports.filter((port) => !isScoped(port)), ...ports], errors };
  }

  /** Reserves the ports that an earlier daemon opened. Logs those that are taken by now. */
  async resume(record: SandboxRecord): Promise<void> {
    const relayTo = this.#parts.portTarget(record, 'ipv4')?.address;
    this.#bindToLinks(record.ports.filter(isScoped).map(placeOf));
    const ipv4Only = ipv4OnlyPorts(
      record.ports.filter((port) => !isScoped(port)),
      this.#requests(record),
    );
    for (const port of record.ports.filter(isHeld)) {
      const request = {
        ...port,
        isIpv4Only: ipv4Only.has(port),
        firstHostPort: port.hostPort,
        lastHostPort: port.hostPort,
      };
      await this.#ports.hold(request, userOf(record), relayTo).catch((error: unknown) => {
        const { containerName: container } = record.spec;
        this.#parts.logger.error({ container, error: errorText(error) }, 'cannot reserve a published port again');
      });
    }
  }

  close(ports: readonly PublishedPort[]): void {
    for (const port of ports.filter(isHeld)) this.#ports.release(port);
  }

  /** @returns whether the port is reserved. If not, another program had it when the daemon started. */
  isHeld(port: PublishedPort): boolean {
    return this.#parts.reservations.holds(placeOf(port));
  }

  /** @returns the port, and its twin at `::` if it is open on all IPv6 addresses as well. */
  bindings(port: PublishedPort): PublishedPort[] {
    const hasTwin = port.hostAddress === anyAddress && this.#parts.reservations.holdsIpv6(placeOf(port));
    return hasTwin ? [port, { ...port, hostAddress: anyIpv6Address }] : [port];
  }

  repairs(): readonly TableRepair[] {
    return this.#tables.repairs();
  }

  closedForIpv6(): ClosedPort[] {
    return this.#closed.inspect();
  }

  /** Updates the rules. */
  apply(): void {
    const all = this.#parts.records().flatMap((record) => record.ports.map((port) => ({ record, port })));
    this.#parts.openPorts(this.#parts.records().flatMap((record) => this.#openPorts(record)));
    const ports = all.filter(({ port }) => isHeld(port));
    const linkBound = ports.flatMap(({ port }) => (isScoped(port) ? placeOf(port) : []));
    const ipv4 = ports.flatMap(({ record, port }) => this.#publication(port, this.#ipv4Target(record, port)));
    const ipv6 = ports.flatMap(({ record, port }) => this.#publication(port, this.#ipv6Target(record, port)));
    this.#closed.apply(
      ports.map(({ port }) => placeOf(port)),
      ipv4,
      ipv6,
    );
    this.#rules.ipv4.apply(ipv4, linkBound);
    this.#rules.ipv6.apply(ipv6, linkBound);
    const withTcp = ports.flatMap(({ record, port }) => (port.protocol === 'tcp' ? record.spec.containerId : []));
    this.#parts.flowCache?.follow('containers', withTcp);
  }

  /** The rules stay for the next daemon. */
  [Symbol.dispose](): void {
    this.#listeners[Symbol.dispose]();
    this.#unwatch();
    this.#tables[Symbol.dispose]();
    for (const table of [this.#closed, ...Object.values(this.#rules)]) table[Symbol.dispose]();
  }

  /** Call it before the ports are reserved: a socket accepts clients from every link. */
  #bindToLinks(places: readonly PortPlace[]): void {
    for (const table of Object.values(this.#rules)) table.bindToLinks(places);
  }

  #publication(
    { protocol, hostAddress, hostPort, containerPort }: PublishedPort,
    target: PortTarget | undefined,
  ): Publication[] {
    if (target === undefined) return [];
    const { address, bridge } = target;
    const isAny = hostAddress === anyAddress || hostAddress === anyIpv6Address;
    const publication = { protocol, publishedPort: hostPort, address, targetPort: containerPort, bridge };
    return [{ ...publication, ...(!isAny && { hostAddress }) }];
  }

  #requests(record: SandboxRecord): PortRequest[] {
    const { settings, exposedPorts } = record.spec;
    const defaultAddress = this.#parts.portTarget(record, 'ipv4')?.defaultHostAddress;
    return requestedPorts(settings.PortBindings ?? {}, exposedPorts, settings.PublishAllPorts ?? false, defaultAddress);
  }

  /** @returns the ports at the container's own addresses, in the families that their bindings include. */
  #openPorts(record: SandboxRecord): OpenPort[] {
    if (record.ports.every(isScoped)) return [];
    const requests = this.#requests(record);
    return (['ipv4', 'ipv6'] as const).flatMap((family) => {
      const target = this.#parts.portTarget(record, family);
      if (target === undefined) return [];
      return requests
        .filter(({ hostAddress: address, isIpv4Only }) => hasFamily({ address, isIpv4Only }, family))
        .map(({ protocol, containerPort: port }) => ({ link: target.bridge, protocol, address: target.address, port }));
    });
  }

  #ipv4Target(record: SandboxRecord, { hostAddress }: PublishedPort): PortTarget | undefined {
    return isIPv6(hostAddress) ? undefined : this.#parts.portTarget(record, 'ipv4');
  }

  /** @returns undefined if a relay serves IPv6 clients. */
  #ipv6Target(record: SandboxRecord, port: PublishedPort): PortTarget | undefined {
    const { protocol, hostAddress, hostPort, containerPort } = port;
    // Packets to ::1 cannot leave the host.
    if (hostAddress === ipv6Loopback) return undefined;
    const place = { protocol, address: hostAddress, port: hostPort };
    if (!this.#parts.reservations.holdsIpv6(place)) return undefined;
    const target = this.#parts.portTarget(record, 'ipv6');
    if (target?.isRouted) return undefined;
    const isTaken = this.#takingIpv6.get(record.spec.containerId)?.has(portKey(protocol, containerPort));
    return target?.checkListenersIn === undefined || isTaken ? target : undefined;
  }

  #checkListeners(): void {
    const taking = new Map<string, ReadonlySet<string>>();
    for (const record of this.#parts.records()) {
      const { containerId } = record.spec;
      const path = record.ports.length === 0 ? undefined : this.#parts.portTarget(record, 'ipv6')?.checkListenersIn;
      if (path === undefined) continue;
      try {
        using namespace = NetworkNamespace.open(path);
        const ports = record.ports.map(({ protocol, containerPort }) => ({ protocol, targetPort: containerPort }));
        taking.set(containerId, ipv6Listeners(namespace, ports));
      } catch (error) {
        this.#parts.logger.debug({ containerId, error: errorText(error) }, 'cannot check for IPv6 listeners');
      }
    }
    const isSame = isDeepStrictEqual(taking, this.#takingIpv6);
    this.#takingIpv6 = taking;
    if (!isSame) this.#applyInBackground();
  }

  #applyInBackground(): void {
    try {
      this.apply();
    } catch (error) {
      this.#parts.logger.error({ error: errorText(error) }, "cannot update containers' published ports");
    }
  }
}

function userOf({ spec: { containerId, containerName, service } }: SandboxRecord) {
  return { containerId, name: containerName, kind: service ? 'task' : 'container' } as const;
}

/** @returns whether a port of the host leads to the container. */
const isHeld = ({ hostPort }: PublishedPort): boolean => hostPort !== 0;
const placeOf = ({ protocol, hostAddress: address, hostPort: port }: PublishedPort): PortPlace => ({
  protocol,
  address,
  port,
});
