/** DNS for this host's containers: a server in each namespace, a shared table of names, and records in gossip. */
import { type NetworkDB, NetworkDBError, type TableChange } from '@skein/gossip';
import { type BpfProgram, NetworkNamespace } from '@skein/netlink';
import { errorText, KeyedQueue, type Logger, noteBpfRefusal, SkeinError } from '../../base/index.ts';
import { TableWatch } from '../nftables/index.ts';
import { Forwarder } from './forwarder.ts';
import type { EndpointRecord } from './gen/agent_pb.js';
import { NameTable } from './names.ts';
import { QueryHistory } from './query-history.ts';
import { decodeRecord, encodeRecord, endpointTable, recordGraceMs, recordOf } from './records.ts';
import { RememberedNames } from './remembered.ts';
import { resolveQuery } from './resolve.ts';
import { connectionSlots, DnsServer, type Handler } from './server.ts';
import { ServerList } from './server-list.ts';
import { loadPortProgram } from './server-port.ts';
import { StartingNames } from './starting.ts';
import type { Discovery, DiscoveryReport, PublishedEndpoint, Resolver } from './types.ts';

/** A stopping task waits this long for a silent host. */
const longestStallMs = 5_000;

export interface DiscoveryOptions {
  readonly logger: Logger;
  /** File for all names, which a restarted daemon knows before its tasks and gossip tell it. */
  readonly namesFile?: string;
  /** File that lists the DNS servers, for `keeper-dns.ts`. */
  readonly serversFile?: string;
  /** The namespace from which the host's DNS servers are asked; by default that of this process. */
  readonly hostNamespace?: NetworkNamespace;
  /** Timeout for each upstream server; by default 4 s. */
  readonly forwardTimeoutMs?: number;
  /** Leads queries to the DNS servers with BPF if the kernel supports it, instead of an nft table in each container. */
  readonly usesPrograms?: boolean;
  /** How long names stay without a record in gossip after this daemon or another one has restarted; milliseconds. */
  readonly rememberMs?: number;
  /** How often the nft tables and programs are checked; milliseconds. */
  readonly auditIntervalMs?: number;
}

/**
 * Time between two checks of the BPF programs. Each waits for the kernel's lock of all links (RTNL), which starting and stopping
 * containers hold for long.
 */
const programIntervalMs = 10_000;
/** Most restarted daemons get and publish records within this part of `rememberMs`. Names then become a last resort. */
const trustedShare = 1 / 6;

/** @returns the DNS service of this host. It answers no queries before `attach`. */
export function createDiscovery(options: DiscoveryOptions): Discovery {
  return new NameService(options);
}

/** A container with a DNS server. */
interface Attachment {
  resolver: Resolver;
  readonly namespace: NetworkNamespace;
  readonly server: DnsServer;
}

class NameService implements Discovery {
  readonly #logger: Logger;
  readonly #host: NetworkNamespace;
  readonly #ownsHost: boolean;
  readonly #forwarder: Forwarder;
  readonly #connectionSlots = connectionSlots();
  readonly #portProgram: BpfProgram | undefined;
  readonly #tables: TableWatch;
  readonly #names = new NameTable();
  readonly #starting: StartingNames;
  readonly #history = new QueryHistory();
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #attachments = new Map<string, Attachment>();
  /** Runs `attach` and `detach` of the same container one after the other. */
  readonly #pending = new KeyedQueue();
  /** This host's endpoints by ID. BOUNDED by its containers. */
  readonly #own = new Map<string, { endpoint: PublishedEndpoint; isDisabled: boolean }>();
  /** Endpoint ID → network ID, for the records of other nodes. BOUNDED by the records in gossip. */
  readonly #foreign = new Map<string, string>();
  /** Endpoints of `#foreign` whose host is unreachable. */
  readonly #lost = new Set<string>();
  readonly #remembered: RememberedNames | undefined;
  /**
   * Endpoints of `#foreign` without a record in this gossip, and the timers that forget them. The timers start when this host
   * joins a gossip. Some endpoints are of this host, from an earlier daemon.
   */
  readonly #unconfirmed = new Map<string, NodeJS.Timeout | undefined>();
  readonly #list: ServerList | undefined;
  readonly #rememberMs: number;
  #gossip: { db: NetworkDB; unwatch: () => void } | undefined;

