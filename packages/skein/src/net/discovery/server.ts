/** The DNS server in a container's namespace, at 127.0.0.11. `server-port.ts` leads port 53 to it. */
import type { Server, Socket } from 'node:net';
import { hasCode, type NetworkNamespace, tcpServerIn, UdpServer } from '@skein/netlink';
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
import type { ServerPorts } from './redirect.ts';
import { type Answer, serveConnection } from './tcp-connection.ts';
import { maximumTcpMessageSize } from './tcp-messages.ts';

/** TCP connections from all containers of this host, each with one descriptor. */
const maximumConnections = 512;

/** The result of a query: our own reply, or the answer of another server. */
export type Outcome =
  { readonly type: 'reply'; readonly reply: Reply } | { readonly type: 'forwarded'; readonly message: Uint8Array };

/** Answers a query, synchronously unless it has to be forwarded. */
export type Handler = (query: Query, message: Uint8Array, transport: Transport) => Outcome | Promise<Outcome>;

/** Limits the TCP connections from a host's containers. Their servers share the slots fairly. */
export const connectionSlots = (): FairSlots<DnsServer> => new FairSlots(maximumConnections);

export interface DnsServerOptions {
  readonly handler: Handler;
  /** Shared by all servers of the host. */
  readonly connectionSlots: FairSlots<DnsServer>;
  readonly logger: Logger;
}

export class DnsServer implements Disposable {
  readonly #udp: UdpServer;
  readonly #tcp: Server;
  readonly #options: DnsServerOptions;
  #isClosed = false;

  private constructor(udp: UdpServer, tcp: Server, options: DnsServerOptions) {
    this.#udp = udp;
    this.#tcp = tcp;
    this.#options = options;
    tcp.on('error', (error) => options.logger.warn({ error: errorText(error) }, 'DNS listener failed'));
    tcp.on('connection', (connection) => this.#serve(connection));
  }

  /**
   * Starts a server in the namespace, which must stay open until the server is disposed.
   * @param known ports, which it uses if they are free, or if another name server has them.
   * @throws SystemError.
   */
  static async listen(
    namespace: NetworkNamespace,
    known: ServerPorts | undefined,
    options: DnsServerOptions,
  ): Promise<DnsServer> {
    using made = new DisposableStack();
    // In an upgrade two processes overlap, so that no query finds the port closed. The newer one gets all new queries.
    const shared = { address: resolverAddress, reusePort: 'handover' } as const;
    const handlers = {
      answer: (message: Uint8Array) => answerMessage(options, message, 'udp'),
      onError: (error: unknown) => options.logger.warn({ error: errorText(error) }, 'DNS socket failed'),
    };
    const udp = made.use(
      await bindAt(known?.udp, (port) => UdpServer.listen(namespace, { ...shared, port }, handlers)),
    );
    const tcp = await bindAt(known?.tcp, (port) => tcpServerIn(namespace, { ...shared, port }));
    made.move();
    return new DnsServer(udp, tcp, options);
  }

  get ports(): ServerPorts {
    return { udp: this.#udp.port, tcp: portOf(this.#tcp) };
  }

  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#udp[Symbol.dispose]();
    this.#tcp.close();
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

/** @returns undefined if the message gets no answer. */
function answerMessage(
  { handler, logger }: DnsServerOptions,
  message: Uint8Array,
  transport: Transport,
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
    return outcome instanceof Promise ? outcome.then(encode).catch(fail) : encode(outcome);
  } catch (error) {
    return fail(error);
  }
}

function encodeOutcome(query: Query, outcome: Outcome, limit: number): Uint8Array {
  if (outcome.type === 'reply') return encodeReply(query, outcome.reply, limit);
  return outcome.message.length > limit ? truncate(outcome.message, query) : outcome.message;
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
