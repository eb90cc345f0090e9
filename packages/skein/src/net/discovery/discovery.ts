/** The daemon's part of DNS: it exchanges records in gossip, and tells the name server what they mean. */
import { type NetworkDB, NetworkDBError, type TableChange } from '@skein/gossip';
import { errorText, type Logger, SkeinError } from '../../base/index.ts';
import type { TableRepair } from '../nftables/index.ts';
import { type AttachmentOptions, Attachments } from './attachments.ts';
import { EarlyCallers } from './early-callers.ts';
import type { EndpointRecord } from './gen/agent_pb.js';
import { ListedNames } from './listed-names.ts';
import type { NameServer } from './name-server/types.ts';
import { ReadyNames } from './ready-names.ts';
import { decodeRecord, encodeRecord, endpointTable, recordGraceMs, recordOf, writeRecord } from './records.ts';
import { RememberedNames } from './remembered.ts';
import { StartingNames } from './starting.ts';
import type { Discovery, PublishedEndpoint, QueryReport, Resolver, ServiceList } from './types.ts';

/** A stopping task waits this long for a silent host. */
const longestStallMs = 5_000;

export interface DiscoveryOptions extends AttachmentOptions {
  /** File for all names, which a restarted daemon knows before its tasks and gossip tell it. */
  readonly namesFile?: string;
  /** How long names stay without a record in gossip after this daemon or another one has restarted; milliseconds. */
  readonly rememberMs?: number;
}

/** Most restarted daemons get and publish records within this part of `rememberMs`. Names then become a last resort. */
const trustedShare = 1 / 6;

/** @returns the DNS service of this host. It answers no queries before `attach`. */
export function createDiscovery(options: DiscoveryOptions): Discovery {
  return new NameService(options);
}

class NameService implements Discovery {
  readonly #logger: Logger;
  readonly #server: NameServer;
  readonly #attachments: Attachments;
  readonly #names: ReadyNames;
  readonly #starting: StartingNames;
  readonly #callers: EarlyCallers;
  readonly #listed: ListedNames;
  #endedTasks: ServiceList['endedTasks'] = new Map();
  /** This host's endpoints by ID. BOUNDED by its containers. */
  readonly #own = new Map<string, { endpoint: PublishedEndpoint; isDisabled: boolean }>();
  /** Endpoint ID → network ID, for the records of other nodes. BOUNDED by the records in gossip. */
  readonly #foreign = new Map<string, string>();
  readonly #remembered: RememberedNames | undefined;
  /**
   * Endpoints of `#foreign` without a record in this gossip, and the timers that forget them. The timers start when this host
   * joins a gossip. Some endpoints are of this host, from an earlier daemon.
   */
  readonly #unconfirmed = new Map<string, NodeJS.Timeout | undefined>();
  readonly #rememberMs: number;
  #isResumed = false;
  #gossip: { db: NetworkDB; unwatch: () => void } | undefined;

  constructor(options: DiscoveryOptions) {
    const { logger, nameServer, namesFile } = options;
    this.#logger = logger;
    this.#server = nameServer;
    this.#attachments = new Attachments(options);
    this.#names = new ReadyNames(nameServer);
    this.#starting = new StartingNames(nameServer, logger);
    this.#callers = new EarlyCallers(logger);
    this.#listed = new ListedNames(nameServer);
    this.#remembered = namesFile === undefined ? undefined : new RememberedNames(namesFile, logger);
    for (const { endpointId, networkId, value } of this.#remembered?.entries() ?? []) {
      this.#learn(endpointId, networkId, value);
      this.#unconfirmed.set(endpointId, undefined);
    }
    this.#rememberMs = options.rememberMs ?? recordGraceMs;
  }

