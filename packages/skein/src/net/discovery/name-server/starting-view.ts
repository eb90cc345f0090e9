/** Decides which containers find the tasks that are not healthy yet, and by which names. Pure. */
import { type NamedEndpoint, type Names, NameTable } from '../names.ts';
import type { StartingEndpoint } from './types.ts';

interface Starting {
  readonly networkId: string;
  readonly record: StartingEndpoint;
  /** Containers of this host that have found the task by the name of its service. BOUNDED by the time that it starts. */
  readonly finders: Set<string>;
}

/** The container that sends a query. */
export interface Seeker {
  readonly containerId: string;
  /** Its service, if it is not healthy yet itself. */
  readonly serviceId: string | undefined;
  readonly isFailing: boolean;
}

export class StartingView {
  /** By endpoint ID. BOUNDED by the facts. */
  readonly #records = new Map<string, Starting>();
  /** The names that every container finds. */
  readonly #public = new NameTable();

  get isEmpty(): boolean {
    return this.#records.size === 0;
  }

  set(id: string, networkId: string, record: StartingEndpoint): void {
    const finders = this.#records.get(id)?.finders ?? new Set();
    this.delete(id);
    this.#records.set(id, { networkId, record, finders });
    // A host name such as `db` must not lead the clients of service `db` to a task that is not ready.
    const ofService = new Set([record.serviceName, ...record.aliases].map((name) => name.toLowerCase()));
    const taskAliases = record.taskAliases.filter((name) => !ofService.has(name.toLowerCase()));
    this.#public.set(networkId, id, { ...ownNames(record), taskAliases });
    // A proxy may not start unless the name exists. The virtual IP leads to a starting task only with `servesEarly`.
    if (record.earlyNames) this.#public.set(networkId, serviceKey(id), serviceNames(record));
  }

  delete(id: string): void {
    const known = this.#records.get(id);
    if (known === undefined) return;
    this.#records.delete(id);
    for (const key of [id, serviceKey(id)]) this.#public.delete(known.networkId, key);
  }

  /** @returns the names that a container finds: those in `ready`, and those of starting tasks as a last resort. */
  seenBy(seeker: Seeker, ready: Names): Names {
    const { serviceId } = seeker;
    const tasks = serviceId === undefined ? this.#public : this.#table(({ record }) => ownNames(record));
    const siblings = this.#table(({ record }) => (record.serviceId === serviceId ? siblingNames(record) : undefined));
    return {
      addresses: (name, networks) => {
        const found = ready.addresses(name, networks);
        const more = siblings.addresses(name, networks);
        if (more) return [...new Set([...(found ?? []), ...more])];
        return found ?? this.#findPeers(seeker, name, networks) ?? tasks.addresses(name, networks);
      },
      nameOf: (address, networks) => ready.nameOf(address, networks) ?? tasks.nameOf(address, networks),
    };
  }

  /**
   * A health check may call another service of a Compose project, whose virtual IP leads nowhere yet. So a task whose check
   * does not pass gets the starting tasks themselves. It keeps getting them, or its next check would fail again.
   * For the names of its own service, see `own-names.ts`.
   */
  #findPeers(seeker: Seeker, ...query: Parameters<Names['addresses']>): readonly string[] | undefined {
    const { containerId, serviceId, isFailing } = seeker;
    const isWaiting = serviceId !== undefined || isFailing;
    const isPeer = ({ record, finders }: Starting): boolean =>
      record.earlyNames && record.serviceId !== serviceId && (isWaiting || finders.has(containerId));
    const peers = this.#table((task) => (isPeer(task) ? peerNames(task.record) : undefined));
    const found = peers.addresses(...query);
    for (const { record, finders } of this.#records.values())
      if (found?.includes(record.endpointIp)) finders.add(containerId);
    return found;
  }

  #table(named: (task: Starting) => NamedEndpoint | undefined): NameTable {
    const table = new NameTable();
    for (const [id, task] of this.#records) {
      const names = named(task);
      if (names) table.set(task.networkId, id, names);
    }
    return table;
  }
}

/** @returns the task without the names of its service. */
const ownNames = (record: NamedEndpoint): NamedEndpoint => ({ ...record, serviceId: '', aliases: [] });

/** @returns the task with the names of its service for the address that its connections come from. */
const peerNames = (record: StartingEndpoint): NamedEndpoint =>
  record.isAtVirtualIp ? record : { ...record, virtualIp: '', virtualIpv6: '' };

const serviceKey = (endpointId: string): string => `${endpointId} service`;

/** @returns the names of the task's service for its virtual IP. A table ignores it if there is none. */
const serviceNames = (record: NamedEndpoint): NamedEndpoint => ({
  ...record,
  name: record.serviceName,
  serviceId: '',
  endpointIp: record.virtualIp,
  endpointIpv6: record.virtualIpv6,
  taskAliases: [],
});

/** @returns the task with the names under which a service lists its tasks. */
function siblingNames(record: NamedEndpoint): NamedEndpoint {
  const aliases = [record.serviceName, ...record.aliases].map((name) => `tasks.${name}`);
  return { ...ownNames(record), aliases, taskAliases: [] };
}
