import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { Code } from '@connectrpc/connect';
import { errorText, type Logger, retryMs, SkeinError } from '../../../base/index.ts';
import { noteRead, ReceiveWindow } from '../../../base/network/receive-window.ts';
import { managerRole } from '../../identity/index.ts';
import { leaderTimeoutMs } from '../../replication/index.ts';
import { forwardedIdentity, isForwarded } from './authorization.ts';
import { managerWindowBytes } from './connections.ts';
import { type Caller, type CallHandler, withinBudget } from './grpc-calls.ts';
import { grpcStatus, refuse } from './grpc-headers.ts';
import { peerKey } from './peer.ts';

/** One connection carries the calls of all nodes that are connected to this manager. */
const sessionMemoryMegabytes = 512;
const mostStreams = 20_000;

/** Where a call is answered: by this manager's own services, or by another manager. */
export type CallTarget = CallHandler | { readonly nodeId: string };

export interface ForwarderOptions {
  /** @returns this manager's own services while it leads. */
  readonly own?: () => CallHandler | undefined;
  /** @returns who leads. Waits for a leader until the signal aborts. @throws SkeinError without one. */
  readonly target: (signal: AbortSignal) => Promise<CallTarget>;
  /** Opens a connection for gRPC to another manager. */
  readonly connect: (nodeId: string, signal: AbortSignal) => Promise<TLSSocket>;
  readonly logger: Logger;
}

/**
 * Answers the calls that only the leader can answer. If that is another manager, their streams are passed on to it, as
 * swarmkit does: nodes notice no difference. A call that was sent is never repeated.
 */
export class Forwarder implements CallHandler, Disposable {
  readonly #options: ForwarderOptions;
  #link: { readonly nodeId: string; readonly session: Promise<ClientHttp2Session> } | undefined;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  async serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller): Promise<void> {
    const own = this.#options.own?.();
    if (own) return own.serve(stream, headers, caller);
    const ended = new AbortController();
    stream.once('close', () => ended.abort());
    stream.once('error', () => ended.abort());
    let found: CallHandler | ClientHttp2Session;
    try {
      const signal = AbortSignal.any([ended.signal, AbortSignal.timeout(leaderTimeoutMs)]);
      found = await this.#find(signal, isForwarded(headers));
    } catch (error) {
      if (!ended.signal.aborted) refuse(stream, Code.Unavailable, errorText(error));
      return;
    }
    if ('serve' in found) return found.serve(stream, headers, caller);
    const session = found;
    await withinBudget(stream, headers, caller, this.#options.logger, async ({ waitMs }) => {
      if (waitMs > 0) await sleep(waitMs, undefined, { signal: ended.signal }).catch(() => {});
      if (ended.signal.aborted) return;
      const identity = forwardedIdentity(caller.contextValues().get(peerKey));
      if (session.closed || session.destroyed)
        refuse(stream, Code.Unavailable, 'the connection to the leader was lost');
      else pass(stream, session.request({ ...headers, ...identity, ':authority': managerRole }));
    });
  }

  /** Ends the calls that were passed on to another manager than `leaderId`: if its host is gone, nobody would answer them. */
  reset(leaderId?: string): void {
    const link = this.#link;
    if (link === undefined || link.nodeId === leaderId) return;
    this.#link = undefined;
    void link.session.then((session) => session.destroy()).catch(() => {});
  }

  [Symbol.dispose](): void {
    this.reset();
  }

  /**
   * Repeats until a connection is open or `target` gives up: nothing was sent yet.
   * @param isLast refuses another manager: a call that was passed on twice would seem to be that of the manager in between.
   */
  async #find(signal: AbortSignal, isLast: boolean): Promise<CallHandler | ClientHttp2Session> {
    for (;;) {
      const target = await this.#options.target(signal);
      if ('serve' in target) return target;
      if (isLast) throw new SkeinError('Unavailable', 'this manager does not lead the swarm');
      try {
        return await this.#session(target.nodeId);
      } catch (error) {
        this.#options.logger.debug({ leader: target.nodeId, error: errorText(error) }, 'cannot reach the leader');
        await sleep(retryMs.quick);
      }
    }
  }

  #session(nodeId: string): Promise<ClientHttp2Session> {
    if (this.#link?.nodeId === nodeId) return this.#link.session;
    this.reset();
    const link = { nodeId, session: this.#open(nodeId) };
    this.#link = link;
    const forget = (): void => {
      if (this.#link === link) this.#link = undefined;
    };
    link.session.then((session) => session.once('close', forget), forget);
    return link.session;
  }

  async #open(nodeId: string): Promise<ClientHttp2Session> {
    const socket = await this.#options.connect(nodeId, new AbortController().signal);
    const session = connect(`https://${managerRole}`, {
      createConnection: () => socket,
      maxSessionMemory: sessionMemoryMegabytes,
      peerMaxConcurrentStreams: mostStreams,
    });
    session.on('error', (error) => this.#options.logger.debug({ error: error.message }, 'connection to the leader'));
    await new Promise<void>((resolve, reject) => {
      session.once('connect', () => resolve());
      session.once('close', () => reject(new Error('connection closed')));
    });
    session.setLocalWindowSize(managerWindowBytes);
    ReceiveWindow.attach(session);
    return session;
  }
}

/** Connects a caller's stream with that of the leader, in both directions, until either ends. */
function pass(stream: ServerHttp2Stream, request: ClientHttp2Stream): void {
  let trailers: IncomingHttpHeaders = grpcStatus(Code.Unavailable, 'the connection to the leader was lost');
  let responded = false;
  request.on('response', (headers, flags) => {
    responded = true;
    if (stream.closed || stream.destroyed) return;
    const endStream = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0;
    stream.respond({ ...headers }, endStream ? { endStream } : { waitForTrailers: true });
    if (endStream) return;
    request.pipe(stream, { end: false });
    request.on('data', (chunk: Buffer) => noteRead(request, chunk.length));
  });
  request.on('trailers', (received) => {
    trailers = received;
  });
  request.on('error', () => {}); // 'close' follows.
  request.once('close', () => {
    if (stream.closed || stream.destroyed) return;
    if (responded) stream.end();
    else refuse(stream, Code.Unavailable, 'the leader did not answer');
  });
  request.once('end', () => stream.end());
  stream.once('wantTrailers', () => stream.sendTrailers({ ...trailers }));
  stream.once('close', () => request.close(constants.NGHTTP2_CANCEL));
  stream.pipe(request);
  stream.on('data', (chunk: Buffer) => noteRead(stream, chunk.length));
}
