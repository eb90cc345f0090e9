/** The DNS server in a container's namespace, at 127.0.0.11. `server-port.ts` leads port 53 to it. */
import type { Server, Socket } from 'node:net';
import { type BpfProgram, Conntrack, hasCode, type NetworkNamespace, tcpServerIn, UdpServer } from '@skein/netlink';
import { errorText, FairSlots, type Logger } from '../../base/index.ts';
import { resolverAddress } from './files.ts';
import type { Transport } from './forwarder.ts';
import {
  DnsMessageError,
  decodeQuery,
  encodeFailure,
  encodeReply,
  type Query,
  type Reply,
  responseCode,
  truncate,
  udpLimit,
} from './message.ts';
import { ReadyAnswers } from './ready-answers.ts';
import type { ServerPorts } from './redirect.ts';
import { ProgramRedirect, type ServerRedirect, TableRedirect } from './server-port.ts';
import { type Answer, serveConnection } from './tcp-connection.ts';
import { maximumTcpMessageSize } from './tcp-messages.ts';

export const domainPort = 53;
/** TCP connections from all containers of this host, each with one descriptor. */
const maximumConnections = 512;

/** The result of a query: our own reply, or the answer of another server. */
export type Outcome =
  | { readonly type: 'reply'; readonly reply: Reply }
  | { readonly type: 'forwarded'; readonly message: Uint8Array };

/** Answers a query, synchronously unless it has to be forwarded. */
export type Handler = (query: Query, message: Uint8Array, transport: Transport) => Outcome | Promise<Outcome>;

/** Limits the TCP connections from a host's containers. Their servers share the slots fairly. */
export const connectionSlots = (): FairSlots<DnsServer> => new FairSlots(maximumConnections);

export interface DnsServerOptions {
  readonly handler: Handler;
  /** Called in its place for a query that gets the same authoritative reply as one just before. */
  readonly onRepeat?: () => void;
  /** Shared by all servers of the host. */
  readonly connectionSlots: FairSlots<DnsServer>;
  /** Translates the port. Without it, an nft table does. */
  readonly portProgram?: BpfProgram | undefined;
  readonly logger: Logger;
}

export class DnsServer implements Disposable {
  readonly #udp: UdpServer;
  readonly #tcp: Server;
  readonly #redirect: ServerRedirect;
  readonly #options: DnsServerOptions;
  #isClosed = false;

