/** The HTTP server: sockets, common headers, errors, upgraded connections and shutdown. */
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  ServerResponse,
  STATUS_CODES,
} from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex, Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { errorText, SkeinError } from '../common/index.ts';
import { RequestBody, splitBody } from './body.ts';
import { httpStatus } from './errors.ts';
import { stringify } from './json.ts';
import { answerAsManager, checkForwarded, notLeaderHeader } from './leader.ts';
import { apiVersion, createRouter, parseTarget, type Router } from './router.ts';
import { allRoutes } from './routes/index.ts';
import { claimSocket, listen, shareSocket } from './socket.ts';
import { write } from './streams.ts';
import type { Call, Engine, EngineOptions, EngineServer, Reply, StreamFailure, TcpListener } from './types.ts';
import { publishClusterEvents } from './views/cluster-events.ts';
import { refuseWebPages } from './web-pages.ts';

/** How long close() waits for requests in progress before it closes their connections. */
const closeGraceMs = 2_000;
/** Maximum connections per listener; each attached client holds one. */
const maxConnections = 4_096;
/** How long a client may take to send the headers of a request. */
const headersTimeoutMs = 60_000;

/** Where a request comes from. */
interface Origin {
  /** Throws if the listener does not accept requests with these headers. */
  readonly admit: (headers: IncomingHttpHeaders) => void;
  /** Whether another manager passes its requests on. */
  readonly isForwarded: boolean;
}

/**
 * Serves the Docker Engine API.
 * @throws SkeinError FailedPrecondition if another daemon is listening on the socket; errors of listen(2).
 */
export async function startEngine(options: EngineOptions): Promise<EngineServer> {
  const dispatcher = new Dispatcher(options);
  if (options.socketDescriptor === undefined) await claimSocket(options.socketPath);
  const servers: Server[] = [];
  try {
    return await openServers(options, dispatcher, servers);
  } catch (error) {
    // If one address is in use, the other servers would keep a process running that serves nothing.
    await dispatcher.close(servers);
    throw error;
  }
}

/** @param servers receives each server before it listens. */
async function openServers(options: EngineOptions, dispatcher: Dispatcher, servers: Server[]): Promise<EngineServer> {
  servers.push(dispatcher.createServer({ admit: () => {}, isForwarded: false }));
  const failed = (error: Error): void => options.logger.warn({ error: error.message }, 'API listener error');
  const { socketDescriptor: fd, socketPath: path } = options;
  await listen(servers[0] as Server, fd === undefined ? { path } : { fd }, failed);
  shareSocket(options.socketPath, options.socketGroup);
  let port: number | undefined;
  for (const { host, port: wanted, tls } of options.tcp ?? []) {
    // Web pages have no client certificate.
    const admit = tls?.ca === undefined ? refuseWebPages : () => {};
    const server = dispatcher.createServer({ admit, isForwarded: false }, tls);
    servers.push(server);
    await listen(server, { host, port: wanted }, failed);
    port ??= (server.address() as AddressInfo).port;
  }
  const metrics = options.metrics && (await import('./metrics/index.ts')).createMetricsServer(options);
  if (metrics !== undefined && options.metrics !== undefined) {
    servers.push(metrics);
    await listen(metrics, options.metrics, failed);
    options.logger.info(options.metrics, 'serving metrics');
  }
  const metricsPort = (metrics?.address() as AddressInfo | undefined)?.port;
  const forwarded = dispatcher.createServer({ admit: () => {}, isForwarded: true });
  servers.push(forwarded);
  options.swarm.onEngineConnection((connection) => forwarded.emit('connection', connection));
  const stopEvents = publishClusterEvents(options);
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    stopEvents();
    closing ??= dispatcher.close(servers);
    return closing;
  };
  return { socketPath: options.socketPath, port, metricsPort, close, [Symbol.asyncDispose]: close };
}

class Dispatcher {
  readonly #engine: Engine;
  readonly #router: Router;
  readonly #headersTimeoutMs: number;
  /** One per request in progress; aborted when its client hangs up or the server closes. Bounded by maxConnections. */
  readonly #underWay = new Set<AbortController>();
  /** Connections that have left HTTP, which the server no longer tracks. Bounded by maxConnections. */
  readonly #upgraded = new Set<Socket>();

