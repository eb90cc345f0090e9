/** This node's entrance to the routing mesh: its rules, and the ports of the host that lead to it. */
import { type Family, familyOf, writeSysctl } from '@skein/netlink';
import type { FlowCache } from '../../flow-cache/index.ts';
import type { TableWatch } from '../../nftables/index.ts';
import { parseRangeKey, portsIn } from '../ports/port-ranges.ts';
import type { Report } from '../problems.ts';
import { EntrancePrograms } from '../programs/entrance-programs.ts';
import type { ProgramOptions } from '../programs/loaded-programs.ts';
import type { ClusterServices } from '../services/cluster-services.ts';
import { type Backends, portKey, type ServiceKey } from '../services/service-table.ts';
import { Steering } from '../services/steering.ts';
import { BalancedNamespace } from '../tables/balanced-namespace.ts';
import { withHiddenRouters } from '../tables/entrance-mark.ts';
import { entranceTable, parsePortKey } from '../tables/tables.ts';
import type { HostScopes, IngressEntrance } from '../types.ts';
import type { Ipv6Mesh, MeshPorts } from './mesh-ports.ts';

/** The entrance forwards packets from the host to the ingress network. */
const forwarding = 'net.ipv4.ip_forward';
const ipv6Forwarding = 'net.ipv6.conf.all.forwarding';

export interface MeshEntranceOptions extends ProgramOptions {
  readonly services: ClusterServices;
  readonly meshPorts: MeshPorts;
  readonly flowCache: FlowCache;
  readonly scopes: HostScopes;
  readonly tables: TableWatch;
  readonly report: Report;
}

export class MeshEntrance implements Disposable {
  readonly #options: MeshEntranceOptions;
  #open: { spec: IngressEntrance; readonly kernel: BalancedNamespace; readonly programs: EntrancePrograms } | undefined;
  #steering = steeringOf(new Map());
  #cached: IngressEntrance | undefined;

  constructor(options: MeshEntranceOptions) {
    this.#options = options;
  }

