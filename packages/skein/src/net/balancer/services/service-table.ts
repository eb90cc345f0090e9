/**
 * Maps virtual IPs and published ports to tasks, from endpoint and peer records. Pure.
 *
 * A task gets new flows only after its peer record has arrived, because this host needs that to reach the task. The two
 * records of an endpoint may arrive seconds apart.
 *
 * A deleted record is removed at once. If the owner of a record is lost (its node does not answer, or its daemon has
 * restarted and not published the record again), the record stays for a while as a last resort. Its task keeps its
 * flows, but gets new ones only if there is no other task.
 */
import { isIPv6 } from 'node:net';
import { isListedAsEnded } from '../../discovery/ended.ts';
import type { ServiceList, TaskBalancing } from '../../discovery/types.ts';
import { parseRangeKey, portsIn } from '../ports/port-ranges.ts';
import type { PortProtocol, PortScope } from '../types.ts';
import { type Callers, callersOf } from './callers.ts';

/** The part of an EndpointRecord that balancing needs. */
export interface BackendRecord {
  /** '' for none. */
  readonly virtualIp: string;
  /** '' if unknown. */
  readonly serviceName: string;
  readonly address: string;
  /** The task's name. Undefined for an entry from the rules of an earlier daemon. */
  readonly name?: string | undefined;
  readonly ports: readonly {
    readonly protocol: PortProtocol;
    readonly publishedPort: number;
    /** `unknown`: the rules of an earlier daemon only show that there is one. */
    readonly scope?: PortScope | 'unknown' | undefined;
  }[];
  readonly balancing?: TaskBalancing | undefined;
  /** The task is shutting down and gets no new flows. */
  readonly isDisabled: boolean;
  /** The task is not healthy yet. It gets new flows only if no other task can. */
  readonly isStarting?: boolean | undefined;
  /** The task does not listen yet. It gets no new flows, unless its owner is lost and cannot say when it does. */
  readonly warmsUp?: boolean | undefined;
  /** The task is not ready. It gets new flows only if no other task can. */
  readonly isLastResort?: boolean | undefined;
  /** Servers see the task's connections as coming from its virtual IP, while its service has one replica. */
  readonly showsVirtualIp?: boolean | undefined;
  /**
   * The task answers through the entrance that forwarded the request. So the entrance can keep the client's address.
   */
  readonly returnsToEntrance: boolean;
  /** Clients in these subnets (CIDR) are masqueraded all the same. */
  readonly masqueradedSubnets?: readonly string[] | undefined;
}

/** Address of a task that answers through the entrance → subnets of clients that are masqueraded all the same. */
export type ReturningTasks = ReadonlyMap<string, readonly string[]>;

/** Virtual IP or published port → addresses of tasks. */
export type Backends = ReadonlyMap<ServiceKey, readonly string[]>;

export interface SteeredTask extends Pick<BackendRecord, 'address' | 'balancing'> {
  readonly name: string;
}

/** The facts about a network's tasks that near and sticky balancing need, by their addresses. */
export interface SteeredNetwork {
  /** Empty unless a service of the network has such labels. */
  readonly tasks: ReadonlyMap<string, SteeredTask>;
  /** Tasks whose daemon has just restarted, and will probably publish both of their records again. */
  readonly doubtful: ReadonlySet<string>;
  /** Those of them that are only known from the rules of an earlier daemon. */
  readonly adopted: ReadonlySet<string>;
}

interface Entry {
  readonly record: BackendRecord;
  /** When the record expires, if its owner is lost; by `performance.now()`. */
  readonly lostUntil: number | undefined;
  /** Until when the task counts as doubtful. */
  readonly doubtUntil?: number | undefined;
  /** The record has replaced one of a lost owner. So the task stays a last resort until its peer record has arrived. */
  readonly wasKnown?: boolean;
}

