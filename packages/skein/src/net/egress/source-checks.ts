/** Closes the way around the host's table: another source address on docker_gwbridge. */
import { type LinkAttachment, type NetworkNamespace, RouteSocket, supportedAttachment } from '@skein/netlink';
import { linkAlias, plainAddresses } from '../links/index.ts';
import { attachSourceCheck, detachSourceCheck, hasSourceCheck } from '../overlay/guard/index.ts';
import type { GatewayEndpoint } from '../overlay/types.ts';
import type { EgressTask } from './types.ts';

/** A task's port on docker_gwbridge. */
interface Port {
  readonly task: EgressTask;
  readonly endpoint: GatewayEndpoint;
  readonly namespace: NetworkNamespace;
  readonly index: number;
}

export class SourceChecks {
  readonly #host: NetworkNamespace;
  #attachment: LinkAttachment | undefined;

  constructor(host: NetworkNamespace) {
    this.#host = host;
  }

  /**
   * @param closed all tasks with an enforced rule.
   * @param opened tasks without one that may still have source checks.
   */
  apply(closed: readonly EgressTask[], opened: readonly EgressTask[]): void {
    for (const port of this.#portsOf([...closed, ...opened])) {
      if (!closed.includes(port.task)) detachSourceCheck(port);
      else if (!hasSourceCheck(port)) {
        const own = { addresses: plainAddresses(port.endpoint), mac: port.endpoint.mac };
        this.#attachment ??= supportedAttachment();
        attachSourceCheck(port, own, this.#attachment);
      }
    }
  }

  /** @returns clauses about what these tasks lack. */
  problems(closed: readonly EgressTask[]): string[] {
    return this.#portsOf(closed)
      .filter((port) => !hasSourceCheck(port))
      .map(({ task }) => `a port of ${task.container.containerName} has no program`);
  }

  /** Ports are found by their aliases, which containers cannot change. A task without a port sends nothing there. */
  #portsOf(tasks: readonly EgressTask[]): Port[] {
    if (tasks.length === 0) return [];
    using route = RouteSocket.open(this.#host);
    const links = new Map(route.links.list().map((link) => [link.alias, link]));
    return tasks.flatMap((task): Port | [] => {
      const { containerId, gateway: endpoint } = task.container;
      const link = links.get(linkAlias('gateway', containerId));
      return endpoint && link ? { task, endpoint, namespace: this.#host, index: link.index } : [];
    });
  }
}