  constructor(engine: Omit<EngineOptions, 'socketPath' | 'tcp'>) {
    this.#engine = engine;
    this.#headersTimeoutMs = engine.headersTimeoutMs ?? headersTimeoutMs;
    this.#router = createRouter(allRoutes(engine));
  }

  createServer(origin: Origin, tls?: TcpListener['tls']): Server {
    const answer = (request: IncomingMessage, response: ServerResponse): void => {
      void this.#answer(request, response, request, origin, undefined);
    };
    const options = {
      // Uploading an image may take long. headersTimeout must be explicit: Node derives it from this value.
      requestTimeout: 0,
      headersTimeout: this.#headersTimeoutMs,
      connectionsCheckingInterval: this.#headersTimeoutMs / 2,
      // As with dockerd, idle connections stay open, so that no client sends a request just as its connection closes.
      keepAliveTimeout: 0,
      // TCP keep-alive detects dead clients.
      keepAlive: true,
    };
    const server = tls
      ? createSecureServer({ ...options, ...tls, requestCert: tls.ca !== undefined }, answer)
      : createServer(options, answer);
    server.maxConnections = maxConnections;
    server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      void this.#upgrade(request, socket as Socket, head, origin);
    });
    server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
      this.#engine.logger.debug({ error: error.message }, 'bad request');
      const status = clientErrorStatus(error.code);
      if (socket.writable) socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`);
      else socket.destroy();
    });
    return server;
  }

  async close(servers: readonly Server[]): Promise<void> {
    for (const answer of this.#underWay) answer.abort();
    const closed = servers.map(
      (server) =>
        new Promise<void>((resolve) => {
          server.close(() => resolve());
          server.closeIdleConnections();
        }),
    );
    const cut = setTimeout(() => {
      for (const server of servers) server.closeAllConnections();
      for (const socket of this.#upgraded) socket.destroy();
    }, closeGraceMs);
    await Promise.all(closed);
    clearTimeout(cut);
    for (const socket of this.#upgraded) socket.destroy();
  }

  /** Handles a request with an `Upgrade` header. It has its own response object, so that errors are plain HTTP. */
  async #upgrade(request: IncomingMessage, socket: Socket, head: Buffer, origin: Origin): Promise<void> {
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    this.#upgraded.add(socket);
    socket.once('close', () => this.#upgraded.delete(socket));
    socket.on('error', (error) => this.#engine.logger.debug({ error: error.message }, 'connection failed'));
    response.assignSocket(socket);
    response.once('finish', () => socket.end());
    try {
      const { body, rest } = await splitBody(request, head);
      await this.#answer(request, response, body, origin, { socket, rest });
    } catch (error) {
      this.#sendError(request, response, error);
    }
  }

  async #answer(
    request: IncomingMessage,
    response: ServerResponse,
    source: Readable,
    { admit, isForwarded }: Origin,
    upgrade: { socket: Socket; rest: Buffer } | undefined,
  ): Promise<void> {
    const underWay = new AbortController();
    const { signal } = underWay;
    this.#underWay.add(underWay);
    // A response whose socket was detached never emits `close`.
    const connection = upgrade?.socket ?? response;
    connection.once('close', () => {
      this.#underWay.delete(underWay);
      if (!response.writableFinished) underWay.abort();
    });
    response.setHeader('Api-Version', apiVersion);
    response.setHeader('Ostype', 'linux');
    response.setHeader('Server', `Skein/${this.#engine.version.version} (linux)`);
    try {
      admit(request.headers);
      const target = parseTarget(request.url ?? '/');
      const body = new RequestBody(request.headers, source);
      const { route, parameters } = this.#router.find(request.method ?? 'GET', target.path);
      const call: Call = {
        ...target,
        method: route.method,
        parameters,
        headers: request.headers,
        signal,
        isForwarded,
        json: () => body.json(),
        body: () => body.stream(),
      };
      if (isForwarded) checkForwarded(call);
      const reply = await answerAsManager(this.#engine.swarm, route.handler, call, { url: request.url ?? '/', body });
      await this.#send(reply, response, signal, upgrade);
    } catch (error) {
      if (signal.aborted) response.destroy();
      else this.#sendError(request, response, error);
    }
  }

  async #send(
    reply: Reply,
    response: ServerResponse,
    signal: AbortSignal,
    upgrade: { socket: Socket; rest: Buffer } | undefined,
  ): Promise<void> {
    switch (reply.kind) {
      case 'json':
        response.writeHead(reply.status, { 'Content-Type': 'application/json', ...reply.headers });
        response.end(`${stringify(reply.value)}\n`);
        return;
      case 'text':
        response.writeHead(reply.status, { 'Content-Type': 'text/plain; charset=utf-8', ...reply.headers });
        response.end(reply.text);
        return;
      case 'empty':
        response.writeHead(reply.status, reply.headers);
        response.end();
        return;
      case 'forwarded':
        response.writeHead(reply.response.statusCode ?? 502, endToEnd(reply.response.headers));
        response.flushHeaders();
        await pipeline(reply.response, response, { signal }).catch((error: unknown) => {
          if (!signal.aborted) throw error;
        });
        return;
      case 'hijack':
        if (upgrade !== undefined) {
          await this.#hijack(reply, response, signal, upgrade);
          return;
        }
        break;
    }
    // Nothing else reads this connection, so read it here to notice when the client hangs up.
    upgrade?.socket.once('end', () => response.destroy()).resume();
    response.writeHead(200, { 'Content-Type': reply.contentType, ...(reply.kind === 'stream' && reply.headers) });
    response.flushHeaders();
    await this.#reportFailure(reply.write(response, signal), reply.failure, response, signal);
    response.end();
  }

  /** The status has been sent, so an error after that can only be reported within the stream. */
  async #reportFailure(
    work: Promise<void>,
    failure: StreamFailure | undefined,
    target: Writable,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (signal.aborted || failure === undefined) throw error;
      this.#engine.logger.debug({ error: errorText(error) }, 'a stream ended with an error');
      await write(target, failure(error), signal);
    }
  }

  async #hijack(
    reply: Reply & { kind: 'hijack' },
    response: ServerResponse,
    signal: AbortSignal,
    { socket, rest }: { socket: Socket; rest: Buffer },
  ): Promise<void> {
    response.detachSocket(socket);
    socket.write(
      `HTTP/1.1 101 UPGRADED\r\nContent-Type: ${reply.contentType}\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nApi-Version: ${apiVersion}\r\nOstype: linux\r\n\r\n`,
    );
    if (rest.length > 0) socket.unshift(rest);
    try {
      await this.#reportFailure(reply.session(socket, signal), reply.failure, socket, signal);
    } catch (error) {
      this.#engine.logger.warn({ error: errorText(error) }, 'exec or attach session failed');
    } finally {
      // A client that never closes its side would keep the connection open.
      socket.end(() => {
        const cut = setTimeout(() => socket.destroy(), closeGraceMs);
        socket.once('close', () => clearTimeout(cut));
      });
    }
  }

  /** Reports an error to the client, or closes the connection if the answer has already begun. */
  #sendError(request: IncomingMessage, response: ServerResponse, error: unknown): void {
    const status = httpStatus(error);
    const level = error instanceof SkeinError ? 'debug' : 'error';
    this.#engine.logger[level](
      { method: request.method, url: request.url, status, error: errorText(error) },
      'request failed',
    );
    if (response.headersSent || response.destroyed) {
      response.destroy();
      return;
    }
    if (status === 304) {
      response.writeHead(status).end();
      return;
    }
    response.writeHead(status, { 'Content-Type': 'application/json', ...notLeaderHeader(error) });
    response.end(`${stringify({ message: errorText(error) })}\n`);
  }
}

/** @returns the headers without those that concern a single connection (RFC 9110, 7.6.1). */
function endToEnd({
  connection: _c,
  'keep-alive': _k,
  'transfer-encoding': _t,
  ...headers
}: IncomingHttpHeaders): IncomingHttpHeaders {
  return headers;
}

/**
 * @param code of an error from Node's HTTP parser. Go's clients silently close an idle connection that receives 408.
 */
function clientErrorStatus(code: string | undefined): number {
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return 408;
  return code === 'HPE_HEADER_OVERFLOW' ? 431 : 400;
}
