/** Virtual IPs at the socket, where the kernel can. */
import { NetworkNamespace, TcpConnections, UdpConnections } from '@skein/netlink';
import { errorText, type Logger, noteBpfRefusal } from '../../../base/index.ts';
import type { Callers } from '../services/callers.ts';
import type { WrongBalance } from '../types.ts';
import { CallerMap } from './caller-map.ts';
import { NamespaceMaps, type Services, servicesInMaps } from './namespace-maps.ts';
import { balancedServices, ConnectPrograms, detachPrograms } from './programs.ts';
import { type BalancedConnection, balancedConnection } from './records.ts';
import { endConnections, hexOf, moveDatagrams } from './sockets.ts';

/** `auto` uses it if the kernel supports it. */
export type ConnectTimeMode = 'auto' | 'off';

export interface ConnectTimeOptions {
  readonly mode: ConnectTimeMode;
  /** Directory of the cgroup (version 2) with the containers. Undefined if the host has no such cgroups. */
  readonly cgroup: string | undefined;
  /**
   * It has all processes of the host. So containers need no nft tables, not even for programs that were started outside of
   * them and use their network.
   */
  readonly hasWholeHost?: boolean;
  /** The cgroup that earlier versions used. Their programs are replaced. */
  readonly formerCgroup?: string | undefined;
}

/** Load balancing at the socket. nft tables handle everything that it cannot. */
export interface ConnectTime extends Disposable {
  /** Whether it balances all processes of the host. */
  readonly hasWholeHost: boolean;
  /**
   * Balances connections and datagrams from the namespace to these virtual IPs. Errors are logged.
   * @param offset where the round robin starts.
   * @param callers the clients that its servers see under a virtual IP.
   * @returns whether it worked. If not, only nft balances the namespace.
   */
  apply(namespace: NetworkNamespace, services: Services, offset: number, callers?: Callers): boolean;
  /** @returns the callers that this daemon or an earlier one has written for the namespace. */
  callers(namespace: NetworkNamespace): Callers;
  /** @returns what an earlier daemon has written for the namespace. */
  inherited(namespace: NetworkNamespace): Services;
  /** Deletes what an earlier daemon has written for namespaces that are gone. Errors are logged. */
  forgetInherited(): void;
  /** @returns the virtual IPs whose entries another program has changed. */
  wrong(namespace: NetworkNamespace): readonly WrongBalance[];
  /** Stops balancing a namespace, if it is known. */
  forget(namespace: NetworkNamespace): void;
  /**
   * Ends connections to tasks that are gone, and sends datagrams to others.
   * @param gone their addresses, by namespace.
   * @returns the number of sockets.
   */
  end(gone: ReadonlyMap<NetworkNamespace, ReadonlySet<string>>): number;
}

/**
 * Opens load balancing at the socket. If it is off or not supported, the programs of an earlier daemon are detached. Their
 * services then go to nft tables.
 */
export function openConnectTime(options: ConnectTimeOptions, logger: Logger): ConnectTime {
  const { mode, cgroup, formerCgroup = cgroup } = options;
  if (cgroup === undefined) return new NoConnectTime();
  const opened = mode === 'auto' ? openInKernel(cgroup, options, logger) : undefined;
  let inherited: ReadonlyMap<bigint, Services> = new Map();
  try {
    if (opened === undefined) {
      inherited = balancedServices(cgroup);
      detachPrograms(cgroup);
    }
    if (formerCgroup !== undefined && formerCgroup !== cgroup) detachPrograms(formerCgroup);
  } catch (error) {
    logger.warn({ error: errorText(error) }, 'cannot detach BPF programs');
  }
  return opened ?? new NoConnectTime(inherited);
}

/** @returns undefined if the kernel does not support it. */
function openInKernel(cgroup: string, options: ConnectTimeOptions, logger: Logger): ConnectTime | undefined {
  try {
    return KernelConnectTime.open(cgroup, options, logger);
  } catch (error) {
    noteBpfRefusal('connect-time', error, logger);
    return undefined;
  }
}

class KernelConnectTime implements ConnectTime {
  readonly hasWholeHost: boolean;
  readonly #programs: ConnectPrograms;
  readonly #callers: CallerMap;
  readonly #logger: Logger;
  /** BOUNDED by the containers of this host. */
  readonly #maps = new Map<NetworkNamespace, NamespaceMaps>();
  /** Cookie of a namespace → what an earlier daemon has written. BOUNDED by the maps. */
  readonly #inherited: Map<bigint, Services>;

  private constructor(programs: ConnectPrograms, hasWholeHost: boolean, logger: Logger) {
    this.hasWholeHost = hasWholeHost;
    this.#programs = programs;
    this.#callers = new CallerMap(programs.maps.callers);
    this.#logger = logger;
    this.#inherited = servicesInMaps(programs.maps);
  }

