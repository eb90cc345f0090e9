/** Sends questions to other nodes. */
import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { errorText, readLine, SkeinError, unlessAborted } from '../../base/index.ts';
import type { Credentials } from '../../swarm/identity/index.ts';
import { Channel } from './channel.ts';
import {
  channelQuestion,
  encodeLine,
  maximumBytes,
  parseAnswer,
  peerOf,
  protocolName,
  type Question,
  relayQuestion,
} from './messages.ts';
import type { JsonValue, QueriedNode } from './types.ts';

/** Time to connect. A host that is up answers within its round-trip time, and a lost packet costs one second. */
const connectTimeoutMs = 1_700;
/** Time for the handshake with a daemon that may be busy. */
const handshakeTimeoutMs = 2_000;
/** A distant node gets further round trips for it, because TCP first repeats a lost packet after three. */
const distantHandshake = { roundTrips: 4, mostMs: 3_000 } as const;
/** Time for a node to accept a channel. */
const channelTimeoutMs = 15_000;
/** Nodes that try to relay a question. The first that reaches the target does it. */
const maximumRelays = 2;

type Address = Pick<QueriedNode, 'nodeId' | 'address' | 'isKept' | 'swarmState'>;

export interface Asker {
  /** Gossip port of every node. */
  readonly port: number;
  readonly credentials: Credentials;
  /** Connects to a node's gossip port. */
  readonly dial: (address: string) => Socket;
  /** Nodes that may relay a question if the target cannot be reached. */
  readonly relays: readonly QueriedNode[];
}

/** An answer, and the host that relayed it if the node could not be asked directly. */
export interface Answer {
  readonly value: JsonValue;
  readonly relay: string | undefined;
}

/**
 * Sends a question to another node. If that node cannot be reached, others relay the connection.
 * @throws SkeinError Unavailable with the address if it does not answer, DeadlineExceeded if it can be reached but is too
 * busy; or the error of the other node.
 */
export async function askNode(node: Address, asker: Asker, question: Question, signal: AbortSignal): Promise<Answer> {
  signal.throwIfAborted();
  using opened = new DisposableStack();
  const abort = (): void => opened.dispose();
  signal.addEventListener('abort', abort, { once: true });
  let connection: Connection | undefined;
  let line: string;
  try {
    connection = await open(node, asker, opened);
    connection.socket.write(encodeLine(question));
    line = await readLine(connection.socket, maximumBytes.answer);
  } catch (error) {
    const cause = signal.aborted ? new Error('timed out', { cause: error }) : error;
    const isBusy = !node.isKept && ((signal.aborted && connection !== undefined) || isTimeout(error));
    throw new SkeinError(isBusy ? 'DeadlineExceeded' : 'Unavailable', silenceOf(node, asker, cause), { cause });
  } finally {
    signal.removeEventListener('abort', abort);
  }
  return { value: parseAnswer(line), relay: connection.relay };
}

/** Opens a channel to a node. Nobody relays it, because relayed connections are short. @throws SkeinError as `askNode`. */
export async function openChannel(
  node: Address,
  asker: Asker,
  wanted: Question,
  signal: AbortSignal,
): Promise<Channel> {
  signal.throwIfAborted();
  using opened = new DisposableStack();
  const limit = AbortSignal.any([signal, AbortSignal.timeout(channelTimeoutMs)]);
  let socket: TLSSocket;
  let line: string;
  try {
    socket = await unlessAborted(secured(node, asker, opened), limit);
    socket.write(encodeLine({ name: channelQuestion, request: { ...wanted } } satisfies Question));
    line = await unlessAborted(readLine(socket, maximumBytes.question), limit);
  } catch (cause) {
    signal.throwIfAborted();
    throw new SkeinError('Unavailable', silenceOf(node, asker, cause), { cause });
  }
  parseAnswer(line);
  opened.move();
  return new Channel(socket.setNoDelay()).closeOn(signal);
}

