/** This node's entrance to the routing mesh: its rules, and the ports of the host that lead to it. */
import {
  challengeOf,
  type Family,
  familyOf,
  type NetworkNamespace,
  RouteSocket,
  sendFrames,
  sendSegments,
  type TcpEnds,
  writeSysctl,
} from '@skein/netlink';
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
import { stillWaiting, translatedTo } from '../tables/flows.ts';
import { entranceTable, parsePortKey } from '../tables/tables.ts';
import type { HostScopes, IngressEntrance } from '../types.ts';
import { type Request, type Waiting, WaitingRoom } from '../waiting/waiting-room.ts';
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
  readonly host: NetworkNamespace;
  /** Asks for a call of `program` with this network. */
  readonly schedule: (networkId: string) => void;
}

interface Open {
  spec: IngressEntrance;
  readonly kernel: BalancedNamespace;
  readonly programs: EntrancePrograms;
  readonly room: WaitingRoom;
}

type TasksByNetwork = ReadonlyMap<string, ReadonlySet<string>>;

export class MeshEntrance implements Disposable {
  readonly #options: MeshEntranceOptions;
  #open: Open | undefined;
  /** The ports whose IPv6 clients reach the entrance, and no relay. */
  #ipv6Ports: ReadonlySet<ServiceKey> = new Set();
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

  /** Updates the entrance if it is on one of these networks. The parameters are those of `Clients.program`. */
  program(gone: TasksByNetwork, dead: TasksByNetwork): void {
    const addresses = this.#open && gone.get(this.#open.spec.networkId);
    if (this.#open === undefined || addresses === undefined) return;
    const { spec, kernel, programs } = this.#open;
    this.#apply();
    const hanging = this.#connectionsTo(this.#open, dead.get(spec.networkId) ?? new Set());
    kernel.forgetFlows(addresses, this.#options.logger);
    try {
      programs.forgetFlows(addresses);
      // Nobody here knows a sequence number for a reset. The client's answer has one, and is reset like any stray packet.
      sendSegments(kernel.namespace, hanging.map(reversed).map(challengeOf));
    } catch (error) {
      this.#options.report('cannot end the connections to tasks that are gone', error);
    }
  }

  /** By the ID of the ingress network. */
  get rooms(): ReadonlyMap<string, WaitingRoom> {
    return new Map(this.#open && [[this.#open.spec.networkId, this.#open.room]]);
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#open?.room[Symbol.dispose]();
    this.#open?.programs[Symbol.dispose]();
    this.#open?.kernel[Symbol.dispose]();
  }

  #connectionsTo({ kernel, programs }: Open, dead: ReadonlySet<string>): TcpEnds[] {
    try {
      return dead.size === 0 ? [] : [...translatedTo(kernel.namespace, dead), ...programs.connectionsTo(dead)];
    } catch (error) {
      this.#options.report('cannot list the connections to tasks that are gone', error);
      return [];
    }
  }

  #openRoom({ networkId, networkNamespace: path }: IngressEntrance): WaitingRoom {
    const { services, schedule, report } = this.#options;
    services.forgetWaits(networkId);
    const wanted = () => services.waiting(networkId, 'ports');
    return new WaitingRoom({ kind: 'ports', path, wanted, isOver: () => schedule(networkId), report });
  }

  /** The host's firewall has already passed and translated these packets. So they start at its end of the entrance's link. */
  #repeat({ spec, kernel }: Open, requests: readonly Request[]): readonly Request[] {
    if (requests.length === 0) return requests;
    using route = RouteSocket.open(kernel.namespace);
    const outside = route.addresses.list({ family: 'ipv4' }).find(({ address }) => address === spec.gatewayAddress);
    const port = outside && route.links.get(outside.index)?.parentIndex;
    if (port === undefined) throw new Error(`the entrance has no link with ${spec.gatewayAddress}`);
    const frames = requests.map(({ header, packet }) => Buffer.concat([header, packet]));
    sendFrames(this.#options.host, port, frames);
    return requests;
  }

  #replace(spec: IngressEntrance | undefined): void {
    const { tables, services } = this.#options;
    const before = this.#open;
    // If the new namespace cannot be opened, the old entrance stays.
    const kernel = spec && BalancedNamespace.open(spec.networkNamespace);
    this.#open = spec &&
      kernel && {
        spec,
        kernel,
        programs: new EntrancePrograms(kernel.namespace, this.#options),
        room: this.#openRoom(spec),
      };
    if (before !== undefined) tables.release(before.kernel);
    before?.room[Symbol.dispose]();
    before?.programs[Symbol.dispose]();
    before?.kernel[Symbol.dispose]();
    if (spec === undefined || this.#open === undefined) return;
    tables.keep(this.#open.kernel, "of the routing mesh's entrance");
    prepare(this.#open.kernel, spec);
    this.#steering = steeringOf(services.adopt(this.#open.kernel, () => spec.networkId));
  }

  #apply(): void {
    const { services, meshPorts, report } = this.#options;
    const open = this.#open;
    const spec = open?.spec;
    const waiting: Waiting = open?.room.hold() ?? new Map();
    const ports: Backends = spec ? services.table.publishedPorts(spec.networkId) : new Map();
    const { names, scopes } = services.publications(spec?.networkId ?? '');
    try {
      this.#applyTables(ports, scopes);
    } catch (error) {
      report('cannot program the entrance of the routing mesh', error);
    }
    open?.room.release(
      waiting,
      () => (requests, wasSent) => this.#repeat(open, stillWaiting(open.kernel.namespace, requests, wasSent)),
    );
    this.#cacheFlows(ports);
    // The next task probably listens as the last one did. A relay would hide the addresses of the clients that wait for it.
    this.#ipv6Ports = portsWithIpv6(ports).union(this.#ipv6Ports.intersection(waiting));
    const ipv6: Ipv6Mesh | undefined = spec?.ipv6 && { address: spec.ipv6.gatewayAddress, ports: this.#ipv6Ports };
    const mesh = spec && {
      address: spec.gatewayAddress,
      ingressSubnet: spec.ingressSubnet,
      ports: names,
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

const reversed = ({ source, sourcePort, destination, destinationPort }: TcpEnds): TcpEnds => ({
  source: destination,
  sourcePort: destinationPort,
  destination: source,
  destinationPort: sourcePort,
});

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
