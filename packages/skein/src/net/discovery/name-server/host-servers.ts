/** The DNS servers of all containers of a host, and the names with which they answer. */
import { NetworkNamespace } from '@skein/netlink';
import { hasCode, type Logger } from '../../../base/index.ts';
import { Forwarder } from '../forwarder.ts';
import { type Names, NameTable } from '../names.ts';
import { QueryHistory } from '../query-history.ts';
import type { ServerPorts } from '../redirect.ts';
import { type Asker, resolveQuery } from '../resolve.ts';
import { connectionSlots, DnsServer, type Handler } from '../server.ts';
import { StackNames } from '../stack-names.ts';
import type { QueryReport, Resolver } from '../types.ts';
import { StartingView } from './starting-view.ts';
import { type Change, type Fact, factKey, type NameServer } from './types.ts';

export interface HostServersOptions {
  readonly logger: Logger;
  /** The namespace from which the host's DNS servers are asked. It belongs to the caller. */
  readonly host: NetworkNamespace;
  /** Timeout for each upstream server; by default 4 s. */
  readonly forwardTimeoutMs?: number | undefined;
}

/** Everything that another process needs to continue. */
export interface Snapshot {
  readonly facts: readonly Change[];
  readonly servers: readonly { readonly resolver: Resolver; readonly ports: ServerPorts }[];
}

interface Served extends Asker {
  resolver: Resolver;
  readonly server: DnsServer;
}

/** Calls of `serve` and `close` for one container must not overlap. */
export class HostServers implements NameServer, Disposable {
  readonly #options: HostServersOptions;
  readonly #forwarder: Forwarder;
  readonly #connectionSlots = connectionSlots();
  readonly #history = new QueryHistory();
  /** BOUNDED by the records in gossip and the containers of this host. */
  readonly #facts = new Map<string, Fact>();
  readonly #ready = new NameTable();
  readonly #listed = new NameTable();
  readonly #starting = new StartingView();
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #served = new Map<string, Served>();
  #forwarding = 0;

  constructor(options: HostServersOptions) {
    this.#options = options;
    this.#forwarder = new Forwarder(options.forwardTimeoutMs);
  }

  get containers(): number {
    return this.#served.size;
  }

  /** Whether a query waits for an upstream server. */
  get isForwarding(): boolean {
    return this.#forwarding > 0;
  }

  tell([key, fact]: Change): void {
    const old = this.#facts.get(key);
    if (fact === undefined) this.#facts.delete(key);
    else this.#facts.set(key, fact);
    if (fact && 'record' in fact)
      for (const { stackNames } of this.#served.values()) stackNames.notice(fact.networkId, fact.record);
    const tables = { ready: this.#ready, listed: this.#listed };
    if (old?.kind === 'ready' || old?.kind === 'listed') tables[old.kind].delete(old.networkId, old.id);
    if (old?.kind === 'starting' && fact === undefined) this.#starting.delete(old.id);
    if (fact?.kind === 'starting') this.#starting.set(fact.id, fact.networkId, fact.record);
    if (fact?.kind !== 'ready' && fact?.kind !== 'listed') return;
    tables[fact.kind].set(fact.networkId, fact.id, fact.record);
    if (fact.isLost) tables[fact.kind].lose(fact.networkId, fact.id);
  }

  /** Like `tell` for each, and forgets all other facts. */
  replace(changes: readonly Change[]): void {
    const kept = new Set(changes.map(([key]) => key));
    for (const key of this.#facts.keys()) if (!kept.has(key)) this.tell([key, undefined]);
    for (const change of changes) this.tell(change);
  }

  async settled(): Promise<void> {}

  async serve(resolver: Resolver, wanted: ServerPorts | undefined): Promise<ServerPorts> {
    const { containerId } = resolver;
    using opened = new DisposableStack();
    const namespace = opened.use(NetworkNamespace.open(resolver.networkNamespace));
    const current = this.#served.get(containerId);
    if (current?.namespace.equals(namespace)) {
      const { ports } = current.server;
      current.resolver = resolver;
      noticeSiblings(current);
      if (wanted === undefined || (wanted.udp === ports.udp && wanted.tcp === ports.tcp)) return ports;
    }
    // Queries arrive as soon as the first socket is open.
    const asker = { resolver, namespace, stackNames: current?.stackNames ?? new StackNames(resolver.stack ?? '') };
    const server = await DnsServer.listen(namespace, wanted, {
      handler: (...query) => this.#handle(asker, ...query),
      connectionSlots: this.#connectionSlots,
      logger: this.#options.logger,
    });
    for (const fact of this.#facts.values()) if ('record' in fact) asker.stackNames.notice(fact.networkId, fact.record);
    noticeSiblings(asker);
    this.#close(containerId);
    this.#served.set(containerId, Object.assign(asker, { server }));
    opened.move();
    return server.ports;
  }

  async close(containerId: string): Promise<void> {
    this.#close(containerId);
  }

  /** Closes the servers in namespaces that were deleted, which these sockets keep alive. @param kept IDs of containers. */
  closeDeleted(kept: ReadonlySet<string>): void {
    for (const [id, { namespace }] of this.#served) if (!kept.has(id) && !isMounted(namespace)) this.#close(id);
  }

  async report(): Promise<QueryReport> {
    return this.#history.report();
  }

  snapshot(): Snapshot {
    const servers = [...this.#served.values()].map(({ resolver, server }) => ({ resolver, ports: server.ports }));
    return { facts: [...this.#facts], servers };
  }

  [Symbol.dispose](): void {
    for (const containerId of this.#served.keys()) this.#close(containerId);
  }

  /** @returns the names that a container finds. */
  namesFor(containerId: string): Names {
    if (this.#starting.isEmpty) return this.#ready;
    const waiting = this.#facts.get(factKey('waiting', containerId));
    const serviceId = waiting?.kind === 'waiting' ? waiting.serviceId : undefined;
    const isFailing = this.#facts.has(factKey('failing', containerId));
    return this.#starting.seenBy({ containerId, serviceId, isFailing }, this.#ready);
  }

  #handle(asker: Asker, ...query: Parameters<Handler>): ReturnType<Handler> {
    const names = this.namesFor(asker.resolver.containerId);
    const sources = {
      names,
      listed: this.#listed,
      host: this.#options.host,
      forwarder: this.#forwarder,
      history: this.#history,
    };
    const outcome = resolveQuery(sources, asker, ...query);
    if (!(outcome instanceof Promise)) return outcome;
    this.#forwarding++;
    return outcome.finally(() => this.#forwarding--);
  }

  #close(containerId: string): void {
    const served = this.#served.get(containerId);
    if (served === undefined) return;
    this.#served.delete(containerId);
    this.#forwarder.cancel(containerId);
    served.server[Symbol.dispose]();
    served.namespace[Symbol.dispose]();
  }
}

function noticeSiblings({ resolver: { stack, siblings = [] }, stackNames }: Asker): void {
  for (const { networkId, ...named } of siblings) stackNames.notice(networkId, { ...named, serviceName: '', stack });
}

function isMounted(namespace: NetworkNamespace): boolean {
  try {
    using found = NetworkNamespace.open(namespace.path);
    return found.equals(namespace);
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'EINVAL')) return false;
    throw error;
  }
}
