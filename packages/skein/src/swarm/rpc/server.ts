import { once } from 'node:events';
import type { Socket } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { errorText, type Logger, readLine, SkeinError } from '../../base/index.ts';
import { type Credentials, managerRole, type NodeIdentity } from '../../swarm/identity/index.ts';
import { Channel } from './channel.ts';
import {
  channelQuestion,
  encodeLine,
  failureLine,
  maximumBytes,
  parseChannelRequest,
  parseQuestion,
  peerOf,
  protocolName,
  type Question,
  relayQuestion,
} from './messages.ts';
import { RateLimit } from './rate-limit.ts';
import type { Caller, JsonValue, QueriedNode } from './types.ts';

/** Time for the handshake and the question. Nodes send both in one go. */
const questionTimeoutMs = 3_000;
const answerTimeoutMs = 15_000;
/** Time to connect with the target of a relayed question. */
const relayTimeoutMs = 700;
/** From the handshake until the caller has read the answer. */
const connectionTimeoutMs = 30_000;
/** Connections at once, of strangers and of nodes. */
const maximumConnections = { strangers: 16, nodes: 256 } as const;
const questionsPerSecond = 20;
/** A manager may ask this many times as often: it asks about the image of each service of a stack. */
const managerFactor = 10;
/** Other nodes hear of a new manager after this time at the latest. Certificates are valid from an hour before their issue. */
const newManagerMs = 3_600_000 + 300_000;

export interface QueryServerOptions {
  readonly identity: Pick<NodeIdentity, 'credentials' | 'onChange'>;
  readonly nodes: () => readonly QueriedNode[];
  readonly isManager: (nodeId: string) => boolean;
  /** Connects to a node's gossip port. */
  readonly dial: (address: string) => Socket;
  readonly reply: (question: Question, caller: Caller, signal: AbortSignal) => Promise<JsonValue>;
  readonly converse: (wanted: Question, caller: Caller, channel: Channel) => Promise<void>;
  readonly logger: Logger;
}

/**
 * Answers other nodes. It gets its connections from the gossip port. A peer without a certificate of this swarm is
 * disconnected without an answer. Hosts that gossip does not know share the rate limit of a single node, so that
 * handshakes with strangers cost little.
 */
export class QueryServer implements Disposable {
  readonly #options: QueryServerOptions;
  readonly #tls;
  readonly #handshakes = new RateLimit(questionsPerSecond);
  readonly #questions = new RateLimit(questionsPerSecond);
  /** Connection → whether it came from a known host. BOUNDED by `maximumConnections`. */
  readonly #open = new Map<Socket, boolean>();
  readonly #stopFollowing: () => void;