  private constructor(udp: UdpServer, tcp: Server, redirect: ServerRedirect, options: DnsServerOptions) {
    this.#udp = udp;
    this.#tcp = tcp;
    this.#redirect = redirect;
    this.#options = options;
    tcp.on('error', (error) => options.logger.warn({ error: errorText(error) }, 'DNS listener failed'));
    tcp.on('connection', (connection) => this.#serve(connection));
  }

  /**
   * Starts a server in the namespace and redirects queries to it. It uses the ports of an earlier server there, if they
   * are free. The namespace must stay open until the server is disposed.
   * @throws SystemError, NftablesError.
   */
  static async listen(namespace: NetworkNamespace, options: DnsServerOptions): Promise<DnsServer> {
    const { portProgram: program, logger } = options;
    const openTable = (): TableRedirect => new TableRedirect(namespace, { address: resolverAddress, port: domainPort });
    if (program === undefined) return DnsServer.#listen(namespace, openTable(), options);
    using table = openTable();
    try {
      using opened = new DisposableStack();
      const server = opened.use(await DnsServer.#listen(namespace, new ProgramRedirect(namespace, program), options));
      // An earlier daemon may have made it.
      if (table.remove()) forgetQueries(namespace, logger);
      opened.move();
      return server;
    } catch (error) {
      logger.warn({ error: errorText(error) }, "cannot translate the DNS server's port with BPF, using nftables");
      return DnsServer.#listen(namespace, openTable(), options);
    }
  }

  /** Starts a server at the ports of another one, which may still run, and relies on its redirection. */
  static join(namespace: NetworkNamespace, ports: ServerPorts, options: DnsServerOptions): Promise<DnsServer> {
    const untouched = (): void => undefined;
    const redirect = { wanted: ports, apply: untouched, repair: () => false, remove: untouched };
    return DnsServer.#listen(namespace, { ...redirect, [Symbol.dispose]: untouched }, options);
  }

  /** @param opened is disposed with the server. */
  static async #listen(
    namespace: NetworkNamespace,
    opened: ServerRedirect,
    options: DnsServerOptions,
  ): Promise<DnsServer> {
    await using made = new AsyncDisposableStack();
    const redirect = made.use(opened);
    const known = redirect.wanted;
    // The daemon and its keeper overlap, so that no query finds the port closed.
    const shared = { address: resolverAddress, reusePort: true };
    const handlers = {
      answer: (message: Uint8Array) => answerMessage(options, message, 'udp'),
      beginBurst: () => answerBurst(options),
      onError: (error: unknown) => options.logger.warn({ error: errorText(error) }, 'DNS socket failed'),
    };
    const udp = made.use(
      await bindAt(known?.udp, (port) => UdpServer.listen(namespace, { ...shared, port }, handlers)),
    );
    const tcp = await bindAt(known?.tcp, (port) => tcpServerIn(namespace, { ...shared, port }));
    made.defer(() => void tcp.close());
    const server = new DnsServer(udp, tcp, redirect, options);
    server.ensureRedirect();
    made.move();
    return server;
  }

  /** Redirects queries in the namespace to this server, if they are not redirected already. */
  ensureRedirect(): void {
    this.#redirect.apply(this.ports);
  }

  get ports(): ServerPorts {
    return { udp: this.#udp.port, tcp: portOf(this.#tcp) };
  }

  removeRedirect(): void {
    this.#redirect.remove();
  }

  /** Restores the rules if another program changed them. @returns whether that was necessary. */
  repair(): boolean {
    return this.#redirect.repair();
  }

  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#udp[Symbol.dispose]();
    this.#tcp.close();
    this.#redirect[Symbol.dispose]();
    this.#options.connectionSlots.revokeAll(this);
  }

  #serve(connection: Socket): void {
    const release = this.#options.connectionSlots.take(this, () => connection.destroy());
    if (release === undefined) return void connection.destroy();
    connection.on('close', release);
    serveConnection(connection, (message, send) => {
      const answer = answerMessage(this.#options, message, 'tcp');
      if (answer instanceof Promise) void answer.then(send);
      else send(answer);
    });
  }
}

function answerBurst(options: DnsServerOptions): (message: Buffer) => Answer | Promise<Answer> {
  const ready = new ReadyAnswers();
  return (message) => {
    const known = ready.get(message);
    if (known !== undefined) options.onRepeat?.();
    return known ?? answerMessage(options, message, 'udp', (...reply) => ready.add(message, ...reply));
  };
}

/**
 * @param keep gets a reply that needed no other server.
 * @returns undefined if the message gets no answer.
 */
function answerMessage(
  { handler, logger }: DnsServerOptions,
  message: Uint8Array,
  transport: Transport,
  keep?: (query: Query, reply: Reply, encoded: Uint8Array) => void,
): Answer | Promise<Answer> {
  let query: Query;
  try {
    query = decodeQuery(message);
  } catch (error) {
    if (!(error instanceof DnsMessageError)) throw error;
    return error.code === undefined ? undefined : encodeFailure(message, error.code);
  }
  const limit = transport === 'udp' ? udpLimit(query) : maximumTcpMessageSize;
  const encode = (outcome: Outcome): Uint8Array => encodeOutcome(query, outcome, limit);
  const fail = (error: unknown): Uint8Array => {
    logger.error({ name: query.question.name, error: errorText(error) }, 'cannot answer DNS query');
    return encodeFailure(message, responseCode.serverFailure);
  };
  try {
    const outcome = handler(query, message, transport);
    if (outcome instanceof Promise) return outcome.then(encode).catch(fail);
    const encoded = encode(outcome);
    if (outcome.type === 'reply') keep?.(query, outcome.reply, encoded);
    return encoded;
  } catch (error) {
    return fail(error);
  }
}

function encodeOutcome(query: Query, outcome: Outcome, limit: number): Uint8Array {
  if (outcome.type === 'reply') return encodeReply(query, outcome.reply, limit);
  return outcome.message.length > limit ? truncate(outcome.message, query) : outcome.message;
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

/** Binds to the wanted port, or to any free one if that is taken. */
async function bindAt<T>(wanted: number | undefined, bind: (port: number) => Promise<T>): Promise<T> {
  if (wanted === undefined) return bind(0);
  try {
    return await bind(wanted);
  } catch (error) {
    if (!hasCode(error, 'EADDRINUSE')) throw error;
    return bind(0);
  }
}

function portOf(server: Server): number {
  const bound = server.address();
  if (bound === null || typeof bound === 'string') throw new Error('the TCP server has no port');
  return bound.port;
}