  joinCluster(gossip: NetworkDB, isResumed = false): void {
    if (this.#isResumed && !isResumed)
      for (const endpointId of [...this.#unconfirmed.keys()]) this.#forgetSoon(endpointId);
    this.#isResumed = isResumed;
    if (this.#gossip?.db === gossip) return;
    this.#gossip?.unwatch();
    for (const endpointId of this.#foreign.keys()) this.#forgetSoon(endpointId);
    this.#starting.joinCluster(gossip);
    this.#gossip = { db: gossip, unwatch: () => undefined };
    this.#gossip.unwatch = gossip.watch(endpointTable, undefined, (change) => this.#take(change, gossip.nodeName));
    for (const { endpoint, isDisabled } of this.#own.values()) {
      try {
        this.#write(endpoint, recordOf(endpoint, isDisabled));
      } catch (error) {
        this.#logger.error({ endpoint: endpoint.name, error: errorText(error) }, 'cannot publish endpoint');
      }
    }
  }

  leaveCluster(): void {
    for (const { endpoint } of this.#own.values()) this.#erase(endpoint);
    this.#forgetOthers();
    this.#starting.leaveCluster();
    this.#gossip = undefined;
  }

  setServices({ services, endedTasks }: ServiceList): void {
    this.#listed.set(services);
    this.#endedTasks = endedTasks;
    if (endedTasks.size > 0) for (const endpointId of [...this.#foreign.keys()]) this.#forgetIfEnded(endpointId);
  }

  attach(resolver: Resolver): Promise<void> {
    return this.#attachments.attach(resolver);
  }

  detach(containerId: string): Promise<void> {
    return this.#attachments.detach(containerId);
  }

  publish(endpoint: PublishedEndpoint): void {
    this.#put(endpoint, false);
  }

  introduce(containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    this.#callers.set(this.#gossip?.db, containerId, endpoints);
  }

  announce(containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    this.#starting.announce(containerId, endpoints);
    this.introduce(containerId, []);
  }

  setFailing(containerId: string, isFailing: boolean): void {
    this.#starting.setFailing(containerId, isFailing);
  }

  disable(endpointId: string): void {
    const own = this.#own.get(endpointId);
    if (own !== undefined && !own.isDisabled) this.#put(own.endpoint, true);
  }

  async awaitReaders(endpointId: string): Promise<void> {
    const own = this.#own.get(endpointId);
    if (own !== undefined) await this.#gossip?.db.awaitPeers(own.endpoint.networkId, longestStallMs);
  }

  withdraw(endpointId: string): void {
    const own = this.#own.get(endpointId);
    if (own === undefined) return;
    this.#own.delete(endpointId);
    this.#remembered?.set(endpointId, own.endpoint.networkId, undefined);
    this.#names.delete(endpointId);
    this.#erase(own.endpoint);
  }

  forgetAddress(networkId: string, address: string): void {
    for (const id of [...this.#names.at(networkId, address)]) if (this.#unconfirmed.has(id)) this.#forget(id);
  }

  settled(): Promise<void> {
    return this.#server.settled().catch((error: unknown) => {
      this.#logger.warn({ error: errorText(error) }, 'containers may not find the newest names');
    });
  }

  queries(): Promise<QueryReport> {
    return this.#server.report();
  }

  repairs(): readonly TableRepair[] {
    return this.#attachments.repairs();
  }

  /** The records stay published, and the name server keeps its names, because the containers keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#gossip?.unwatch();
    this.#gossip = undefined;
    this.#starting.unwatch();
    for (const timer of this.#unconfirmed.values()) clearTimeout(timer);
    this.#remembered?.[Symbol.dispose]();
    await this.#attachments[Symbol.asyncDispose]();
  }

  #put(endpoint: PublishedEndpoint, isDisabled: boolean): void {
    const record = recordOf(endpoint, isDisabled);
    const before = this.#own.get(endpoint.id);
    if (before !== undefined && before.endpoint.networkId !== endpoint.networkId) this.withdraw(endpoint.id);
    this.#own.set(endpoint.id, { endpoint, isDisabled });
    this.#confirm(endpoint.id);
    this.#foreign.delete(endpoint.id);
    this.#remembered?.set(endpoint.id, endpoint.networkId, encodeRecord(record), { isOwn: true });
    this.#names.set(endpoint.id, endpoint.networkId, record);
    this.#forgetReplaced(endpoint.id);
    this.#write(endpoint, record);
  }

  #write({ id, networkId, local }: PublishedEndpoint, record: EndpointRecord): void {
    const db = this.#gossip?.db;
    if (db === undefined || local === true) return;
    try {
      writeRecord(db, networkId, id, record);
    } catch (cause) {
      const message = `cannot publish ${record.name} on network ${networkId}: ${errorText(cause)}`;
      throw new SkeinError('FailedPrecondition', message, { cause });
    }
  }

  #erase({ id, networkId, local }: PublishedEndpoint): void {
    if (local === true) return;
    try {
      this.#gossip?.db.deleteEntry(endpointTable, networkId, id);
    } catch (error) {
      // The host has left the network, which deleted the record.
      const isGone = error instanceof NetworkDBError && (error.code === 'not-found' || error.code === 'not-attached');
      if (!isGone) throw error;
    }
  }

  #take({ type, networkId, key, value, owner, reason }: TableChange, self: string): void {
    if (owner === self || this.#own.has(key)) return;
    // A restarted daemon publishes its records again, under its new node name.
    if (reason === 'left') this.#forgetSoon(key);
    else if (reason === 'unreachable') this.#names.lose(key);
    else {
      this.#confirm(key);
      this.#learn(key, networkId, type === 'delete' ? undefined : value);
      this.#forgetReplaced(key);
    }
    this.#forgetIfEnded(key);
  }

  /** A record whose owner is present counts more than the manager's word. */
  #forgetIfEnded(endpointId: string): void {
    const isOwnerless = this.#unconfirmed.has(endpointId) || this.#names.isLost(endpointId);
    if (isOwnerless && this.#names.isAmong(endpointId, this.#endedTasks)) this.#forget(endpointId);
  }

  #learn(endpointId: string, networkId: string, value: Uint8Array | undefined): void {
    const record = value && decodeRecord(value);
    this.#remembered?.set(endpointId, networkId, record && value);
    if (record === undefined) {
      this.#names.delete(endpointId);
      this.#foreign.delete(endpointId);
    } else {
      this.#names.set(endpointId, networkId, record);
      this.#foreign.set(endpointId, networkId);
    }
  }

  #confirm(endpointId: string): void {
    clearTimeout(this.#unconfirmed.get(endpointId));
    this.#unconfirmed.delete(endpointId);
  }

  /** Forgets an endpoint unless its record arrives meanwhile. */
  #forgetSoon(endpointId: string): void {
    if (!this.#foreign.has(endpointId)) return;
    const after = (share: number, action: () => void): void => {
      this.#confirm(endpointId);
      this.#unconfirmed.set(endpointId, setTimeout(action, share * this.#rememberMs).unref());
    };
    after(trustedShare, () => {
      if (!this.#isResumed) after(1 - trustedShare, () => this.#forget(endpointId));
      this.#names.lose(endpointId);
      this.#forgetReplaced(endpointId);
    });
  }

  /** A restarted daemon gives its containers new endpoint IDs. The old ones must not keep a name that is withdrawn later. */
  #forgetReplaced(endpointId: string): void {
    const rivals = this.#names.sharingAddress(endpointId);
    if (rivals.every((id) => this.#unconfirmed.has(id) || this.#names.isLost(id))) return;
    for (const id of rivals) if (this.#unconfirmed.has(id)) this.#forget(id);
  }

  #forgetOthers(): void {
    this.#gossip?.unwatch();
    for (const endpointId of this.#foreign.keys()) this.#forget(endpointId);
  }

  #forget(endpointId: string): void {
    this.#confirm(endpointId);
    this.#learn(endpointId, this.#foreign.get(endpointId) ?? '', undefined);
  }
}