  constructor(options: QueryServerOptions) {
    this.#options = options;
    const { identity, logger } = options;
    this.#tls = createServer({
      ...secureContext(identity.credentials),
      ALPNProtocols: [protocolName],
      requestCert: true,
      rejectUnauthorized: false,
      handshakeTimeout: questionTimeoutMs,
    });
    this.#tls.on('secureConnection', (socket) => void this.#serve(socket));
    this.#tls.on('tlsClientError', (error, socket) => {
      logger.debug({ error: errorText(error) }, 'TLS handshake on the gossip port failed');
      socket.destroy();
    });
    this.#stopFollowing = identity.onChange((credentials) => this.#tls.setSecureContext(secureContext(credentials)));
  }

  /** Takes a connection whose first bytes are a TLS handshake. */
  accept(socket: Socket): void {
    const { remoteAddress: address = '' } = socket;
    const node = this.#options.nodes().find((each) => each.address === address);
    const isKnown = node !== undefined;
    const factor = node?.answers && this.#options.isManager(node.nodeId) ? managerFactor : 1;
    const count = [...this.#open.values()].filter((known) => known === isKnown).length;
    const hasRoom = count < (isKnown ? maximumConnections.nodes : maximumConnections.strangers);
    if (!hasRoom || !this.#handshakes.allows(isKnown ? address : undefined, factor)) {
      socket.destroy();
      return;
    }
    this.#open.set(socket, isKnown);
    socket.once('close', () => this.#open.delete(socket));
    this.#tls.emit('connection', socket);
  }

  [Symbol.dispose](): void {
    this.#stopFollowing();
    for (const socket of this.#open.keys()) socket.destroy();
  }

  async #serve(socket: TLSSocket): Promise<void> {
    const closed = new AbortController();
    socket.on('error', () => {});
    socket.once('close', () => closed.abort(new SkeinError('Canceled', 'the caller has gone away')));
    const silence = setTimeout(() => socket.destroy(), questionTimeoutMs);
    const limit = setTimeout(() => socket.destroy(), connectionTimeoutMs);
    socket.once('close', () => clearTimeout(limit));
    try {
      const caller = this.#callerOf(socket);
      const question = parseQuestion(await readLine(socket, maximumBytes.question));
      clearTimeout(silence);
      if (question.name === relayQuestion) {
        await this.#relay(socket, question.request, caller, closed.signal);
        return;
      }
      if (question.name === channelQuestion) {
        clearTimeout(limit);
        await this.#converse(socket, parseChannelRequest(question.request), caller);
        return;
      }
      const signal = AbortSignal.any([closed.signal, AbortSignal.timeout(answerTimeoutMs)]);
      socket.end(await this.#answer(question, caller, signal));
    } catch (error) {
      this.#options.logger.debug({ peer: socket.remoteAddress, error: errorText(error) }, 'question refused');
      socket.destroy();
    } finally {
      clearTimeout(silence);
    }
  }

  /** @throws SkeinError if the caller is not a node of this swarm. */
  #callerOf(socket: TLSSocket): Caller {
    const { nodeId, units, since } = peerOf(socket, this.#options.identity.credentials);
    // The certificate of a removed manager stays valid for months.
    const isCurrent = this.#options.isManager(nodeId) || Date.now() - since < newManagerMs;
    const manager = units.includes(managerRole) && isCurrent;
    const mayAskAbout = (networkId: string): boolean =>
      manager || this.#options.nodes().some((node) => node.nodeId === nodeId && node.networks.includes(networkId));
    return { nodeId, manager, mayAskAbout };
  }

  /** Connects a caller with the gossip port of another node. That node checks the caller's certificate itself. */
  async #relay(socket: TLSSocket, nodeId: JsonValue, caller: Caller, closed: AbortSignal): Promise<void> {
    const node = this.#options.nodes().find((each) => each.answers && each.nodeId === nodeId);
    if (node === undefined || !this.#questions.allows(caller.nodeId))
      throw new SkeinError('PermissionDenied', `not relayed to ${JSON.stringify(nodeId)}`);
    closed.throwIfAborted();
    const target = this.#options.dial(node.address);
    closed.addEventListener('abort', () => target.destroy(), { once: true });
    target.on('error', () => socket.destroy());
    await once(target, 'connect', { signal: AbortSignal.any([closed, AbortSignal.timeout(relayTimeoutMs)]) });
    socket.write(encodeLine({ answer: null }));
    socket.pipe(target).pipe(socket);
  }

  async #converse(socket: TLSSocket, wanted: Question, caller: Caller): Promise<void> {
    socket.setNoDelay().write(encodeLine({ answer: null }));
    const channel = new Channel(socket);
    await channel.serve(async () => {
      this.#count(caller);
      await this.#options.converse(wanted, caller, channel);
    });
  }

  /** @throws SkeinError ResourceExhausted if the caller asks too often. */
  #count({ nodeId, manager }: Caller): void {
    const factor = manager ? managerFactor : 1;
    if (!this.#questions.allows(nodeId, factor))
      throw new SkeinError('ResourceExhausted', `more than ${questionsPerSecond * factor} questions per second`);
  }

  async #answer(question: Question, caller: Caller, signal: AbortSignal): Promise<string> {
    try {
      this.#count(caller);
      const line = encodeLine({ answer: await this.#options.reply(question, caller, signal) });
      if (Buffer.byteLength(line) <= maximumBytes.answer) return line;
      throw new SkeinError('ResourceExhausted', `the answer has more than ${maximumBytes.answer} bytes`);
    } catch (error) {
      return failureLine(error);
    }
  }
}

function secureContext({ certificate, key, rootCa }: Credentials) {
  return { cert: certificate, key, ca: rootCa, minVersion: 'TLSv1.3' as const };
}
