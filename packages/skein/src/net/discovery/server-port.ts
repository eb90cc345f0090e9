/**
 * Leads queries to 127.0.0.11 port 53 to the DNS server, which listens at another port of that address. So the container
 * can run a name server of its own at port 53.
 *
 * A BPF program on the container's `lo` translates the port (server-port.bpf.c). It is the same for all containers, needs no
 * connection tracking, and sees only packets within the container. An nft table does the same (redirect.ts) where that is
 * not possible.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { BpfObject, type BpfProgram, Conntrack, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import type { ManagedTable } from '../nftables/index.ts';
import { domainPort, resolverAddress } from './files.ts';
import { openRedirect, type Redirection, redirectedPorts, type ServerPorts } from './redirect.ts';

export interface ServerRedirect extends Disposable {
  /** The ports at which the server should listen, if there is a preference. */
  readonly wanted: ServerPorts | undefined;
  /** Leads queries to these ports. @throws Error if that is not possible. */
  apply(server: ServerPorts): void;
  /** Restores the redirection if another program changed it. @returns whether that was necessary. */
  repair(): boolean;
  /** Removes the redirection, also that of an earlier daemon. */
  remove(): void;
}

/**
 * The server's port for the program, as in server-port.bpf.c. The kernel chooses no ports above 60999 for clients
 * (net.ipv4.ip_local_port_range).
 */
const serverPort = 61_053;
/** The same in all namespaces. */
const loopbackIndex = 1;
/** In the same folder as this file, both in the source tree and in the bundle. */
const objectPath = fileURLToPath(new URL('./server-port.bpf.o', import.meta.url));

/** @throws Error if the program is not built, or the kernel does not support it. */
export function loadPortProgram(): BpfProgram {
  return new BpfObject(readFileSync(objectPath)).loadProgram('skein_dns_port', new Map());
}

/**
 * Leads a container's queries to its DNS server.
 * @param listen starts that server, at the given ports if they are free.
 * @param program translates the port. Without it, an nft table does.
 * @throws SystemError, NftablesError, and what `listen` throws.
 */
export async function redirectQueries(
  namespace: NetworkNamespace,
  listen: (wanted: ServerPorts | undefined) => Promise<ServerPorts>,
  program: BpfProgram | undefined,
  logger: Logger,
): Promise<ServerRedirect> {
  using opened = new DisposableStack();
  const table = opened.use(new TableRedirect(namespace));
  if (program !== undefined) {
    using attempt = new DisposableStack();
    const redirect = attempt.use(new ProgramRedirect(namespace, program));
    const ports = await listen(redirect.wanted);
    try {
      redirect.apply(ports);
      // An earlier daemon may have made it.
      if (table.remove()) forgetQueries(namespace, logger);
      attempt.move();
      return redirect;
    } catch (error) {
      logger.warn({ error: errorText(error) }, "cannot translate the DNS server's port with BPF, using nftables");
    }
  }
  table.apply(await listen(table.wanted));
  opened.move();
  return table;
}

/** Without this, the kernel continues to translate queries from sockets that it knows to the port of an earlier server. */
function forgetQueries(namespace: NetworkNamespace, logger: Logger): void {
  try {
    using conntrack = Conntrack.open(namespace);
    conntrack.deleteMatching(({ original }) => original.destination === resolverAddress, { family: 'ipv4' });
  } catch (error) {
    logger.warn({ error: errorText(error) }, 'some DNS clients get no answers until they open another socket');
  }
}

/** Redirects by the program. */
class ProgramRedirect implements ServerRedirect {
  readonly wanted = { udp: serverPort, tcp: serverPort };
  readonly #program: BpfProgram;
  readonly #route: RouteSocket;
  #isApplied = false;

  constructor(namespace: NetworkNamespace, program: BpfProgram) {
    this.#program = program;
    this.#route = RouteSocket.open(namespace);
  }

  apply({ udp, tcp }: ServerPorts): void {
    if (udp !== serverPort || tcp !== serverPort) throw new Error(`another program has port ${serverPort}`);
    this.#isApplied = true;
    this.repair();
  }

  repair(): boolean {
    if (!this.#isApplied || this.#route.filters.programId(loopbackIndex) === this.#program.id) return false;
    this.#route.filters.replace(loopbackIndex, this.#program);
    return true;
  }

  remove(): void {
    this.#isApplied = false;
    this.#route.filters.delete(loopbackIndex);
  }

  [Symbol.dispose](): void {
    this.#route[Symbol.dispose]();
  }
}

/** Redirects by an nft table, which remembers the ports for the next daemon. */
class TableRedirect implements ServerRedirect {
  readonly wanted: ServerPorts | undefined;
  readonly #table: ManagedTable<Redirection>;

  constructor(namespace: NetworkNamespace) {
    this.#table = openRedirect(namespace);
    this.wanted = redirectedPorts(this.#table.read());
  }

  apply(server: ServerPorts): void {
    this.#table.apply({ address: resolverAddress, port: domainPort, server });
  }

  repair(): boolean {
    return this.#table.repair();
  }

  /** @returns whether there was a table. */
  remove(): boolean {
    if (!this.#table.exists()) return false;
    this.#table.remove();
    return true;
  }

  [Symbol.dispose](): void {
    this.#table[Symbol.dispose]();
  }
}