  constructor(options: DiscoveryOptions) {
    const { logger, hostNamespace, forwardTimeoutMs, auditIntervalMs, namesFile, serversFile } = options;
    this.#logger = logger;
    this.#starting = new StartingNames(logger);
    this.#ownsHost = hostNamespace === undefined;
    this.#host = hostNamespace ?? NetworkNamespace.current();
    this.#forwarder = new Forwarder(forwardTimeoutMs);
    this.#portProgram = options.usesPrograms ? openPortProgram(logger) : undefined;
    this.#tables = new TableWatch(logger, auditIntervalMs ?? (this.#portProgram && programIntervalMs));
    this.#remembered = namesFile === undefined ? undefined : new RememberedNames(namesFile, logger);
    for (const { endpointId, networkId, value } of this.#remembered?.entries() ?? []) {
      this.#learn(endpointId, networkId, value);
      this.#unconfirmed.set(endpointId, undefined);
    }
    this.#rememberMs = options.rememberMs ?? recordGraceMs;
    const servers = () =>
      [...this.#attachments.values()].map(({ resolver, server }) => ({ resolver, ports: server.ports }));
    const listing = () => ({ servers: servers(), lost: this.#lost });
    this.#list = serversFile === undefined ? undefined : new ServerList(serversFile, listing, logger);
  }

  joinCluster(gossip: NetworkDB): void {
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

  attach(resolver: Resolver): Promise<void> {
    return this.#pending.run(resolver.containerId, async () => {
      const current = this.#attachments.get(resolver.containerId);
      const namespace = NetworkNamespace.open(resolver.networkNamespace);
      if (current?.namespace.equals(namespace)) {
        namespace[Symbol.dispose]();
        current.resolver = resolver;
        this.#list?.changed();
        current.server.ensureRedirect();
        return;
      }
      this.#close(resolver.containerId);
      try {
        const server = await DnsServer.listen(namespace, {
          handler: (...query) => this.#handle(resolver.containerId, ...query),
          onRepeat: () => this.#history.count('own'),
          connectionSlots: this.#connectionSlots,
          portProgram: this.#portProgram,
          logger: this.#logger,
        });
        this.#attachments.set(resolver.containerId, { resolver, namespace, server });
        this.#list?.changed();
        this.#tables.keep(server, `skein-dns of container ${resolver.containerId}`);
      } catch (error) {
        namespace[Symbol.dispose]();
        const message = `cannot start the DNS server of container ${resolver.containerId}: ${errorText(error)}`;
        throw new SkeinError('Internal', message, { cause: error });
      }
    });
  }

  detach(containerId: string): Promise<void> {
    return this.#pending.run(containerId, async () => {
      const attachment = this.#attachments.get(containerId);
      try {
        attachment?.server.removeRedirect();
      } finally {
        this.#close(containerId);
        this.#list?.changed();
      }
    });
  }

  publish(endpoint: PublishedEndpoint): void {
    this.#put(endpoint, false);
  }

