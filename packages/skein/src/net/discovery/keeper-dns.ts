/** Answers the containers' queries in a process other than the daemon, with the names that the daemon knew last. */
import { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { Forwarder } from './forwarder.ts';
import { NameTable } from './names.ts';
import { QueryHistory } from './query-history.ts';
import { decodeRecord } from './records.ts';
import { RememberedNames } from './remembered.ts';
import { type Asker, resolveQuery } from './resolve.ts';
import { connectionSlots, DnsServer } from './server.ts';
import { type ListedServer, readServers } from './server-list.ts';

export interface KeeperDnsOptions {
  /** Both as for the daemon's discovery. They are only read. */
  readonly namesFile: string;
  readonly serversFile: string;
  readonly logger: Logger;
}

/** Its sockets share their ports with the daemon's. */
export class KeeperDns implements Disposable {
  readonly #opened = new DisposableStack();
  readonly #options: KeeperDnsOptions;
  readonly #connectionSlots = connectionSlots();
  readonly #sources = {
    names: new NameTable(),
    host: this.#opened.use(NetworkNamespace.current()),
    forwarder: new Forwarder(),
    history: new QueryHistory(),
  };
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #askers = new Map<string, Asker>();

  constructor(options: KeeperDnsOptions) {
    this.#options = options;
  }

  /** Reads the files, and listens in the containers that are new in them. @throws Error if they cannot be read. */
  async load(): Promise<void> {
    const { namesFile, serversFile, logger } = this.#options;
    const { servers, lost } = readServers(serversFile);
    this.#sources.names = new NameTable();
    for (const { endpointId, networkId, value } of new RememberedNames(namesFile, logger).entries()) {
      const record = decodeRecord(value);
      if (record !== undefined) this.#sources.names.set(networkId, endpointId, record);
      if (lost.has(endpointId)) this.#sources.names.lose(networkId, endpointId);
    }
    for (const server of servers) {
      await this.#serve(server).catch((error: unknown) => {
        logger.warn(
          { id: server.resolver.containerId, error: errorText(error) },
          'cannot answer a container’s lookups',
        );
      });
    }
  }

  async #serve({ resolver, ports }: ListedServer): Promise<void> {
    const { containerId } = resolver;
    const known = this.#askers.get(containerId);
    const namespace = known?.namespace ?? this.#opened.use(NetworkNamespace.open(resolver.networkNamespace));
    this.#askers.set(containerId, { resolver, namespace });
    if (known !== undefined) return;
    const server = await DnsServer.join(namespace, ports, {
      handler: (...query) => resolveQuery(this.#sources, containerId, this.#askers.get(containerId), ...query),
      connectionSlots: this.#connectionSlots,
      logger: this.#options.logger,
    });
    this.#opened.use(server);
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}
