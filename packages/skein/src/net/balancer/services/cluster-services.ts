/**
 * The services of the cluster as this host knows them: from gossip and the managers' list, and after a restart from an earlier daemon's rules.
 */
import type { NetworkDB } from '@skein/gossip';
import type { ConnectTime } from '../connect-time/index.ts';
import type { BalancedNamespace } from '../tables/balanced-namespace.ts';
import type { EndedTask, PortScope, ServiceList, Vacancy } from '../types.ts';
import type { WaitingRoom } from '../waiting/waiting-room.ts';
import { EndedTasks } from './ended-tasks.ts';
import { ServiceFeed } from './service-feed.ts';
import { type Backends, isVirtualIp, type ServiceKey, ServiceTable } from './service-table.ts';
import { Waits } from './waits.ts';

export class ClusterServices implements Disposable {
  readonly table = new ServiceTable();
  readonly ended = new EndedTasks();
  readonly #feed: ServiceFeed;
  readonly #changed: (networkId: string) => void;
  readonly #waits = new Waits();
  #waitMs: ReadonlyMap<string, number> = new Map();
  #endedTasks: ServiceList['endedTasks'] = new Map();
  /** Network ID → addresses of tasks that have ended with their host. BOUNDED like `#known`. */
  readonly #dead = new Map<string, string[]>();
  /** Results of `virtualServices`, by those of the table. */
  #merged = new WeakMap<Backends, Backends>();
  readonly #graceMs: number;
  /** When rules of an earlier daemon expire. Records can confirm them only once the host is in the gossip. */
  #adoptedUntil = Number.POSITIVE_INFINITY;
  #isResumed = false;
  /**
   * Network ID → addresses of tasks that flows may lead to. BOUNDED by the records, and by those that were deleted
   * since the last `takeGone`.
   */
  readonly #known = new Map<string, Set<string>>();