  announce(containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    this.#starting.announce(containerId, endpoints);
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
    if (own === undefined) {
      // The container has ended while no daemon ran.
      if (this.#unconfirmed.has(endpointId)) this.#forget(endpointId);
      return;
    }
    this.#own.delete(endpointId);
    this.#remembered?.set(endpointId, own.endpoint.networkId, undefined);
    this.#names.delete(own.endpoint.networkId, endpointId);
    this.#erase(own.endpoint);
  }

  inspect(): DiscoveryReport {
    const { upstreams } = this.#history;
    return {
      ...this.#history.report(),
      upstreams: upstreams.report(),
      upstreamTotals: upstreams.totals(),
      repairs: this.#tables.repairs(),
    };
  }

  /** Stops all DNS servers. The records stay published, because the containers keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#gossip?.unwatch();
    this.#gossip = undefined;
    this.#starting.leaveCluster();
    for (const timer of this.#unconfirmed.values()) clearTimeout(timer);
    this.#remembered?.[Symbol.dispose]();
    this.#tables[Symbol.dispose]();
    await this.#pending.settled();
    this.#list?.[Symbol.dispose]();
    for (const containerId of [...this.#attachments.keys()]) this.#close(containerId);
    this.#portProgram?.[Symbol.dispose]();
    if (this.#ownsHost) this.#host[Symbol.dispose]();
  }

  #put(endpoint: PublishedEndpoint, isDisabled: boolean): void {
    const record = recordOf(endpoint, isDisabled);
    const before = this.#own.get(endpoint.id);
    if (before !== undefined && before.endpoint.networkId !== endpoint.networkId) this.withdraw(endpoint.id);
    this.#own.set(endpoint.id, { endpoint, isDisabled });
    this.#confirm(endpoint.id);
    this.#foreign.delete(endpoint.id);
    this.#lost.delete(endpoint.id);
    this.#remembered?.set(endpoint.id, endpoint.networkId, encodeRecord(record), { isOwn: true });
    this.#names.set(endpoint.networkId, endpoint.id, record);
    this.#forgetReplaced(endpoint.networkId, endpoint.id);
    this.#write(endpoint, record);
  }

  /** Writes the record to gossip if it has changed. */
  #write({ id, networkId, local }: PublishedEndpoint, record: EndpointRecord): void {
    const db = this.#gossip?.db;
    if (db === undefined || local === true) return;
    const value = encodeRecord(record);
    try {
      const present = db.getEntry(endpointTable, networkId, id);
      if (present === undefined) db.createEntry(endpointTable, networkId, id, value);
      else if (!Buffer.from(value).equals(present)) db.updateEntry(endpointTable, networkId, id, value);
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
    else if (reason === 'unreachable') this.#lose(networkId, key);
    else {
      this.#confirm(key);
      this.#learn(key, networkId, type === 'delete' ? undefined : value);
      this.#forgetReplaced(networkId, key);
    }
  }

  #lose(networkId: string, endpointId: string): void {
    this.#names.lose(networkId, endpointId);
    if (this.#foreign.has(endpointId)) this.#lost.add(endpointId);
    this.#list?.changed();
  }

  #learn(endpointId: string, networkId: string, value: Uint8Array | undefined): void {
    if (this.#lost.delete(endpointId)) this.#list?.changed();
    const record = value && decodeRecord(value);
    this.#remembered?.set(endpointId, networkId, record && value);
    if (record === undefined) {
      this.#names.delete(networkId, endpointId);
      this.#foreign.delete(endpointId);
    } else {
      this.#names.set(networkId, endpointId, record);
      this.#foreign.set(endpointId, networkId);
    }
  }

  #confirm(endpointId: string): void {
    clearTimeout(this.#unconfirmed.get(endpointId));
    this.#unconfirmed.delete(endpointId);
  }

  /** Forgets an endpoint unless its record arrives meanwhile. */
  #forgetSoon(endpointId: string): void {
    const networkId = this.#foreign.get(endpointId);
    if (networkId === undefined) return;
    const after = (share: number, action: () => void): void => {
      this.#confirm(endpointId);
      this.#unconfirmed.set(endpointId, setTimeout(action, share * this.#rememberMs).unref());
    };
    after(trustedShare, () => {
      after(1 - trustedShare, () => this.#forget(endpointId));
      this.#lose(networkId, endpointId);
      this.#forgetReplaced(networkId, endpointId);
    });
  }

  /** A restarted daemon gives its containers new endpoint IDs. The old ones must not keep a name that is withdrawn later. */
  #forgetReplaced(networkId: string, endpointId: string): void {
    const rivals = this.#names.sharingAddress(networkId, endpointId);
    if (rivals.every((id) => this.#unconfirmed.has(id) || this.#lost.has(id))) return;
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

  #handle(containerId: string, ...query: Parameters<Handler>): ReturnType<Handler> {
    const names = this.#starting.seenBy(containerId, this.#names);
    const sources = { names, host: this.#host, forwarder: this.#forwarder, history: this.#history };
    return resolveQuery(sources, containerId, this.#attachments.get(containerId), ...query);
  }

  #close(containerId: string): void {
    const attachment = this.#attachments.get(containerId);
    if (attachment === undefined) return;
    this.#attachments.delete(containerId);
    this.#tables.release(attachment.server);
    this.#forwarder.cancel(containerId);
    attachment.server[Symbol.dispose]();
    attachment.namespace[Symbol.dispose]();
  }
}

/** @returns undefined if the kernel does not support it. */
function openPortProgram(logger: Logger): BpfProgram | undefined {
  try {
    return loadPortProgram();
  } catch (error) {
    noteBpfRefusal('dns', error, logger);
    return undefined;
  }
}
