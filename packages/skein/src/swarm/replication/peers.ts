import { rmSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { errorText, everyTick, type Logger, readLine, SkeinError, unlessAborted } from '../../base/index.ts';
import { peerSocket } from './etcd-client.ts';
import type { SocketDirectory } from './sockets.ts';
import type { PeerNetwork } from './types.ts';

/** Time for the first line in each direction, in milliseconds. Some answers wait for a majority. */
const answerTimeoutMs = 12_000;
const connectTimeoutMs = 12_000;
/**
 * Silence after which the connections of a manager's etcd are replaced. It sends something every 1.7 s. After an outage, TCP
 * repeats lost packets with growing pauses, and a new connection works earlier.
 */
const silentMs = 4_000;
const checkMs = 1_000;
/** If only one stream waits like that, it falls behind the others. */
const behindMs = 2_500;
/** How an outage ends a connection. A manager that is only overloaded falls behind too, and has to keep its streams. */
const outageCodes = ['ETIMEDOUT', 'ECONNRESET'];
/** How etcd asks for a stream of raft's messages. Its other connections may be silent, also while it sends a snapshot. */
const streamRequest = 'GET /raft/stream/';
/**
 * etcd sends probes and keep-alives over idle connections. If a leader cannot receive, its heartbeats stall at once, but these
 * still arrive for seconds. They must not delay the election.
 */
const routine = /^(GET |1\r\n\0\r\n$)/;
const isRoutine = (data: Buffer): boolean => routine.test(data.toString('latin1', 0, 8));

/** The questions of one manager to another, besides opening a connection to its etcd. */
export type Question =
  /** Asks for the members, and whether the caller is one. */
  | { readonly kind: 'membership' }
  /** I have everything up to this revision: let me vote. */
  | { readonly kind: 'ready'; readonly revision: string }
  /** My etcd's data is damaged: let me join again. */
  | { readonly kind: 'rejoin' }
  /** Your etcd leads now: notice it at once. */
  | { readonly kind: 'elected' }
  /** It is your turn to shrink your etcd's file. */
  | { readonly kind: 'defragment' }
  /** Do you lead, or follow a leader that you hear? */
  | { readonly kind: 'leader' };

/** The answer to `leader`. */
export interface LeaderAnswer {
  readonly hasLeader: boolean;
}

/** The answer to `membership`: the node IDs of all managers. */
export interface MembershipAnswer {
  readonly managers: readonly string[];
  /** 0.5.0 does not say so. */
  readonly knowsTables?: true;
}

/** The first line of each stream. */
type Opening = (Question | { readonly kind: 'etcd' }) & { readonly incarnation: number };
type Answer = { readonly answer: unknown } | Refusal;

interface Refusal {
  readonly refused: string;
  readonly incarnation: number;
  /** By node ID. A majority may be missing only because managers have moved at once, and do not find each other. */
  readonly addresses?: Readonly<Record<string, string>> | undefined;
}

export interface PeersOptions {
  readonly nodeId: string;
  readonly network: PeerNetwork;
  readonly sockets: SocketDirectory;
  readonly logger: Logger;
  readonly incarnation: () => number;
  readonly answer: (nodeId: string, question: Question) => Promise<unknown>;
  /** Called when a manager belongs to a later incarnation of this cluster. */
  readonly onSuperseded: () => void;
}

/** Times are those of `performance.now()`. */
interface Activity {
  readonly since: number;
  /** When raft's messages were asked for or last arrived. Undefined if the connection brings none. */
  delivered: number | undefined;
}

interface Peer {
  readonly server: Server;
  /** The connections between its etcd and this one. BOUNDED like all streams. */
  readonly streams: Map<Duplex, Activity>;
  /** When it last sent more than a probe or keep-alive. */
  heard: number;
  /** When an outage last ended one of its connections. */
  broken: number;
}

/**
 * Connects the managers' etcds. Each other manager has a socket here, which etcd uses as its address. Connections to it continue
 * over the managers' network, and end at the other manager's etcd.
 */
export class Peers implements Disposable {
  /** Called when the last connection to a manager's etcd has closed. */
  onDisconnected: (() => void) | undefined;
  readonly #options: PeersOptions;
  /** BOUNDED by the managers. */
  readonly #peers = new Map<string, Peer>();
  /** BOUNDED by what etcd opens, about ten for each manager. */
  readonly #streams = new Set<Duplex>();
  readonly #stopListening: () => void;
  readonly #timer: Disposable;
  readonly #ended = new AbortController();

  constructor(options: PeersOptions) {
    this.#options = options;
    // After a pause of this process, what has arrived meanwhile is read first.
    this.#timer = everyTick(checkMs, () => setImmediate(() => this.#replaceSilent()));
    this.#stopListening = options.network.onStream((nodeId, stream) => {
      this.#keep(stream);
      this.#accept(nodeId, stream).catch((error: unknown) => {
        options.logger.debug({ nodeId, error: errorText(error) }, 'a manager’s stream ended early');
        stream.destroy();
      });
    });
  }

  /** Opens a socket for each of these managers, and closes all others. */
  setManagers(nodeIds: readonly string[]): void {
    const { nodeId: own, sockets, logger } = this.#options;
    for (const [nodeId, { server }] of this.#peers) {
      if (nodeIds.includes(nodeId)) continue;
      server.close();
      this.#peers.delete(nodeId);
    }
    for (const nodeId of nodeIds) {
      if (nodeId === own || this.#peers.has(nodeId)) continue;
      const server = createServer((socket) => {
        this.#keep(socket);
        this.#forward(nodeId, socket).catch((error: unknown) => {
          logger.debug({ nodeId, error: errorText(error) }, 'a manager’s etcd is not reachable');
          socket.destroy();
        });
      });
      server.on('error', (error) => logger.error({ err: error, nodeId }, 'cannot connect the managers’ etcds'));
      rmSync(join(sockets.path, peerSocket(nodeId)), { force: true });
      server.listen(sockets.socket(peerSocket(nodeId)));
      this.#peers.set(nodeId, { server, streams: new Map(), heard: -Infinity, broken: -Infinity });
    }
  }

  /** @returns the milliseconds since this manager's etcd last sent more than a probe or keep-alive. */
  silence(nodeId: string): number {
    return performance.now() - (this.#peers.get(nodeId)?.heard ?? -Infinity);
  }

  /** @returns whether this manager's etcd is connected, and has sent something within the last `milliseconds`. */
  heard(nodeId: string, milliseconds: number): boolean {
    return this.silence(nodeId) < milliseconds && this.#peers.get(nodeId)?.streams.size !== 0;
  }

  /** @returns the answer. @throws SkeinError Unavailable if the manager refuses or cannot be reached. */
  async ask(nodeId: string, question: Question, signal: AbortSignal): Promise<unknown> {
    const { stream, answer } = await this.#open(nodeId, question, AbortSignal.any([this.#ended.signal, signal]));
    stream.destroy();
    return answer;
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
    this.#timer[Symbol.dispose]();
    this.#stopListening();
    this.setManagers([]);
    for (const stream of this.#streams) stream.destroy();
  }

  async #forward(nodeId: string, local: Duplex): Promise<void> {
    const { stream } = await this.#open(nodeId, { kind: 'etcd' }, this.#ended.signal);
    // etcd may have given up meanwhile.
    if (local.destroyed) return void stream.destroy();
    const activity = this.#join(nodeId, local, stream);
    local.on('data', (request: Buffer) => {
      if (request.toString('latin1', 0, streamRequest.length) === streamRequest) activity.delivered = performance.now();
    });
  }

  async #open(
    nodeId: string,
    opening: Question | { readonly kind: 'etcd' },
    signal: AbortSignal,
  ): Promise<{ stream: Duplex; answer: unknown }> {
    const { network, incarnation, onSuperseded } = this.#options;
    const connecting = AbortSignal.any([signal, AbortSignal.timeout(connectTimeoutMs)]);
    const stream = await network.connect(nodeId, connecting);
    this.#keep(stream);
    try {
      const waiting = AbortSignal.any([signal, AbortSignal.timeout(answerTimeoutMs)]);
      stream.write(`${JSON.stringify({ ...opening, incarnation: incarnation() } satisfies Opening)}\n`);
      const answer = JSON.parse(await unlessAborted(readLine(stream), waiting)) as Answer;
      if ('answer' in answer) return { stream, answer: answer.answer };
      if (answer.incarnation > incarnation()) onSuperseded();
      for (const [other, address] of Object.entries(answer.addresses ?? {}))
        if (this.#peers.has(other)) network.suggest?.(other, address);
      throw new SkeinError('Unavailable', answer.refused);
    } catch (error) {
      stream.destroy();
      throw error;
    }
  }

  async #accept(nodeId: string, stream: Duplex): Promise<void> {
    const { incarnation, network, sockets, nodeId: own, answer, onSuperseded } = this.#options;
    const waiting = AbortSignal.any([this.#ended.signal, AbortSignal.timeout(answerTimeoutMs)]);
    const opening = JSON.parse(await unlessAborted(readLine(stream), waiting)) as Opening;
    const reply = (line: Answer) => stream.write(`${JSON.stringify(line)}\n`);
    if (opening.incarnation !== incarnation()) {
      reply({ refused: 'this manager belongs to another incarnation of the swarm', incarnation: incarnation() });
      stream.end();
      if (opening.incarnation > incarnation()) onSuperseded();
    } else if (opening.kind === 'etcd' && !this.#peers.has(nodeId)) {
      reply({ refused: `${nodeId} is not a manager of this swarm`, incarnation: incarnation() });
      stream.end();
    } else if (opening.kind === 'etcd') {
      const local = connect(sockets.socket(peerSocket(own)));
      this.#keep(local);
      reply({ answer: null });
      this.#join(nodeId, local, stream);
    } else {
      try {
        reply({ answer: (await answer(nodeId, opening)) ?? null });
      } catch (error) {
        const addresses = this.#peers.has(nodeId) ? network.learnedAddresses?.() : undefined;
        reply({ refused: errorText(error), incarnation: incarnation(), addresses });
      }
      stream.end();
    }
  }

  /** Passes everything on in both directions, until one side ends. */
  #join(nodeId: string, local: Duplex, remote: Duplex): Activity {
    const activity: Activity = { since: performance.now(), delivered: undefined };
    let streams = this.#peers.get(nodeId)?.streams;
    streams?.set(remote, activity);
    remote.once('close', () => {
      streams?.delete(remote);
      if (streams?.size === 0) this.onDisconnected?.();
    });
    remote.on('data', (data: Buffer) => {
      const peer = this.#peers.get(nodeId);
      if (peer === undefined) return;
      // A connection outlasts a moment in which its manager is not listed.
      if (streams !== peer.streams && !remote.destroyed) streams = peer.streams.set(remote, activity);
      const now = performance.now();
      if (!isRoutine(data)) peer.heard = now;
      if (activity.delivered !== undefined) activity.delivered = now;
      for (const [stream, { delivered = Infinity }] of peer.streams)
        if (delivered < peer.broken && now - delivered >= behindMs) stream.destroy();
    });
    remote.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      const peer = this.#peers.get(nodeId);
      if (peer && outageCodes.includes(code)) peer.broken = performance.now();
    });
    local.pipe(remote);
    remote.pipe(local);
    local.once('close', () => remote.destroy());
    remote.once('close', () => local.destroy());
    return activity;
  }

  /** Closes the connections of silent managers, so that the etcds open new ones. */
  #replaceSilent(): void {
    const latest = performance.now() - silentMs;
    for (const { heard, streams } of this.#peers.values())
      if (heard <= latest) for (const [stream, { since }] of streams) if (since <= latest) stream.destroy();
  }

  #keep(stream: Duplex): void {
    this.#streams.add(stream);
    stream.on('error', (error) => this.#options.logger.debug({ error: errorText(error) }, 'a manager’s stream failed'));
    stream.once('close', () => this.#streams.delete(stream));
  }
}