  /**
   * @param graceMs how long rules of an earlier daemon stay valid after the host has joined the gossip, and how long
   * records of lost nodes do; milliseconds.
   * @param changed called with a network's ID when its services have changed.
   */
  constructor(graceMs: number, changed: (networkId: string) => void) {
    this.#graceMs = graceMs;
    this.#changed = changed;
    this.#feed = new ServiceFeed({
      services: this.table,
      lostGraceMs: graceMs,
      noteTask: (networkId, address) => this.#noteTask(networkId, address),
      noteEnd: (task) => this.#noteEnd(task),
      noteLoss: () => this.#deleteEnded(),
      changed,
    });
  }

  /** Whether rules of an earlier daemon are still valid without a record. */
  get isAdopting(): boolean {
    return performance.now() < this.#adoptedUntil;
  }

  /**
   * @param isResumed the gossip runs with stored keys. Rules of an earlier daemon then stay as a last resort until a call
   * without it, because their hosts may wait for a leader, and nobody replaces their tasks.
   */
  joinCluster(gossip: NetworkDB, isResumed = false): void {
    if (!isResumed) this.#limitAdoption();
    if (this.#isResumed && !isResumed) this.table.limitLost(this.#adoptedUntil);
    this.#isResumed = isResumed;
    this.#feed.follow(gossip, isResumed ? Number.POSITIVE_INFINITY : this.#graceMs);
  }

  leaveCluster(): void {
    this.#limitAdoption();
    this.#feed.lose();
  }

  setServices({ services, endedTasks }: ServiceList): void {
    this.#merged = new WeakMap();
    for (const networkId of this.#waits.setServices(services)) this.#changed(networkId);
    this.#waitMs = new Map(services.map(({ name, waitMs, longestWaitMs }) => [name, Math.max(waitMs, longestWaitMs)]));
    this.#endedTasks = endedTasks;
    this.#deleteEnded();
  }

  /** @returns virtual IP → tasks for new flows. A listed service has its virtual IP also before its first task. */
  virtualServices(networkId: string): Backends {
    const inGossip = this.table.virtualServices(networkId);
    const known = this.#merged.get(inGossip);
    if (known !== undefined) return known;
    // The list may be older than gossip, and a task may have got the address of a removed service.
    const isMissing = (address: string): boolean => !inGossip.has(address) && !this.table.hasPeer(networkId, address);
    const missing = [...this.#waits.listings(networkId).keys()].filter((key) => isVirtualIp(key) && isMissing(key));
    const merged = new Map([...inGossip, ...missing.map((address): [string, readonly string[]] => [address, []])]);
    this.#merged.set(inGossip, merged);
    return merged;
  }

  /** @returns the names of the services by their ports in the mesh, and the scopes. A port stays open while its clients wait. */
  publications(networkId: string): { names: Map<ServiceKey, string>; scopes: Map<ServiceKey, PortScope[]> } {
    const [names, scopes] = [this.table.publishers(networkId), this.table.scopes(networkId)];
    const waiting = this.waiting(networkId, 'ports');
    for (const [key, { service, scope }] of this.#waits.listings(networkId)) {
      if (names.has(key) || !waiting.has(key)) continue;
      names.set(key, service.name);
      if (scope) scopes.set(key, [scope]);
    }
    return { names, scopes };
  }

  /** @returns the virtual IPs or the ports of the mesh whose new connections wait, and until when by `performance.now()`. */
  waiting(networkId: string, kind: 'addresses' | 'ports'): Map<ServiceKey, number> {
    const tasks = kind === 'ports' ? this.table.publishedPorts(networkId) : this.virtualServices(networkId);
    const waiting = this.#waits.waiting(networkId, tasks, performance.now());
    return kind === 'ports' ? waiting : new Map([...waiting].filter(([address]) => tasks.has(address)));
  }

  /** For diagnosis. */
  vacancies(networkId: string, room: Pick<WaitingRoom, 'held' | 'endedMs'>): Vacancy[] {
    const [addresses, ports] = [this.virtualServices(networkId), this.table.publishedPorts(networkId)];
    return [...this.#waits.listings(networkId)].flatMap(([key, { service }]) => {
      const [until, endedMs] = [room.held.get(key), room.endedMs(key)];
      const leftMs = until === undefined ? 0 : Math.max(1, Math.ceil(until - performance.now()));
      const refuses = leftMs === 0 && (isVirtualIp(key) ? addresses.get(key)?.length === 0 : !ports.get(key)?.length);
      if (leftMs === 0 && !refuses && endedMs === undefined) return [];
      return { networkId, key, service: service.name, leftMs, endedMs, refuses };
    });
  }

  /** By the name of a service. */
  get waitMs(): ReadonlyMap<string, number> {
    return this.#waitMs;
  }

  /** Call it when a network has left this host. */
  forgetWaits(networkId: string): void {
    this.#waits.forget(networkId);
  }

  /** @returns addresses of tasks that have ended with their host since the last call. Nobody has closed their connections. */
  takeDead(networkId: string): Set<string> {
    const dead = new Set(this.#dead.get(networkId));
    this.#dead.delete(networkId);
    return dead.difference(this.table.addresses(networkId));
  }

  /** Gossip does not report the end of a task that only an earlier daemon of this host has published. */
  forgetTask(task: EndedTask): void {
    this.#noteEnd(task);
    this.table.delete(task.networkId, '', task.address, performance.now());
  }

  /**
   * Takes over the services in a namespace's tables and maps, until their records arrive.
   * @param networkOf finds the network of a service; undefined skips the service.
   * @returns what the namespace has.
   */
  adopt(
    kernel: BalancedNamespace,
    networkOf: (service: string) => string | undefined,
    connectTime?: Pick<ConnectTime, 'inherited' | 'callers'>,
  ): Backends {
    if (!this.isAdopting) return new Map();
    const { services, returning, scoped } = kernel.inherited();
    const inMaps = connectTime?.inherited(kernel.namespace) ?? [];
    const callers = connectTime?.callers(kernel.namespace);
    for (const [service, addresses] of [...inMaps, ...services]) {
      const networkId = networkOf(service);
      if (networkId === undefined) continue;
      for (const address of addresses) this.#noteTask(networkId, address);
      const adoption = { until: this.#adoptedUntil, now: performance.now(), returning, isScoped: scoped.has(service) };
      // A peer record shows that another task has the address now.
      const hasEnded = (address: string) => this.ended.has(service, address) && !this.table.hasPeer(networkId, address);
      const running = addresses.filter((address) => !hasEnded(address));
      this.table.adopt(networkId, service, running, { ...adoption, callers, isResumed: this.#isResumed });
    }
    this.#deleteEnded();
    return new Map([...services, ...inMaps]);
  }

  /** @returns addresses of tasks that were known at the last call and have no record any more. */
  takeGone(networkId: string): Set<string> {
    const present = this.table.addresses(networkId);
    const before = this.#known.get(networkId) ?? new Set();
    if (present.size > 0) this.#known.set(networkId, present);
    else this.#known.delete(networkId);
    return before.difference(present);
  }

  /** Stops following gossip. */
  [Symbol.dispose](): void {
    this.#feed[Symbol.dispose]();
  }

  /** A record whose owner is present counts more than the manager's word. */
  #deleteEnded(): void {
    if (this.#endedTasks.size === 0) return;
    for (const [networkId, addresses] of this.table.deleteEnded(this.#endedTasks, performance.now())) {
      this.#dead.set(networkId, [...(this.#dead.get(networkId) ?? []), ...addresses]);
      this.#changed(networkId);
    }
  }

  #limitAdoption(): void {
    this.#adoptedUntil = Math.min(this.#adoptedUntil, performance.now() + this.#graceMs);
  }

  #noteEnd(task: Pick<EndedTask, 'address' | 'ports'>): void {
    if (this.isAdopting) this.ended.add(task);
  }

  /** Called for each record at once: rules written before the next `takeGone` may already lead to the task. */
  #noteTask(networkId: string, address: string): void {
    const known = this.#known.get(networkId) ?? new Set();
    this.#known.set(networkId, known.add(address));
  }
}