  /** @throws Error if the kernel does not support it. */
  static open(cgroup: string, options: ConnectTimeOptions, logger: Logger): KernelConnectTime {
    const { hasWholeHost = false, formerCgroup } = options;
    TcpConnections.probe();
    UdpConnections.probe();
    return new KernelConnectTime(ConnectPrograms.load(cgroup, formerCgroup), hasWholeHost, logger);
  }

  apply(namespace: NetworkNamespace, services: Services, offset: number, callers: Callers = new Map()): boolean {
    try {
      this.#programs.ensureAttached();
      const maps = this.#maps.get(namespace) ?? this.#open(namespace);
      const revived = maps.reconcile(services, offset);
      this.#callers.reconcile(maps.cookie, callers);
      // While a virtual IP has no tasks, datagram sockets are connected to the virtual IP itself.
      if (revived.length > 0) moveDatagrams(namespace, new Map(), new Set(revived.map(hexOf)));
      return true;
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot balance a container at the socket, using only nftables');
      this.forget(namespace);
      return false;
    }
  }

  inherited(namespace: NetworkNamespace): Services {
    return this.#inherited.get(namespace.cookie()) ?? new Map();
  }

  callers(namespace: NetworkNamespace): Callers {
    return this.#callers.of(namespace.cookie());
  }

  forgetInherited(): void {
    if (this.#inherited.size === 0) return;
    const inherited = [...this.#inherited];
    this.#inherited.clear();
    try {
      // Containers of other daemons on this host are in the same maps.
      const inUse = NetworkNamespace.cookiesInUse();
      for (const [cookie, services] of inherited)
        if (!inUse.has(cookie)) this.#clear(new NamespaceMaps(cookie, this.#programs.maps, services));
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot remove former containers from the BPF maps');
    }
  }

  wrong(namespace: NetworkNamespace): readonly WrongBalance[] {
    return this.#maps.get(namespace)?.wrong() ?? [];
  }

  forget(namespace: NetworkNamespace): void {
    const maps = this.#maps.get(namespace);
    this.#maps.delete(namespace);
    try {
      if (maps) this.#clear(maps);
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot remove a container from the BPF maps');
    }
  }

  end(gone: ReadonlyMap<NetworkNamespace, ReadonlySet<string>>): number {
    if ([...gone.values()].every((addresses) => addresses.size === 0)) return 0;
    try {
      const { connections, flows } = this.#programs.maps;
      const balanced = connections.entries().map(([key, value]) => balancedConnection(key, value));
      const datagrams = flows.entries().map(([key, value]) => ({ key, flow: balancedConnection(key, value) }));
      let count = 0;
      for (const [namespace, addresses] of gone) {
        const cookie = this.#maps.get(namespace)?.cookie;
        const tasks = new Set([...addresses].map(hexOf));
        const isGone = (one: BalancedConnection): boolean => one.namespace === cookie && tasks.has(one.task);
        for (const { key } of datagrams.filter(({ flow }) => isGone(flow))) flows.delete(key);
        const ending = new Map(balanced.filter(isGone).map((one) => [one.cookie, one]));
        if (ending.size > 0) count += endConnections(namespace, ending) + moveDatagrams(namespace, ending);
      }
      return count;
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot end connections to tasks that are gone');
      return 0;
    }
  }

  /** The programs stay attached and keep balancing while the daemon is not running. */
  [Symbol.dispose](): void {
    this.#programs[Symbol.dispose]();
  }

  #clear(maps: NamespaceMaps): void {
    this.#callers.reconcile(maps.cookie, new Map());
    maps.clear();
  }

  #open(namespace: NetworkNamespace): NamespaceMaps {
    const cookie = namespace.cookie();
    const maps = new NamespaceMaps(cookie, this.#programs.maps, this.#inherited.get(cookie));
    this.#inherited.delete(cookie);
    this.#maps.set(namespace, maps);
    return maps;
  }
}

class NoConnectTime implements ConnectTime {
  readonly hasWholeHost = false;
  /** Cookie of a namespace → what an earlier daemon has balanced at the socket. */
  readonly #inherited: ReadonlyMap<bigint, Services>;

  constructor(inherited: ReadonlyMap<bigint, Services> = new Map()) {
    this.#inherited = inherited;
  }

  apply(): boolean {
    return false;
  }
  inherited(namespace: NetworkNamespace): Services {
    return (this.#inherited.size > 0 && this.#inherited.get(namespace.cookie())) || new Map();
  }
  callers(): Callers {
    return new Map();
  }
  forgetInherited(): void {}
  wrong(): readonly WrongBalance[] {
    return [];
  }
  forget(): void {}
  end(): number {
    return 0;
  }
  [Symbol.dispose](): void {}
}
