/**
 * Names of tasks that run but are not healthy yet. The members of a cluster often become healthy only after they have found
 * each other. Their records have a table of their own in gossip, because dockerd 20.10 balances to any new `endpoint_table` row.
 */
import type { NetworkDB, TableChange } from '@skein/gossip';
import { errorText, type Logger } from '../../base/index.ts';
import type { EndpointRecord } from './gen/agent_pb.js';
import { type NamedEndpoint, type Names, NameTable } from './names.ts';
import { decodeRecord, encodeRecord, recordOf } from './records.ts';
import type { PublishedEndpoint } from './types.ts';

export const startingTable = 'skein_starting_table';

interface Starting {
  readonly networkId: string;
  readonly record: EndpointRecord;
  /** Containers of this host that have found the task by the name of its service. BOUNDED by the time that it starts. */
  readonly finders: Set<string>;
}

export class StartingNames {
  readonly #logger: Logger;
  /** This host's endpoints by container ID. BOUNDED by its containers. */
  readonly #own = new Map<string, readonly PublishedEndpoint[]>();
  /** The records of all hosts by endpoint ID. BOUNDED by the records in gossip and `#own`. */
  readonly #records = new Map<string, Starting>();
  /** Tasks that were healthy, and whose last check has failed. BOUNDED by the containers of this host. */
  readonly #failing = new Set<string>();
  /** The names that every container finds. */
  readonly #public = new NameTable();
  #gossip: { db: NetworkDB; unwatch: () => void } | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  joinCluster(db: NetworkDB): void {
    this.leaveCluster();
    const take = ({ type, networkId, key, value, owner }: TableChange): void => {
      if (owner !== db.nodeName) this.#set(key, networkId, type === 'delete' ? undefined : decodeRecord(value));
    };
    this.#gossip = { db, unwatch: db.watch(startingTable, undefined, take) };
    for (const endpoint of [...this.#own.values()].flat()) this.#put(endpoint, recordOf(endpoint, false));
  }

  /** Forgets the other hosts' records. This host's own ones leave the gossip with it. */
  leaveCluster(): void {
    this.#gossip?.unwatch();
    this.#gossip = undefined;
    const own = new Set([...this.#own.values()].flat().map(({ id }) => id));
    for (const [id, { networkId }] of this.#records) if (!own.has(id)) this.#set(id, networkId, undefined);
  }

  /** Replaces the endpoints of a container of this host. */
  announce(containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    this.#failing.delete(containerId);
    for (const old of this.#own.get(containerId) ?? [])
      if (!endpoints.some(({ id }) => id === old.id)) this.#put(old, undefined);
    if (endpoints.length === 0) this.#own.delete(containerId);
    else this.#own.set(containerId, endpoints);
    for (const endpoint of endpoints) this.#put(endpoint, recordOf(endpoint, false));
  }

  setFailing(containerId: string, isFailing: boolean): void {
    if (isFailing) this.#failing.add(containerId);
    else this.#failing.delete(containerId);
  }

  /** @returns the names that a container finds: those in `ready`, and those of starting tasks as a last resort. */
  seenBy(containerId: string, ready: Names): Names {
    if (this.#records.size === 0) return ready;
    const serviceId = this.#own.get(containerId)?.[0]?.serviceId;
    const tasks = serviceId === undefined ? this.#public : this.#table(({ record }) => ownNames(record));
    const siblings = this.#table(({ record }) => (record.serviceId === serviceId ? siblingNames(record) : undefined));
    return {
      addresses: (name, networks) => {
        const found = ready.addresses(name, networks);
        const more = siblings.addresses(name, networks);
        if (more) return [...new Set([...(found ?? []), ...more])];
        return found ?? this.#findPeers(containerId, name, networks) ?? tasks.addresses(name, networks);
      },
      nameOf: (address, networks) => ready.nameOf(address, networks) ?? tasks.nameOf(address, networks),
    };
  }

  /**
   * A health check may call another service of a Compose project, whose virtual IP leads nowhere yet. So a task whose check
   * does not pass gets the starting tasks themselves. It keeps getting them, or its next check would fail again.
   * For the names of its own service, see `own-names.ts`.
   */
  #findPeers(containerId: string, ...query: Parameters<Names['addresses']>): readonly string[] | undefined {
    const serviceId = this.#own.get(containerId)?.[0]?.serviceId;
    const isWaiting = serviceId !== undefined || this.#failing.has(containerId);
    const isPeer = ({ record, finders }: Starting): boolean =>
      record.earlyNames && record.serviceId !== serviceId && (isWaiting || finders.has(containerId));
    const peers = this.#table((task) =>
      isPeer(task) ? { ...task.record, virtualIp: '', virtualIpv6: '' } : undefined,
    );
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

  #set(id: string, networkId: string, record: EndpointRecord | undefined): void {
    if (record === undefined) {
      this.#records.delete(id);
      this.#public.delete(networkId, id);
      this.#public.delete(networkId, serviceKey(id));
      return;
    }
    this.#records.set(id, { networkId, record, finders: this.#records.get(id)?.finders ?? new Set() });
    // A host name such as `db` must not lead the clients of service `db` to a task that is not ready.
    const ofService = new Set([record.serviceName, ...record.aliases].map((name) => name.toLowerCase()));
    const taskAliases = record.taskAliases.filter((name) => !ofService.has(name.toLowerCase()));
    this.#public.set(networkId, id, { ...ownNames(record), taskAliases });
    // A proxy may not start unless the name exists. The virtual IP leads to no task before one is healthy.
    if (record.earlyNames) this.#public.set(networkId, serviceKey(id), serviceNames(record));
  }

  /** A failure is only logged: most tasks become healthy without these names. */
  #put({ id, networkId, local, name }: PublishedEndpoint, record: EndpointRecord | undefined): void {
    this.#set(id, networkId, record);
    const db = this.#gossip?.db;
    if (db === undefined || local === true) return;
    try {
      const isPresent = db.getEntry(startingTable, networkId, id) !== undefined;
      if (record && isPresent) db.updateEntry(startingTable, networkId, id, encodeRecord(record));
      else if (record) db.createEntry(startingTable, networkId, id, encodeRecord(record));
      else if (isPresent) db.deleteEntry(startingTable, networkId, id);
    } catch (error) {
      this.#logger.warn({ endpoint: name, error: errorText(error) }, 'cannot publish the names of a starting task');
    }
  }
}

/** @returns the task without the names of its service. */
const ownNames = (record: EndpointRecord): NamedEndpoint => ({ ...record, serviceId: '', aliases: [] });

const serviceKey = (endpointId: string): string => `${endpointId} service`;

/** @returns the names of the task's service for its virtual IP. A table ignores it if there is none. */
const serviceNames = (record: EndpointRecord): NamedEndpoint => ({
  ...record,
  name: record.serviceName,
  serviceId: '',
  endpointIp: record.virtualIp,
  endpointIpv6: record.virtualIpv6,
  taskAliases: [],
});

/** @returns the task with the names under which a service lists its tasks. */
function siblingNames(record: EndpointRecord): NamedEndpoint {
  const aliases = [record.serviceName, ...record.aliases].map((name) => `tasks.${name}`);
  return { ...ownNames(record), aliases, taskAliases: [] };
}