  /** Opens the mesh's ports on this host; undefined closes them. */
  set(spec: IngressEntrance | undefined): void {
    if (spec !== undefined && this.#open?.kernel.isAt(spec.networkNamespace)) {
      this.#open.spec = spec;
      prepare(this.#open.kernel, spec);
    } else this.#replace(spec);
    this.#apply();
  }

  /** Updates the entrance if it is on one of these networks. @param gone as for `Clients.program`. */
  program(gone: ReadonlyMap<string, ReadonlySet<string>>): void {
    const addresses = this.#open && gone.get(this.#open.spec.networkId);
    if (addresses === undefined) return;
    this.#apply();
    this.#open?.kernel.forgetFlows(addresses, this.#options.logger);
    try {
      this.#open?.programs.forgetFlows(addresses);
    } catch (error) {
      this.#options.report('cannot end the connections to tasks that are gone', error);
    }
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#open?.programs[Symbol.dispose]();
    this.#open?.kernel[Symbol.dispose]();
  }

  #replace(spec: IngressEntrance | undefined): void {
    const { tables, services } = this.#options;
    const before = this.#open;
    // If the new namespace cannot be opened, the old entrance stays.
    const kernel = spec && BalancedNamespace.open(spec.networkNamespace);
    this.#open = spec && kernel && { spec, kernel, programs: new EntrancePrograms(kernel.namespace, this.#options) };
    if (before !== undefined) tables.release(before.kernel);
    before?.programs[Symbol.dispose]();
    before?.kernel[Symbol.dispose]();
    if (spec === undefined || this.#open === undefined) return;
    tables.keep(this.#open.kernel, "of the routing mesh's entrance");
    prepare(this.#open.kernel, spec);
    this.#steering = steeringOf(services.adopt(this.#open.kernel, () => spec.networkId));
  }

  #apply(): void {
    const { services, meshPorts, report } = this.#options;
    const spec = this.#open?.spec;
    const ports: Backends = spec ? services.table.publishedPorts(spec.networkId) : new Map();
    const scopes = spec ? services.table.scopes(spec.networkId) : new Map();
    try {
      this.#applyTables(ports, scopes);
    } catch (error) {
      report('cannot program the entrance of the routing mesh', error);
    }
    this.#cacheFlows(ports);
    const ipv6: Ipv6Mesh | undefined = spec?.ipv6 && {
      address: spec.ipv6.gatewayAddress,
      ports: portsWithIpv6(ports),
    };
    const mesh = spec && {
      address: spec.gatewayAddress,
      ingressSubnet: spec.ingressSubnet,
      ports: services.table.publishers(spec.networkId),
      scopes,
      ended: services.ended.ports,
      ipv6,
    };
    meshPorts.set(mesh).catch((error) => report('cannot publish the ports of the routing mesh', error));
  }

  /** Once for each entrance, because its port stays. */
  #cacheFlows(ports: Backends): void {
    const spec = this.#open?.spec;
    if (spec?.containerId === undefined || spec === this.#cached) return;
    if (!ports.keys().some((key) => parsePortKey(key).protocol === 'tcp')) return;
    this.#cached = spec;
    this.#options.flowCache.follow('mesh', [spec.containerId]);
  }

  #applyTables(ports: Backends, scoped: ReadonlyMap<ServiceKey, unknown>): void {
    if (this.#open === undefined) return;
    const { spec, kernel, programs } = this.#open;
    const { services, scopes } = this.#options;
    const returning = services.table.returning(spec.networkId);
    const steered = (family: Family): Backends =>
      this.#steering[family].steer([[onlyOf(family, ports), services.table.steered(spec.networkId)]], scopes.node);
    const ipv4 = steered('ipv4');
    try {
      programs.apply(spec, ipv4, returning);
    } catch (error) {
      this.#options.report("cannot update the BPF programs of the routing mesh's entrance", error);
    }
    kernel.apply(withHiddenRouters(entranceTable(spec, ipv4, returning, spec, scoped), spec.ingressInterface));
    if (spec.ipv6 === undefined) return;
    kernel.apply(entranceTable(spec, steered('ipv6'), returning, spec.ipv6, scoped));
  }
}

/** @param inherited by port or range of ports. */
function steeringOf(inherited: Backends): Record<Family, Steering> {
  const of = (family: Family): Steering => {
    const ports = [...onlyOf(family, inherited)].flatMap(([key, tasks]) => {
      const range = parseRangeKey(key);
      return range ? portsIn(range).map((port) => [portKey(range.protocol, port), tasks] as const) : [];
    });
    return new Steering(undefined, new Map(ports));
  };
  return { ipv4: of('ipv4'), ipv6: of('ipv6') };
}

/** Lets the entrance forward packets of each family that it has. */
function prepare(kernel: BalancedNamespace, { ipv6 }: IngressEntrance): void {
  kernel.setIpv6(ipv6 !== undefined);
  writeSysctl(kernel.namespace, forwarding, 1);
  if (ipv6 !== undefined) writeSysctl(kernel.namespace, ipv6Forwarding, 1);
}

function ofFamily(family: Family, addresses: readonly string[]): string[] {
  return addresses.filter((address) => familyOf(address) === family);
}

function onlyOf(family: Family, ports: Backends): Map<ServiceKey, string[]> {
  return new Map([...ports].map(([key, addresses]) => [key, ofFamily(family, addresses)]));
}

/** @returns the ports where every task takes IPv6. Otherwise tasks with IPv4 only would get no IPv6 clients. */
function portsWithIpv6(ports: Backends): Set<ServiceKey> {
  const found = [...ports].filter(([key, addresses]) => {
    const count = ofFamily('ipv6', addresses).length;
    return parsePortKey(key).protocol !== 'sctp' && count > 0 && 2 * count === addresses.length;
  });
  return new Set(found.map(([key]) => key));
}