interface NetworkEntries {
  /** Cached results of `virtualServices`, `publishedPorts`, `steered` and `callers`. Undefined after a change. */
  virtual: Map<ServiceKey, readonly string[]> | undefined;
  published: Map<ServiceKey, readonly string[]> | undefined;
  steered: SteeredNetwork | undefined;
  callers: Callers | undefined;
  /** By endpoint ID. BOUNDED by the endpoints of the cluster on this network. */
  readonly entries: Map<string, Entry>;
  /** Endpoint IDs of entries whose owner is lost. BOUNDED like the entries. */
  readonly lost: Set<string>;
  /** Peer records by endpoint ID. BOUNDED by the endpoints of the cluster on this network. */
  readonly peers: Map<string, { readonly address: string; readonly lostUntil: number | undefined }>;
  /** Virtual IPs without records → when they expire. Until then, connections are refused. BOUNDED by `retiredMs`. */
  readonly retired: Map<string, number>;
}

/**
 * How long a virtual IP without tasks is still refused. Skein's DNS answers expire after 5 s, but clients behind
 * dockerd's DNS may use them for 600 s.
 */
const retiredMs = 600_000;
/** A restarted daemon publishes its records within seconds. */
const doubtMs = 10_000;
const never = Number.POSITIVE_INFINITY;

/** Identifies a service in a network: its virtual IP, or `<protocol>-<published port>`. */
export type ServiceKey = string;
export const portKey = (protocol: PortProtocol, port: number): ServiceKey => `${protocol}-${port}`;
export const isVirtualIp = (service: ServiceKey): boolean => !service.includes('-');

interface Adoption {
  /** When the entries expire. Infinite until the host is in the gossip. */
  readonly until: number;
  readonly now?: number;
  readonly returning: ReturningTasks;
  /** The host is in the gossip, although the entries do not expire yet. */
  readonly isResumed?: boolean;
  /** The port is not open everywhere. */
  readonly isScoped?: boolean;
  readonly callers?: Callers | undefined;
}

export class ServiceTable {
  /** BOUNDED by the networks that exist on this host. */
  readonly #networks = new Map<string, NetworkEntries>();

  set(networkId: string, endpointId: string, record: BackendRecord, now: number): void {
    this.#put(networkId, endpointId, { record, lostUntil: undefined }, now);
  }

  /** Marks a record whose owner is lost. @param until when it expires. */
  lose(networkId: string, endpointId: string, until: number, now: number): void {
    const entry = this.#networks.get(networkId)?.entries.get(endpointId);
    if (entry === undefined) return;
    const doubtUntil = until !== never && isCurrent(entry) ? now + doubtMs : undefined;
    this.#put(networkId, endpointId, { ...entry, lostUntil: until, doubtUntil }, now);
  }

