/**
 * The contract of discovery. It serves DNS at 127.0.0.11 in each container, from the endpoint records of this host and
 * of the other nodes.
 */
import type { NetworkDB } from '@skein/gossip';
import type { ListedService } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { TableRepair } from '../nftables/index.ts';
import type { SearchedNetwork } from './names.ts';

/** A container that gets DNS. Its networks are searched in this order. */
export interface Resolver {
  readonly containerId: string;
  /** nsfs file of its network namespace. */
  readonly networkNamespace: string;
  readonly networks: readonly SearchedNetwork[];
  /** Its stack or Compose project, whose names come first. */
  readonly stack?: string | undefined;
  /** Containers of that project. Their names lead to no other project, also while they do not run. */
  readonly siblings?:
    | readonly { readonly networkId: string; readonly name: string; readonly aliases: readonly string[] }[]
    | undefined;
  /** If it is a task: its own endpoints. */
  readonly own?: readonly PublishedEndpoint[];
  /** Names that only this container has for others (`--link`), and the networks on which those are found. */
  readonly links?: {
    readonly targets: ReadonlyMap<string, string>;
    readonly networks: readonly SearchedNetwork[];
  };
  /**
   * Upstream servers, at port 53 by default. They are asked from the host's namespace unless `fromContainer` is set.
   */
  readonly upstream: readonly { readonly address: string; readonly port?: number; readonly fromContainer: boolean }[];
  /** The container has only internal networks. Then servers are asked only from its own namespace. */
  readonly internalOnly: boolean;
  /** Domains that its programs append to names that are not found. */
  readonly search?: readonly string[];
  /** The user's `ndots` option, by default 0. If it is above 0, names without a dot are not forwarded. */
  readonly ndots?: number;
}

/** The managers send this list to every node, because gossip has only the records of running tasks. */
export interface ServiceList {
  /** Their names and virtual IPs exist also without a task. An unchanged service is the same object as before. */
  readonly services: readonly ListedService[];
  /**
   * Tasks that have ended, although nobody may have deleted their records: `NETWORK_ID ADDRESS` → the ID of the task, or the
   * short ID of a standalone container. A leader of 0.5.0 leaves it empty.
   */
  readonly endedTasks: ReadonlyMap<string, string>;
}

/** Where a published port is open. An empty list does not restrict it. */
export interface PortScope {
  /** Subnets in CIDR notation. */
  readonly addresses: readonly string[];
  /** Constraints. */
  readonly nodes: readonly string[];
}

/** How clients choose among the tasks of a service, if these do not take turns. */
export interface TaskBalancing {
  /** The property of nodes that a near task shares with its client, '' for none. */
  readonly prefer: string;
  /** Its value on the task's node. */
  readonly place: string;
  readonly isSticky: boolean;
}

/** A task or standalone container on one network. It is published as an EndpointRecord. */
export interface PublishedEndpoint {
  /** Endpoint ID, 64 hex. */
  readonly id: string;
  readonly networkId: string;
  /** Task name, `<service>.<slot>.<task id>`. */
  readonly name: string;
  readonly serviceName: string;
  readonly serviceId: string;
  /** Address without prefix length, or '' for none (DNSRR). */
  readonly virtualIp: string;
  readonly endpointIp: string;
  /** IPv6 addresses without prefix length. Undefined or '' for none. */
  readonly virtualIpv6?: string | undefined;
  readonly endpointIpv6?: string | undefined;
  readonly ingressPorts: readonly {
    readonly name: string;
    readonly protocol: 'tcp' | 'udp' | 'sctp';
    readonly targetPort: number;
    readonly publishedPort: number;
    readonly scope?: PortScope | undefined;
  }[];
  readonly balancing?: TaskBalancing | undefined;
  /** Its stack or Compose project. */
  readonly stack?: string | undefined;
  /** Further names of the service. */
  readonly aliases: readonly string[];
  /** Names of this container only: short ID, hostname. */
  readonly taskAliases: readonly string[];
  /** On the ingress network: the task sends its answers back through the entrance that forwarded the request. */
  readonly returnsToEntrance?: boolean;
  /** With `returnsToEntrance`: clients in these subnets (CIDR) are masqueraded all the same. */
  readonly masqueradedSubnets?: readonly string[];
  /** While the task starts, the names of its service exist already. */
  readonly hasEarlyNames?: boolean | undefined;
  /** While the task starts, it is the last resort of its virtual IP. */
  readonly servesEarly?: boolean | undefined;
  /** Servers see the task's connections as coming from its virtual IP, while its service has one replica. */
  readonly showsVirtualIp?: boolean | undefined;
  /** The task is new and does not listen yet, so it gets no connections. */
  readonly warmsUp?: boolean | undefined;
  /** The task is not ready, and gets connections only if no other task can. */
  readonly isLastResort?: boolean | undefined;
  /** TCP ports at which the task listens. */
  readonly openPorts?: readonly number[] | undefined;
  /** The network exists only on this host, such as a bridge. Its names are not gossiped. */
  readonly local?: boolean;
}

