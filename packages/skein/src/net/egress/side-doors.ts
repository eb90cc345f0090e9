/** Closes the ways around the host's table: another source address on docker_gwbridge, and the ingress network. */
import { type LinkAttachment, NetworkNamespace, RouteSocket, supportedAttachment } from '@skein/netlink';
import { linkAlias, plainAddresses } from '../links/index.ts';
import { ManagedTable, type TableWatch } from '../nftables/index.ts';
import { attachSourceCheck, detachSourceCheck, hasSourceCheck } from '../overlay/guard/index.ts';
import type { EndpointState, GatewayEndpoint } from '../overlay/types.ts';
import { type IngressRules, ingressShape } from './ingress-table.ts';
import type { EgressTask } from './types.ts';

/** A task's port on a bridge. */
interface Door {
  readonly task: EgressTask;
  readonly endpoint: EndpointState | GatewayEndpoint;
  readonly namespace: NetworkNamespace;
  readonly index: number;
  readonly name: string;
}

const ingressOf = ({ container }: EgressTask) => container.endpoints.find(({ network }) => network.ingress);

export class SideDoors implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #pathOf: (networkId: string) => string;
  readonly #tables: TableWatch;
  /** Open only while it has a table, because it keeps the network's namespace alive. */
  #ingress: { readonly namespace: NetworkNamespace; readonly table: ManagedTable<IngressRules> } | undefined;
  #attachment: LinkAttachment | undefined;

  constructor(host: NetworkNamespace, pathOf: (networkId: string) => string, tables: TableWatch) {
    this.#host = host;
    this.#pathOf = pathOf;
    this.#tables = tables;
  }

  /**
   * @param closed all tasks with an enforced rule.
   * @param opened tasks without one that may still have source checks.
   */
  apply(closed: readonly EgressTask[], opened: readonly EgressTask[]): void {
    const tasks = [...closed, ...opened];
    this.#openIngress(tasks);
    const doors = this.#doorsOf(tasks);
    const isClosed = ({ task }: Door): boolean => closed.includes(task);
    for (const door of doors) {
      if (!isClosed(door)) detachSourceCheck(door);
      else if (!hasSourceCheck(door)) {
        const own = { addresses: plainAddresses(door.endpoint), mac: door.endpoint.mac };
        this.#attachment ??= supportedAttachment();
        attachSourceCheck(door, own, this.#attachment);
      }
    }
    const ports = doors.filter((door) => isClosed(door) && door.namespace !== this.#host);
    if (ports.length > 0) this.#ingress?.table.apply(new Map(ports.map(({ name, task }) => [name, task.meshPorts])));
    else this.#removeIngress();
  }

  /** @returns clauses about what these tasks lack. */
  problems(closed: readonly EgressTask[]): string[] {
    const lacksTable = this.#ingress?.table.exists() === false;
    return [
      ...this.#doorsOf(closed)
        .filter((door) => !hasSourceCheck(door))
        .map(({ task }) => `a port of ${task.container.containerName} has no program`),
      ...(lacksTable ? ['the nft table skein-egress of the ingress network is missing'] : []),
    ];
  }

  /** Everything in the kernel stays as it is. */
  [Symbol.dispose](): void {
    if (this.#ingress === undefined) return;
    this.#tables.release(this.#ingress.table);
    this.#ingress.table[Symbol.dispose]();
    this.#ingress.namespace[Symbol.dispose]();
    this.#ingress = undefined;
  }

  #openIngress(tasks: readonly EgressTask[]): void {
    const [endpoint] = tasks.flatMap((task) => ingressOf(task) ?? []);
    const path = endpoint && this.#pathOf(endpoint.network.id);
    if (path === undefined || !NetworkNamespace.exists(path)) return;
    using present = NetworkNamespace.open(path);
    if (this.#ingress?.namespace.equals(present)) return;
    this[Symbol.dispose]();
    const namespace = NetworkNamespace.open(path);
    this.#ingress = { namespace, table: ManagedTable.open(namespace, ingressShape) };
    this.#tables.keep(this.#ingress.table, 'skein-egress of the ingress network');
  }

  #removeIngress(): void {
    if (this.#ingress?.table.exists()) this.#ingress.table.remove();
    this[Symbol.dispose]();
  }

  /** Ports are found by their aliases, which containers cannot change. A task without a port sends nothing there. */
  #doorsOf(tasks: readonly EgressTask[]): Door[] {
    return [this.#host, this.#ingress?.namespace].flatMap((namespace) => {
      if (namespace === undefined || tasks.length === 0) return [];
      using route = RouteSocket.open(namespace);
      const links = new Map(route.links.list().map((link) => [link.alias, link]));
      return tasks.flatMap((task): Door | [] => {
        const ingress = ingressOf(task);
        const [network, endpoint] =
          namespace === this.#host ? ['gateway', task.container.gateway] : [ingress?.network.id ?? '', ingress];
        const link = links.get(linkAlias(network, task.container.containerId));
        return endpoint && link ? { task, endpoint, namespace, index: link.index, name: link.name } : [];
      });
    });
  }
}
