import { once } from 'node:events';
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import {
  Code,
  ConnectError,
  type ConnectRouter,
  type ContextValues,
  createConnectRouter,
  type Interceptor,
} from '@connectrpc/connect';
import type { UniversalHandler, UniversalServerResponse } from '@connectrpc/connect/protocol';
import { errorText, type Logger } from '../../../base/index.ts';
import { noteRead } from '../../../base/network/receive-window.ts';
import { connectCode, managerRole } from '../../identity/index.ts';
import type { CallBudget, CallShare } from './call-budget.ts';
import { refuse, webHeaders } from './grpc-headers.ts';
import { MessageMeter } from './message-meter.ts';
import { peerKey } from './peer.ts';

/** Largest accepted message (swarmkit manager: gRPC's default). */
const readMaxBytes = 4 * 1024 * 1024;
/** Calls that write to the store wait for the disk, so each counts as several calls. */
const writeCost = 5;
const writers: ReadonlySet<string> = new Set([
  '/docker.swarmkit.v1.NodeCA/IssueNodeCertificate',
  '/docker.swarmkit.v1.Dispatcher/Session',
  '/docker.swarmkit.v1.ResourceAllocator/AttachNetwork',
  '/docker.swarmkit.v1.ResourceAllocator/DetachNetwork',
]);

/**
 * So many calls of each queue start in one turn of the event loop. After a leader's death, hundreds come at once. In a long turn,
 * Node.js accepts only one connection, and the other managers do not hear the new leader. Only a new session has a deadline.
 */
const perTurn = { sessions: 16, streams: 1 } as const;
const queues: ReadonlyMap<string, keyof typeof perTurn> = new Map([
  ['/docker.swarmkit.v1.Dispatcher/Session', 'sessions'],
  ['/docker.swarmkit.v1.Dispatcher/Assignments', 'streams'],
  ['/docker.swarmkit.v1.LogBroker/ListenSubscriptions', 'streams'],
]);

/** Every call ends with it, so it is made only once. */
const endedByClient = new ConnectError('call ended by the client', Code.Canceled);

export interface GrpcCallsOptions {
  readonly interceptors: Interceptor[];
  readonly routes: (router: ConnectRouter) => void;
  readonly logger: Logger;
}

/** Answers calls. */
export interface CallHandler {
  /** Answers one call. Never rejects. */
  serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller): Promise<void>;
}

/** The party that makes a call, and its budget. */
export interface Caller {
  readonly budget: CallBudget;
  readonly contextValues: () => ContextValues;
}

/**
 * Serves gRPC calls on HTTP/2 streams. Connect's adapter for Node.js does not limit what callers can make it buffer,
 * and never ends a handler whose client disconnects without reading the answer.
 */
export class GrpcCalls implements CallHandler {
  readonly #logger: Logger;
  readonly #handlers: ReadonlyMap<string, UniversalHandler>;
  /** When the last call of each queue starts, with the number of started calls. BOUNDED by the call limits. */
  readonly #lastTurns = { sessions: Promise.resolve(0), streams: Promise.resolve(0) };

  constructor({ interceptors, routes, logger }: GrpcCallsOptions) {
    this.#logger = logger;
    const router = createConnectRouter({ interceptors, grpcWeb: false, connect: false, readMaxBytes });
    routes(router);
    this.#handlers = new Map(router.handlers.map((handler) => [handler.requestPath, handler]));
  }

  serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller): Promise<void> {
    return withinBudget(stream, headers, caller, this.#logger, (share) => this.#answer(stream, headers, caller, share));
  }

  async #answer(
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    { contextValues }: Caller,
    share: CallShare,
  ): Promise<void> {
    const path = headers[':path'] ?? '';
    const handler = this.#handlers.get(path);
    if (handler === undefined) return refuse(stream, Code.Unimplemented, 'unknown service or method');
    const ended = new AbortController();
    stream.once('close', () => ended.abort(endedByClient));
    if (share.waitMs > 0) await sleep(share.waitMs, undefined, { signal: ended.signal });
    const values = contextValues();
    const queue = queues.get(path);
    // Strangers and ended calls must not use up the turns.
    if (queue && values.get(peerKey).subject) {
      this.#lastTurns[queue] = this.#lastTurns[queue].then((started) => {
        if (stream.destroyed) return started;
        return (started + 1) % perTurn[queue] === 0 ? nextTurn(started + 1) : started + 1;
      });
      await this.#lastTurns[queue];
      if (stream.destroyed) return;
    }
    const response = await handler({
      httpVersion: '2.0',
      method: headers[':method'] ?? '',
      // Clients send any authority, or none.
      url: new URL(path, `https://${managerRole}`).href,
      header: webHeaders(headers),
      body: requestBody(stream, share, handler.method.methodKind),
      signal: ended.signal,
      contextValues: values,
    });
    await respond(stream, response, ended.signal);
  }
}

/** Runs `answer` with a share of the caller's budget, which it keeps until the call has ended. Never rejects. */
export async function withinBudget(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  { budget }: Caller,
  logger: Logger,
  answer: (share: CallShare) => Promise<void>,
): Promise<void> {
  // Without a listener, a client's reset would end the process.
  stream.on('error', (error) => logger.debug({ err: error }, 'call ended early'));
  // The client may have reset the stream already (rapid reset, CVE-2023-44487).
  if (stream.closed || stream.destroyed) return;
  const share = budget.enter(writers.has(headers[':path'] ?? '') ? writeCost : 1);
  // gRPC clients retry a refused call.
  if (share === undefined) return stream.close(constants.NGHTTP2_REFUSED_STREAM);
  try {
    await answer(share);
  } catch (error) {
    if (!stream.closed) logger.error({ err: error, path: headers[':path'] }, 'call failed');
    stream.close(constants.NGHTTP2_INTERNAL_ERROR);
  } finally {
    if (!stream.closed) await once(stream, 'close').catch(() => {});
    share.release();
  }
}

/** Passes on the request's bytes, and counts those that the handler still holds. */
async function* requestBody(
  stream: ServerHttp2Stream,
  share: CallShare,
  kind: UniversalHandler['method']['methodKind'],
): AsyncGenerator<Uint8Array> {
  const meter = new MessageMeter();
  const chunks: AsyncIterable<Buffer> = stream.iterator({ destroyOnReturn: false });
  for await (const chunk of chunks) {
    try {
      share.receive(chunk.length);
    } catch (error) {
      throw new ConnectError(errorText(error), connectCode(error));
    }
    meter.add(chunk);
    noteRead(stream, chunk.length);
    yield chunk;
    // When a handler of a client stream reads on, it has finished the previous messages.
    if (kind === 'client_streaming' || kind === 'bidi_streaming') share.keep(meter.unfinishedBytes);
  }
}

/** Sends headers, messages and trailers, at the client's pace. */
async function respond(
  stream: ServerHttp2Stream,
  { status, header, body, trailer }: UniversalServerResponse,
  signal: AbortSignal,
): Promise<void> {
  let opened = false;
  const open = (): void => {
    if (opened) return;
    opened = true;
    stream.respond({ ':status': status, ...nodeHeaders(header) }, { waitForTrailers: true });
  };
  stream.once('wantTrailers', () => stream.sendTrailers(nodeHeaders(trailer)));
  for await (const chunk of body ?? []) {
    if (signal.aborted) return;
    // Handlers may set headers until their first message.
    open();
    if (stream.write(chunk)) continue;
    await once(stream, 'drain', { signal }).catch(() => {});
    if (signal.aborted) return;
  }
  if (signal.aborted) return;
  open();
  stream.end();
}

function nodeHeaders(headers: Headers | undefined): Record<string, string> {
  return Object.fromEntries(headers ?? []);
}
