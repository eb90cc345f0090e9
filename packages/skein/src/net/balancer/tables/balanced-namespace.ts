/** The load-balancing tables in one namespace, which belongs to a container or is the mesh's entrance. */
import { NetworkNamespace } from '@skein/netlink';
import type { Logger } from '../../../base/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import type { ReturningTasks, ServiceKey } from '../services/service-table.ts';
import { type DispatchTable, destinations, dispatchShape } from './dispatch.ts';
import { forgetFlows } from './flows.ts';
import {
  ipv6NamespaceTable,
  isForServices,
  isScopedChain,
  namespaceTable,
  returningTasksOf,
  serviceOfChain,
} from './tables.ts';

export class BalancedNamespace implements Disposable {
  readonly namespace: NetworkNamespace;
  readonly #table: ManagedTable<DispatchTable>;
  /** Only if the container is on a network with IPv6. */
  #ipv6Table: ManagedTable<DispatchTable> | undefined;

  private constructor(namespace: NetworkNamespace, table: ManagedTable<DispatchTable>) {
    this.namespace = namespace;
    this.#table = table;
  }

  /** Opens the namespace at the path, and keeps it alive until disposed. */
  static open(path: string): BalancedNamespace {
    const namespace = NetworkNamespace.open(path);
    try {
      return new BalancedNamespace(namespace, ManagedTable.open(namespace, dispatchShape(namespaceTable)));
    } catch (error) {
      namespace[Symbol.dispose]();
      throw error;
    }
  }

  /** Whether this namespace is still the one at the path. */
  isAt(path: string): boolean {
    if (!NetworkNamespace.exists(path)) return false;
    using namespace = NetworkNamespace.open(path);
    return this.namespace.equals(namespace);
  }

  /**
   * Reads the tables of an earlier daemon.
   * @returns services with their tasks, tasks that answer through the entrance, and ports that are not open everywhere.
   */
  inherited(): { services: Map<ServiceKey, readonly string[]>; returning: ReturningTasks; scoped: Set<ServiceKey> } {
    const objects = [...this.#table.read(), ...(this.#ipv6Table?.read() ?? [])];
    const services = new Map<ServiceKey, readonly string[]>();
    const scoped = new Set<ServiceKey>();
    for (const [chain, addresses] of destinations(objects)) {
      const key = serviceOfChain(chain);
      if (key === undefined) continue;
      services.set(key, addresses);
      if (isScopedChain(chain)) scoped.add(key);
    }
    return { services, returning: returningTasksOf(objects), scoped };
  }

  /** Whether it has a table, from this or an earlier daemon. */
  get hasTables(): boolean {
    return this.#table.exists();
  }

  /** Whether its table is for virtual IPs, even if it has none now. */
  get translatesServices(): boolean {
    return isForServices(this.#table.read());
  }

  /** Adds or removes the table for IPv6. */
  setIpv6(isWanted: boolean): void {
    if (isWanted) this.#ipv6Table ??= ManagedTable.open(this.namespace, dispatchShape(ipv6NamespaceTable));
    if (isWanted || this.#ipv6Table === undefined) return;
    this.#ipv6Table.remove();
    this.#ipv6Table[Symbol.dispose]();
    this.#ipv6Table = undefined;
  }

  apply(table: DispatchTable): void {
    (table.family === 'ip6' ? this.#ipv6Table : this.#table)?.apply(table);
  }

  /** Restores the tables if another program changed them. @returns whether that was necessary. */
  repair(): boolean {
    const isRepaired = this.#table.repair();
    return this.#ipv6Table?.repair() || isRepaired;
  }

  /** Ends the tracked flows to these tasks, so that their next packets are balanced again. */
  forgetFlows(addresses: ReadonlySet<string>, logger: Logger): void {
    const count = forgetFlows(this.namespace, addresses, logger);
    if (count > 0) logger.debug({ count, addresses: [...addresses] }, 'ended flows to tasks that are gone');
  }

  /** Closes the namespace. The tables stay. */
  [Symbol.dispose](): void {
    this.#ipv6Table?.[Symbol.dispose]();
    this.#table[Symbol.dispose]();
    this.namespace[Symbol.dispose]();
  }
}