/**
 * `own`: answered from the names of the cluster. `outside`: answered by an upstream server. `unknown`: nobody knows the name.
 * `failed`: no upstream server answered.
 */
export type QueryResult = 'own' | 'outside' | 'unknown' | 'failed';

/** Queries to an upstream server by result. NXDOMAIN is an answer. `slow`: answered after half a second or more. */
export type UpstreamCounts = Readonly<
  Record<'answered' | 'slow' | 'timeout' | 'unreachable' | 'servfail' | 'refused', number>
>;

/** How an upstream server has answered queries for outside names in the last 45 s. */
export interface UpstreamReport {
  /** '' stands for queries without any server to ask. */
  readonly address: string;
  readonly fromContainer: boolean;
  readonly counts: UpstreamCounts;
  readonly slowestMs: number;
  /** Periods of 5 s with slow answers. */
  readonly slowPeriods: number;
  /** Failures since its last answer, also before the 45 s. */
  readonly failuresInRow: number;
  /** Time since the last query that failed or was slow. */
  readonly quietMs: number;
  /** It has answered the last query in time. */
  readonly isRecovered: boolean;
}

/** The observations of the DNS servers in the last minutes. */
export interface QueryReport {
  /** Names of containers, services or the host that neither a network of the container nor anybody else knows. */
  readonly unknown: readonly {
    readonly containerId: string;
    readonly name: string;
    readonly count: number;
    /** The container has asked again and again, also in the last seconds. */
    readonly isOngoing?: boolean;
    /** It has not asked for a minute. */
    readonly isOver?: boolean;
    /** The host's /etc/hosts has the name. */
    readonly isInHostsFile?: boolean;
  }[];
  /** Queries for names of the outside: answered by an upstream server, or by none. */
  readonly outside: { readonly answered: number; readonly failed: number };
  readonly upstreams: readonly UpstreamReport[];
  /** Queries for names of the outside since the name server started, by address of the server. */
  readonly upstreamTotals: ReadonlyMap<string, UpstreamCounts>;
  /** Queries since the name server started. */
  readonly results: Readonly<Record<QueryResult, number>>;
}

/** Settings for the container's /etc/resolv.conf. */
export interface ResolvConfOptions {
  readonly search: readonly string[];
  readonly options: readonly string[];
}

export interface Discovery extends AsyncDisposable {
  /**
   * Publishes this host's endpoints to gossip and learns those of others. Call it after that of the overlay driver.
   * @param isResumed names of an earlier daemon stay as a last resort, until a call without it.
   */
  joinCluster(gossip: NetworkDB, isResumed?: boolean): void;
  leaveCluster(): void;
  setServices(list: ServiceList): void;
  /** Starts the DNS server in the namespace, or updates its settings. @throws SkeinError if it cannot be started. */
  attach(resolver: Resolver): Promise<void>;
  /** Stops the DNS server. Call it before the namespace is deleted, because the server keeps the namespace alive. */
  detach(containerId: string): Promise<void>;
  /**
   * Publishes an endpoint that accepts traffic, or updates it. The host must have joined the network in gossip, which
   * the overlay driver does when it attaches the container.
   */
  publish(endpoint: PublishedEndpoint): void;
  /** Lets servers see a task under its virtual IP before it starts, until `announce`. It gets neither names nor traffic. */
  introduce(containerId: string, endpoints: readonly PublishedEndpoint[]): void;
  /** Sets the endpoints of a task that is not healthy yet; none when that is over. They get names, but no traffic of its service. */
  announce(containerId: string, endpoints: readonly PublishedEndpoint[]): void;
  /** While a task's health check fails, it finds starting tasks as if it were one of them. `announce` resets this. */
  setFailing(containerId: string, isFailing: boolean): void;
  /** Disables the record, so that the endpoint gets no new traffic before it stops. */
  disable(endpointId: string): void;
  /** Waits until the other hosts on the endpoint's network respond, so that none of them stalls. Never rejects. */
  awaitReaders(endpointId: string): Promise<void>;
  /** Deletes the record. */
  withdraw(endpointId: string): void;
  /** Forgets the names that an earlier daemon knew for a container's address. Its endpoint IDs were other ones. */
  forgetAddress(networkId: string, address: string): void;
  /** Resolves when this host's containers get the names as they are now. Never rejects. */
  settled(): Promise<void>;
  /** For diagnosis. @throws Error if the name server does not answer. */
  queries(): Promise<QueryReport>;
  /** @returns the tables that other programs had changed. */
  repairs(): readonly TableRepair[];
}
