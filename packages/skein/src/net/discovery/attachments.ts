/** The containers whose queries lead to the name server. The daemon owns that way, and the name server its sockets. */
import { type BpfProgram, NetworkNamespace } from '@skein/netlink';
import { errorText, KeyedQueue, type Logger, noteBpfRefusal, SkeinError } from '../../base/index.ts';
import { type TableRepair, TableWatch } from '../nftables/index.ts';
import type { NameServer } from './name-server/types.ts';
import type { ServerPorts } from './redirect.ts';
import { loadPortProgram, redirectQueries, type ServerRedirect } from './server-port.ts';
import type { Resolver } from './types.ts';

export interface AttachmentOptions {
  readonly nameServer: NameServer;
  readonly logger: Logger;
  /** Leads queries to the DNS servers with BPF if the kernel supports it, instead of an nft table in each container. */
  readonly usesPrograms?: boolean;
  /** How often the nft tables and programs are checked; milliseconds. */
  readonly auditIntervalMs?: number;
}

/**
 * Time between two checks of the BPF programs. Each waits for the kernel's lock of all links (RTNL), which starting and stopping
 * containers hold for long.
 */
const programIntervalMs = 10_000;

interface Attachment {
  resolver: Resolver;
  readonly namespace: NetworkNamespace;
  readonly redirect: ServerRedirect;
  readonly ports: ServerPorts | undefined;
}

export class Attachments implements AsyncDisposable {
  readonly #server: NameServer;
  readonly #logger: Logger;
  readonly #program: BpfProgram | undefined;
  readonly #tables: TableWatch;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #attached = new Map<string, Attachment>();
  /** Runs the changes of one container one after the other. */
  readonly #pending = new KeyedQueue();

  constructor({ nameServer, logger, usesPrograms, auditIntervalMs }: AttachmentOptions) {
    this.#server = nameServer;
    this.#logger = logger;
    this.#program = usesPrograms ? openPortProgram(logger) : undefined;
    this.#tables = new TableWatch(logger, auditIntervalMs ?? (this.#program && programIntervalMs));
    nameServer.onRestart?.(() => {
      for (const containerId of this.#attached.keys()) this.#renew(containerId);
    });
  }

  attach(resolver: Resolver): Promise<void> {
    return this.#pending.run(resolver.containerId, () => this.#attach(resolver));
  }

  detach(containerId: string): Promise<void> {
    return this.#pending.run(containerId, async () => {
      try {
        this.#attached.get(containerId)?.redirect.remove();
      } finally {
        this.#forget(containerId);
        // It also closes the sockets by itself, once the namespace is deleted.
        await this.#server.close(containerId).catch((error: unknown) => {
          this.#logger.warn({ id: containerId, error: errorText(error) }, "cannot stop a container's DNS server");
        });
      }
    });
  }

  repairs(): readonly TableRepair[] {
    return this.#tables.repairs();
  }

  /** The containers keep their DNS servers. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#tables[Symbol.dispose]();
    await this.#pending.settled();
    for (const containerId of this.#attached.keys()) this.#forget(containerId);
    this.#program?.[Symbol.dispose]();
  }

  #renew(containerId: string): void {
    const again = async (): Promise<void> => {
      const current = this.#attached.get(containerId);
      if (current !== undefined) await this.#attach(current.resolver);
    };
    this.#pending.run(containerId, again).catch((error: unknown) => this.#logger.error(errorText(error)));
  }

  async #attach(resolver: Resolver): Promise<void> {
    const { containerId } = resolver;
    try {
      using opened = new DisposableStack();
      const namespace = opened.use(NetworkNamespace.open(resolver.networkNamespace));
      const current = this.#attached.get(containerId);
      if (current?.namespace.equals(namespace)) {
        current.resolver = resolver;
        const ports = await this.#server.serve(resolver, current.ports);
        // The container may have taken a port while no name server had it.
        if (ports.udp === current.ports?.udp && ports.tcp === current.ports.tcp) return current.redirect.apply(ports);
      }
      this.#forget(containerId);
      let ports: ServerPorts | undefined;
      const listen = async (wanted: ServerPorts | undefined): Promise<ServerPorts> => {
        ports = await this.#server.serve(resolver, wanted);
        return ports;
      };
      const redirect = await redirectQueries(namespace, listen, this.#program, this.#logger);
      this.#attached.set(containerId, { resolver, namespace, redirect, ports });
      this.#tables.keep(redirect, `skein-dns of container ${containerId}`);
      opened.move();
    } catch (cause) {
      const message = `cannot start the DNS server of container ${containerId}: ${errorText(cause)}`;
      throw new SkeinError('Internal', message, { cause });
    }
  }

  #forget(containerId: string): void {
    const attachment = this.#attached.get(containerId);
    if (attachment === undefined) return;
    this.#attached.delete(containerId);
    this.#tables.release(attachment.redirect);
    attachment.redirect[Symbol.dispose]();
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
