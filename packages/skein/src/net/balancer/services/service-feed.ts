/** Copies the endpoint and peer records in gossip to the service table. */
import type { NetworkDB, TableChange } from '@skein/gossip';
import { callerTable, decodeRecord, endpointTable, startingTable } from '../../discovery/records.ts';
import { backendOf, ipv6BackendOf, peerAddressesOf, peerTable } from './records.ts';
import type { BackendRecord, ServiceTable } from './service-table.ts';

export interface ServiceFeedOptions {
  readonly services: ServiceTable;
  /** How long records stay valid after their node left the gossip, or this one did; milliseconds. */
  readonly lostGraceMs: number;
  /** Called for each record, with the address of the task. */
  noteTask(networkId: string, address: string): void;
  /** Called for each record that its owner has deleted, also before `follow`. */
  noteEnd(task: BackendRecord): void;
  /** Called when records have lost their owner. */
  noteLoss?(): void;
  /** Called when the table has changed for a network. */
  changed(networkId: string): void;
}

export class ServiceFeed implements Disposable {
  readonly #options: ServiceFeedOptions;
  #gossip: { readonly db: NetworkDB; readonly watches: DisposableStack } | undefined;

  constructor(options: ServiceFeedOptions) {
    this.#options = options;
  }

  /** Follows this gossip instead of any earlier one. @param keptMs as for `lose`. */
  follow(db: NetworkDB, keptMs: number): void {
    if (this.#gossip?.db === db) return;
    this.lose(keptMs);
    const watches = new DisposableStack();
    this.#gossip = { db, watches };
    watches.defer(db.watch(peerTable, undefined, (change) => this.#takePeer(change)));
    watches.defer(db.watch(endpointTable, undefined, (change) => this.#takeEndpoint(change)));
    watches.defer(db.watch(startingTable, undefined, (change) => this.#takeStarting(change)));
    watches.defer(db.watch(callerTable, undefined, (change) => this.#takeCaller(change)));
    for (const { key, value } of db.deletedEntries(endpointTable)) {
      for (const [, backend] of backendsOf(key, value)) if (backend) this.#options.noteEnd(backend);
    }
  }

  /**
   * Stops following gossip. All records expire like those of lost nodes, because no deletions will arrive. Those adopted
   * from an earlier daemon begin to expire, too.
   * @param keptMs how long they stay as a last resort.
   */
  lose(keptMs = this.#options.lostGraceMs): void {
    this[Symbol.dispose]();
    const { services, changed } = this.#options;
    for (const networkId of services.loseAll(performance.now() + keptMs, performance.now())) changed(networkId);
  }

  /** Stops following gossip. */
  [Symbol.dispose](): void {
    this.#gossip?.watches.dispose();
    this.#gossip = undefined;
  }

  #takeEndpoint({ type, networkId, key, value, reason }: TableChange): void {
    for (const [id, backend] of backendsOf(key, value)) {
      if (type === 'delete') this.#remove(networkId, id, backend, reason);
      else this.#put(networkId, id, backend);
    }
    this.#options.changed(networkId);
  }

  /** Such a task has no place in the routing mesh, and is forgotten as soon as its node is lost. */
  #takeStarting({ type, networkId, key, value }: TableChange): void {
    if (!decodeRecord(value)?.servesEarly) return;
    for (const [id, backend] of backendsOf(`starting ${key}`, value))
      this.#put(networkId, id, type === 'delete' ? undefined : backend && { ...backend, ports: [], isStarting: true });
    this.#options.changed(networkId);
  }

  /** Such a task does not run yet, so it gets no traffic. Its row only counts for `callers`. */
  #takeCaller({ type, networkId, key, value }: TableChange): void {
    const idle = { ports: [], isStarting: true, isDisabled: true };
    for (const [id, backend] of backendsOf(`caller ${key}`, value))
      this.#put(networkId, id, type === 'delete' ? undefined : backend && { ...backend, ...idle });
    this.#options.changed(networkId);
  }

  #put(networkId: string, key: string, backend: BackendRecord | undefined): void {
    const { services, noteTask } = this.#options;
    if (backend === undefined) {
      services.delete(networkId, key, undefined, performance.now());
      return;
    }
    noteTask(networkId, backend.address);
    services.set(networkId, key, backend, performance.now());
  }

  /** @param last the record before its deletion. */
  #remove(networkId: string, key: string, last: BackendRecord | undefined, reason: TableChange['reason']): void {
    const { services, noteEnd } = this.#options;
    if (reason === 'deleted' && last !== undefined) noteEnd(last);
    const now = performance.now();
    const until = this.#keptUntil(reason, now);
    if (until === undefined) services.delete(networkId, key, last?.address, now);
    else services.lose(networkId, key, until, now);
    if (until !== undefined) this.#options.noteLoss?.();
  }

  #takePeer({ type, networkId, key, value, reason }: TableChange): void {
    const { ipv4, ipv6 } = type === 'delete' ? {} : peerAddressesOf(value);
    this.#putPeer(networkId, key, ipv4, reason);
    this.#putPeer(networkId, ipv6Key(key), ipv6, reason);
    this.#options.changed(networkId);
  }

  #putPeer(networkId: string, key: string, address: string | undefined, reason: TableChange['reason']): void {
    const { services } = this.#options;
    const until = this.#keptUntil(reason, performance.now());
    if (address !== undefined) services.setPeer(networkId, key, address);
    else if (until === undefined) services.deletePeer(networkId, key);
    else services.losePeer(networkId, key, until);
  }

  /**
   * @returns when a deleted record expires, by `performance.now()`, or undefined if it is gone now. The containers of an
   * unreachable node may still run. Gossip says when it gives the node up.
   */
  #keptUntil(reason: TableChange['reason'], now: number): number | undefined {
    if (reason === 'unreachable') return Number.POSITIVE_INFINITY;
    return reason === 'left' ? now + this.#options.lostGraceMs : undefined;
  }
}

function backendsOf(key: string, value: Uint8Array): [key: string, backend: BackendRecord | undefined][] {
  const record = decodeRecord(value);
  return [
    [key, record && backendOf(record)],
    [ipv6Key(key), record && ipv6BackendOf(record)],
  ];
}

/** A dual-stack task has one backend for each family, with different keys. */
const ipv6Key = (endpointId: string): string => `${endpointId} ipv6`;
