/**
 * Names of tasks that run but are not healthy yet. The members of a cluster often become healthy only after they have found
 * each other. Their records have a table of their own in gossip, because dockerd 20.10 balances to any new `endpoint_table` row.
 */
import type { NetworkDB, TableChange } from '@skein/gossip';
import { errorText, type Logger } from '../../base/index.ts';
import type { EndpointRecord } from './gen/agent_pb.js';
import { factKey, type NameServer } from './name-server/types.ts';
import { namesOf } from './names.ts';
import { decodeRecord, encodeRecord, recordOf, startingTable } from './records.ts';
import type { PublishedEndpoint } from './types.ts';

export class StartingNames {
  readonly #server: NameServer;
  readonly #logger: Logger;
  /** This host's endpoints by container ID. BOUNDED by its containers. */
  readonly #own = new Map<string, readonly PublishedEndpoint[]>();
  /** Endpoint IDs of all hosts. BOUNDED by the records in gossip and `#own`. */
  readonly #known = new Set<string>();
  #gossip: { db: NetworkDB; unwatch: () => void } | undefined;

  constructor(server: NameServer, logger: Logger) {
    this.#server = server;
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

  /** Keeps the names as they are. */
  unwatch(): void {
    this.#gossip?.unwatch();
    this.#gossip = undefined;
  }

  /** Forgets the other hosts' records. This host's own ones leave the gossip with it. */
  leaveCluster(): void {
    this.unwatch();
    const own = new Set([...this.#own.values()].flat().map(({ id }) => id));
    for (const id of this.#known) if (!own.has(id)) this.#set(id, '', undefined);
  }

  /** Replaces the endpoints of a container of this host. */
  announce(containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    this.setFailing(containerId, false);
    for (const old of this.#own.get(containerId) ?? [])
      if (!endpoints.some(({ id }) => id === old.id)) this.#put(old, undefined);
    if (endpoints.length === 0) this.#own.delete(containerId);
    else this.#own.set(containerId, endpoints);
    const waiting = endpoints[0] && ({ kind: 'waiting', id: containerId, serviceId: endpoints[0].serviceId } as const);
    this.#server.tell([factKey('waiting', containerId), waiting]);
    for (const endpoint of endpoints) this.#put(endpoint, recordOf(endpoint, false));
  }

  setFailing(containerId: string, isFailing: boolean): void {
    this.#server.tell([factKey('failing', containerId), isFailing ? { kind: 'failing', id: containerId } : undefined]);
  }

  #set(id: string, networkId: string, record: EndpointRecord | undefined): void {
    if (record === undefined) this.#known.delete(id);
    else this.#known.add(id);
    const named = record && {
      ...namesOf(record),
      earlyNames: record.earlyNames,
      isAtVirtualIp: record.servesEarly && record.showsVirtualIp,
    };
    this.#server.tell([factKey('starting', id), named && { kind: 'starting', id, networkId, record: named }]);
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