  /** Marks all records as those of lost owners. They expire then, or earlier. @returns the IDs of all networks. */
  loseAll(until: number, now = until): string[] {
    for (const network of this.#networks.values()) {
      for (const [endpointId, entry] of invalidated(network).entries)
        setEntry(network, endpointId, {
          ...entry,
          lostUntil: Math.min(entry.lostUntil ?? until, until),
          doubtUntil: entry.doubtUntil && Math.min(entry.doubtUntil, now + doubtMs),
        });
      for (const [endpointId, peer] of network.peers)
        network.peers.set(endpointId, { ...peer, lostUntil: Math.min(peer.lostUntil ?? until, until) });
    }
    return [...this.#networks.keys()];
  }

  /** Lets the records of lost owners expire then, or earlier. */
  limitLost(until: number): void {
    for (const network of this.#networks.values()) {
      for (const [endpointId, entry] of lostEntries(network))
        setEntry(network, endpointId, { ...entry, lostUntil: Math.min(entry.lostUntil ?? until, until) });
      for (const [endpointId, peer] of network.peers)
        if (peer.lostUntil === never) network.peers.set(endpointId, { ...peer, lostUntil: until });
    }
  }

  /** Adds or replaces a peer record. */
  setPeer(networkId: string, endpointId: string, address: string): void {
    this.#network(networkId).peers.set(endpointId, { address, lostUntil: undefined });
  }

  /** Marks a peer record whose owner is lost. @param until when it expires. */
  losePeer(networkId: string, endpointId: string, until: number): void {
    const peer = this.#networks.get(networkId)?.peers.get(endpointId);
    if (peer !== undefined) this.#network(networkId).peers.set(endpointId, { ...peer, lostUntil: until });
  }

  hasPeer(networkId: string, address: string): boolean {
    const peers = this.#networks.get(networkId)?.peers.values();
    return peers?.some((peer) => peer.address === address) ?? false;
  }

  deletePeer(networkId: string, endpointId: string): void {
    if (this.#networks.get(networkId)?.peers.has(endpointId)) this.#network(networkId).peers.delete(endpointId);
  }

  /**
   * Adds tasks from the rules of an earlier daemon, unless they have a record. They stay until their records arrive.
   */
  adopt(
    networkId: string,
    key: ServiceKey,
    addresses: readonly string[],
    { until, returning, isScoped, isResumed, callers, now = until }: Adoption,
  ): void {
    const network = this.#network(networkId);
    const current = new Set([...network.entries.values()].filter(isConfirmed).map(({ record }) => record.address));
    const range = parseRangeKey(key);
    const virtualIp = range ? '' : key;
    const scope = isScoped ? ('unknown' as const) : undefined;
    const ports = range
      ? portsIn(range).map((publishedPort) => ({ protocol: range.protocol, publishedPort, scope }))
      : [];
    const doubtUntil = until === never && !isResumed ? never : now + doubtMs;
    for (const address of new Set(addresses)) {
      if (current.has(address)) continue;
      const answers = { returnsToEntrance: returning.has(address), masqueradedSubnets: returning.get(address) };
      const record = {
        virtualIp,
        serviceName: '',
        address,
        ports,
        isDisabled: false,
        showsVirtualIp: callers?.get(address) === key,
        ...answers,
      };
      setEntry(network, `adopted ${key} ${address}`, { record, lostUntil: until, doubtUntil });
    }
  }

  /** Deletes a record. @param address of the task; entries of lost owners with the same address are deleted, too. */
  delete(networkId: string, endpointId: string, address: string | undefined, now: number): void {
    const network = this.#networks.get(networkId);
    if (network === undefined) return;
    const entry = network.entries.get(endpointId);
    const gone = new Map(lostEntries(network).filter(([, { record }]) => record.address === address));
    if (entry !== undefined) gone.set(endpointId, entry);
    for (const id of gone.keys()) removeEntry(invalidated(network), id);
    for (const each of gone.values()) retire(network, each, now);
  }

  /**
   * Deletes the records of lost owners whose tasks have ended.
   * @returns the addresses of those tasks by network.
   */
  deleteEnded(ended: ServiceList['endedTasks'], now: number): Map<string, string[]> {
    const deleted = new Map<string, string[]>();
    for (const [networkId, network] of this.#networks) {
      const lost = lostEntries(network).map(([, { record }]) => record);
      const isListed = (record: BackendRecord): boolean => isListedAsEnded(ended, networkId, record.address, record);
      // Nodes derive the IPv6 addresses of the ingress network, so the manager cannot list them.
      const names = new Set(lost.filter(isListed).flatMap(({ name }) => name ?? []));
      const addresses = lost
        .filter((each) => isListed(each) || names.has(each.name ?? ''))
        .map(({ address }) => address);
      for (const address of addresses) this.delete(networkId, '', address, now);
      if (addresses.length > 0) deleted.set(networkId, addresses);
    }
    return deleted;
  }

  /** Deletes expired records. @returns the networks that have changed. */
  expire(now: number): string[] {
    const changed: string[] = [];
    for (const [networkId, network] of this.#networks) {
      const overdue = lostEntries(network).filter(([, { lostUntil }]) => lostUntil !== undefined && lostUntil <= now);
      for (const [endpointId, entry] of overdue) {
        removeEntry(network, endpointId);
        retire(network, entry, now);
      }
      const peersBefore = network.peers.size;
      for (const [endpointId, { lostUntil }] of network.peers) {
        if (lostUntil !== undefined && lostUntil <= now) network.peers.delete(endpointId);
      }
      const refused = [...network.retired].filter(([, until]) => until <= now);
      for (const [key] of refused) network.retired.delete(key);
      if (endDoubts(network, now) || overdue.length + refused.length > 0 || network.peers.size < peersBefore) {
        invalidated(network);
        changed.push(networkId);
      }
      if (network.entries.size + network.retired.size + network.peers.size === 0) this.#networks.delete(networkId);
    }
    return changed;
  }

  /** @returns virtual IP → sorted addresses of tasks for new flows. If there are none, connections are refused. */
  virtualServices(networkId: string): ReadonlyMap<ServiceKey, readonly string[]> {
    const network = this.#networks.get(networkId);
    if (network === undefined) return new Map();
    network.virtual ??= virtualServicesOf(network);
    return network.virtual;
  }

  /** @returns published port → sorted addresses of tasks for new flows. A port disappears with its last record. */
  publishedPorts(networkId: string): ReadonlyMap<ServiceKey, readonly string[]> {
    const network = this.#networks.get(networkId);
    if (network === undefined) return new Map();
    if (network.published !== undefined) return network.published;
    const scopes = this.scopes(networkId);
    // A task with a scope never serves a port that is open everywhere, not even as the last resort.
    network.published = servicesOf(network, ({ ports }) =>
      ports.flatMap(({ protocol, publishedPort, scope }) => {
        const key = portKey(protocol, publishedPort);
        return scope === undefined || scopes.has(key) ? key : [];
      }),
    );
    return network.published;
  }

  /**
   * One task with a scope restricts the port for all, so that an update closes it with its first task. Only a task on an
   * unreachable node does not outvote others, because its record may stay for hours.
   * @returns the scopes of the ports that are not open everywhere. They are empty if they are not known yet.
   */
  scopes(networkId: string): Map<ServiceKey, PortScope[]> {
    const entries = [...(this.#networks.get(networkId)?.entries.values() ?? [])];
    const found = new Map<ServiceKey, Map<string, PortScope>>();
    if (!entries.some(({ record }) => record.ports.some(({ scope }) => scope))) return new Map();
    const served = new Set(
      entries
        .filter(isCurrent)
        .flatMap(({ record }) => record.ports.map((port) => portKey(port.protocol, port.publishedPort))),
    );
    for (const { record, lostUntil } of entries) {
      for (const { protocol, publishedPort, scope } of record.ports) {
        const key = portKey(protocol, publishedPort);
        if (scope === undefined || (lostUntil === never && served.has(key))) continue;
        const known = found.get(key) ?? new Map<string, PortScope>();
        found.set(key, scope === 'unknown' ? known : known.set(JSON.stringify(scope), scope));
      }
    }
    return new Map([...found].map(([key, scopes]) => [key, [...scopes.values()]]));
  }

  /** @returns the IDs of the networks that have a service with near or sticky balancing. */
  steeredNetworks(): string[] {
    return [...this.#networks.keys()].filter((networkId) => this.steered(networkId).tasks.size > 0);
  }

  steered(networkId: string): SteeredNetwork {
    const network = this.#networks.get(networkId);
    if (network === undefined) return steeredOf([], new Set());
    const healthy = ({ record }: Entry): boolean => !record.isStarting;
    network.steered ??= steeredOf([...network.entries.values()].filter(healthy), peerAddresses(network));
    return network.steered;
  }

  callers(networkId: string): Callers {
    const network = this.#networks.get(networkId);
    if (network === undefined) return new Map();
    network.callers ??= callersOf([...network.entries.values()].map(({ record }) => record));
    return network.callers;
  }

  /** @returns published port → name of its service. */
  publishers(networkId: string): Map<ServiceKey, string> {
    const names = new Map<ServiceKey, string>();
    for (const { record } of this.#networks.get(networkId)?.entries.values() ?? []) {
      // Each task has an entry for IPv4. After a restart of the daemon, its IPv6 entry may be outdated.
      if (isIPv6(record.address)) continue;
      for (const { protocol, publishedPort } of record.ports) {
        const key = portKey(protocol, publishedPort);
        names.set(key, record.serviceName || (names.get(key) ?? ''));
      }
    }
    return names;
  }

  /** @returns the tasks whose records all say that they answer through the entrance. */
  returning(networkId: string): ReturningTasks {
    const records = [...(this.#networks.get(networkId)?.entries.values() ?? [])].map(({ record }) => record);
    const tasks = new Map<string, readonly string[]>();
    for (const [address, own] of Map.groupBy(records, (record) => record.address)) {
      if (!own.every((record) => record.returnsToEntrance)) continue;
      tasks.set(address, [...new Set(own.flatMap((record) => record.masqueradedSubnets ?? []))].sort());
    }
    return tasks;
  }

  /** @returns the addresses of all tasks, including those that get no new flows. */
  addresses(networkId: string): Set<string> {
    const entries = this.#networks.get(networkId)?.entries.values() ?? [];
    return new Set([...entries].map(({ record }) => record.address));
  }

  /** Adds or replaces an entry. */
  #put(networkId: string, endpointId: string, entry: Entry, now: number): void {
    const network = this.#network(networkId);
    const before = network.entries.get(endpointId);
    setEntry(network, endpointId, entry);
    const superseded = supersede(network, entry.record.address);
    const lost = before && !isCurrent(before) ? [before, ...superseded] : superseded;
    if (before?.wasKnown || lost.some(({ record }) => servedAlike(record, entry.record)))
      setEntry(network, endpointId, { ...entry, wasKnown: true });
    network.retired.delete(entry.record.virtualIp);
    for (const each of superseded) retire(network, each, now);
    if (before !== undefined && before.record.virtualIp !== entry.record.virtualIp) retire(network, before, now);
  }

  /** @returns the network for a change, which clears its cached results. */
  #network(networkId: string): NetworkEntries {
    const answers = { virtual: undefined, published: undefined, steered: undefined, callers: undefined };
    const empty = { entries: new Map(), lost: new Set<string>(), peers: new Map(), retired: new Map(), ...answers };
    const network = this.#networks.get(networkId) ?? empty;
    this.#networks.set(networkId, network);
    return invalidated(network);
  }
}

/** Clears the cached results. */
function invalidated(network: NetworkEntries): NetworkEntries {
  network.virtual = undefined;
  network.published = undefined;
  network.steered = undefined;
  network.callers = undefined;
  return network;
}

function steeredOf(entries: readonly Entry[], reachable: ReadonlySet<string>): SteeredNetwork {
  const addressesOf = (some: readonly Entry[]) => new Set(some.map(({ record }) => record.address));
  const awaitsPeer = (entry: Entry): boolean => isCurrent(entry) && !reachable.has(entry.record.address);
  const doubtful = entries.filter(
    (entry) => !entry.record.isDisabled && (entry.doubtUntil !== undefined || awaitsPeer(entry)),
  );
  const records = entries.some(({ record }) => record.balancing) ? entries.map(({ record }) => record) : [];
  return {
    tasks: new Map(records.map(({ address, name = '', balancing }) => [address, { address, name, balancing }])),
    doubtful: addressesOf(doubtful),
    adopted: addressesOf(doubtful.filter(({ record }) => record.name === undefined)),
  };
}

/** @returns whether near or sticky balancing may choose differently now. */
function endDoubts(network: NetworkEntries, now: number): boolean {
  const ended = lostEntries(network).filter(([, { doubtUntil }]) => doubtUntil !== undefined && doubtUntil <= now);
  if (ended.length === 0) return false;
  for (const [endpointId, entry] of ended) setEntry(network, endpointId, { ...entry, doubtUntil: undefined });
  network.steered = undefined;
  return [...network.entries.values()].some(({ record }) => record.balancing);
}

function virtualServicesOf(network: NetworkEntries): Map<ServiceKey, readonly string[]> {
  const services = servicesOf(network, ({ virtualIp }) => (virtualIp === '' ? [] : [virtualIp]));
  const inUse = new Set([...network.entries.values()].map(({ record }) => record.address));
  for (const { address } of network.peers.values()) inUse.add(address);
  for (const key of network.retired.keys()) if (!services.has(key) && !inUse.has(key)) services.set(key, []);
  return services;
}

const peerAddresses = ({ peers }: NetworkEntries): Set<string> =>
  new Set([...peers.values()].map(({ address }) => address));

function servicesOf(
  network: NetworkEntries,
  keysOf: (record: BackendRecord) => ServiceKey[],
): Map<ServiceKey, readonly string[]> {
  const reachable = peerAddresses(network);
  const present = new Map<ServiceKey, Set<string>>();
  const lastResort = new Map<ServiceKey, Set<string>>();
  const notReady = new Map<ServiceKey, Set<string>>();
  for (const { record, lostUntil, wasKnown } of network.entries.values()) {
    for (const key of keysOf(record)) {
      const known = present.getOrInsertComputed(key, () => new Set());
      if (record.isDisabled || (record.warmsUp && lostUntil === undefined)) continue;
      const isReachable = lostUntil === undefined && reachable.has(record.address);
      if (!isReachable && (record.isStarting || (lostUntil === undefined && !wasKnown))) continue;
      if (record.isStarting || record.warmsUp || record.isLastResort)
        notReady.getOrInsertComputed(key, () => new Set()).add(record.address);
      else if (isReachable) known.add(record.address);
      else lastResort.getOrInsertComputed(key, () => new Set()).add(record.address);
    }
  }
  const choose = ([key, known]: [string, Set<string>]): [string, string[]] => [
    key,
    [...(known.size > 0 ? known : (lastResort.get(key) ?? notReady.get(key) ?? []))].sort(),
  ];
  return new Map([...present].map(choose));
}

/** An adopted entry has either the virtual IP or the ports. */
const servedAlike = (former: BackendRecord, next: BackendRecord): boolean =>
  !former.isDisabled &&
  !former.isStarting &&
  ((former.virtualIp !== '' && former.virtualIp === next.virtualIp) ||
    former.ports.some(({ publishedPort }) => next.ports.some((port) => port.publishedPort === publishedPort)));

/** Deletes entries of lost owners for this address, if a current record has it. @returns the deleted entries. */
function supersede(network: NetworkEntries, address: string): Entry[] {
  const lost = lostEntries(network).filter(([, { record }]) => record.address === address);
  if (lost.length === 0) return [];
  const hasCurrentRecord = [...network.entries.values()].some(
    (entry) => entry.record.address === address && isConfirmed(entry),
  );
  if (!hasCurrentRecord) return [];
  for (const [endpointId] of lost) removeEntry(network, endpointId);
  return lost.map(([, entry]) => entry);
}

function setEntry({ entries, lost }: NetworkEntries, endpointId: string, entry: Entry): void {
  entries.set(endpointId, entry);
  if (isCurrent(entry)) lost.delete(endpointId);
  else lost.add(endpointId);
}

function removeEntry({ entries, lost }: NetworkEntries, endpointId: string): void {
  entries.delete(endpointId);
  lost.delete(endpointId);
}

/** @returns the entries whose owners are lost, without searching all entries. */
function lostEntries({ entries, lost }: NetworkEntries): [string, Entry][] {
  return [...lost].flatMap((id): [string, Entry][] => {
    const entry = entries.get(id);
    return entry === undefined ? [] : [[id, entry]];
  });
}

/** Whether the owner of the record is present. */
const isCurrent = ({ lostUntil }: Entry): boolean => lostUntil === undefined;

/** A starting task does not replace what is known of its address: it may be a healthy one whose daemon has restarted. */
const isConfirmed = (entry: Entry): boolean => isCurrent(entry) && !entry.record.isStarting;

/** Keeps the virtual IP of a deleted entry for a while, if no other entry has it, so that connections to it are refused. */
function retire(network: NetworkEntries, { record: { virtualIp } }: Entry, now: number): void {
  if (virtualIp === '') return;
  for (const { record } of network.entries.values()) if (record.virtualIp === virtualIp) return;
  network.retired.set(virtualIp, now + retiredMs);
}