const keptReasons = {
  stopped: 'skeind has stopped, and its keeper took over',
  locked: 'the manager is locked',
  error: 'its swarm node fails to start',
} as const;

/** A keeper accepts the connection for its gossip, and then closes it. That error would mislead. */
function silenceOf({ address, isKept, swarmState }: Address, { port }: Asker, cause: unknown): string {
  const reason = isKept ? keptReasons[swarmState ?? 'stopped'] : errorText(cause);
  return `${address} does not answer on TCP ${port}: ${reason}`;
}

interface Connection {
  readonly socket: TLSSocket;
  readonly relay?: string;
}

/** The node accepted the connection, but had no time for the handshake. */
const isTimeout = (error: unknown): boolean => error instanceof SkeinError && error.code === 'DeadlineExceeded';

async function open(node: Address, asker: Asker, opened: DisposableStack): Promise<Connection> {
  try {
    return { socket: await secured(node, asker, opened) };
  } catch (error) {
    // A busy node has no more time for a relay.
    if (isTimeout(error)) throw error;
    const relays = asker.relays.slice(0, maximumRelays).map((relay) => openThrough(relay, node, asker, opened));
    try {
      return await Promise.any(relays);
    } catch {
      throw error;
    }
  }
}

/** The relay passes bytes on. The TLS connection inside is between the two ends, so the asker has its own rights. */
async function openThrough(
  relay: QueriedNode,
  node: Address,
  asker: Asker,
  opened: DisposableStack,
): Promise<Connection> {
  const outer = await secured(relay, asker, opened);
  outer.write(encodeLine({ name: relayQuestion, request: node.nodeId } satisfies Question));
  parseAnswer(await readLine(outer, maximumBytes.question));
  return { socket: await secured(node, asker, opened, outer), relay: relay.hostname };
}

/** @returns a connection to a node that has proved its identity. @param relayed a connection that leads to the node. */
async function secured(
  { nodeId, address }: Address,
  { credentials, dial }: Asker,
  opened: DisposableStack,
  relayed?: TLSSocket,
): Promise<TLSSocket> {
  // Another relay was faster, or the caller has given up.
  if (opened.disposed) throw new SkeinError('Canceled', 'the question is over');
  const { certificate: cert, key } = credentials;
  const options = {
    socket: relayed ?? dial(address),
    cert,
    key,
    rejectUnauthorized: false,
    ALPNProtocols: [protocolName],
    servername: '',
  };
  const socket = opened.adopt(connect({ ...options, minVersion: 'TLSv1.3' }), (each) => void each.destroy());
  await handshake(socket);
  const peer = peerOf(socket, credentials);
  if (peer.nodeId === nodeId) return socket;
  throw new SkeinError('Unavailable', `another node, ${peer.nodeId}, has this address`);
}

/** @throws SkeinError DeadlineExceeded if the node can be reached, but is too busy for the handshake. */
function handshake(socket: TLSSocket): Promise<void> {
  return new Promise((resolve, reject) => {
    const isBusy = new SkeinError('DeadlineExceeded', 'the TLS handshake timed out');
    const giveUp = (reason: Error, milliseconds: number) => setTimeout(() => socket.destroy(reason), milliseconds);
    const begin = performance.now();
    let timer = socket.connecting
      ? giveUp(new Error('timed out'), connectTimeoutMs)
      : giveUp(isBusy, handshakeTimeoutMs);
    socket.once('connect', () => {
      clearTimeout(timer);
      const { roundTrips, mostMs } = distantHandshake;
      timer = giveUp(isBusy, handshakeTimeoutMs + Math.min(roundTrips * (performance.now() - begin), mostMs));
    });
    socket.once('secureConnect', () => {
      clearTimeout(timer);
      resolve();
    });
    // Also handles later errors, which the reader of the answer reports.
    socket.on('error', reject);
    socket.once('close', () => {
      clearTimeout(timer);
      reject(new Error('the connection was closed'));
    });
  });
}
