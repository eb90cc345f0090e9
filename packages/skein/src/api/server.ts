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
import { type Duplex, Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { TLSSocket } from 'node:tls';
import type { ErrorAnswer } from '../base/engine-api/index.ts';
import { errorText, jsonText, SkeinError } from '../base/index.ts';
import { Admitted, serveGrants } from './access/index.ts';
import { answer, type Client } from './answer.ts';
import { RequestBody } from './body.ts';
import { httpStatus, invalid } from './errors.ts';
import { checkForwarded, forwardedRole, notLeaderHeader } from './leader.ts';
import { serveDisk } from './node-disk.ts';
import { serveRelays } from './relay.ts';
import { apiVersion, createRouter, type Router } from './router.ts';
import { allRoutes } from './routes/index.ts';
import { ApiRequest, Handover, type ParserError } from './sessions.ts';
import { claimSocket, listen, shareSocket } from './socket.ts';
import { StackDeployments } from './stack-deployments.ts';
import { rawStream, write } from './streams.ts';
import type { Call, Engine, EngineOptions, EngineServer, Reply, Route, StreamFailure, TcpListener } from './types.ts';
import { readUrl } from './url.ts';
import { publishClusterEvents } from './views/cluster-events.ts';
import { refuseWebPages } from './web-pages.ts';
import { forwardedName, nameOf } from './who.ts';

/** How long close() waits for requests in progress before it closes their connections. */
const closeGraceMs = 2_000;
/** Maximum connections per listener; each attached client holds one. */
const maxConnections = 4_096;
/** How long a client may take to send the headers of a request. */
const headersTimeoutMs = 60_000;
/** Largest request line and headers, as in Go. dockerode repeats a request's body in its URL. */
const maxHeaderBytes = 1024 * 1024 + 4096;
/** Routes without a body of their own take parameters from a form as well (Go: Request.ParseForm). */
const formPath = /^\/(containers\/[^/]+\/(kill|stop|restart|rename|resize|wait)|images\/.+\/tag|[a-z]+\/prune)$/;

/** Where a request comes from. */
interface Origin {
  readonly client: Client;
  /** Throws if the listener does not accept requests with these headers. */
  readonly admit?: ((headers: IncomingHttpHeaders) => void) | undefined;
  /** Whether another manager passes its requests on. */
  readonly isForwarded?: boolean;
  /** Accepts lines that end without a carriage return, as Go does for `echo … | nc -U`. */
  readonly isLenient?: boolean;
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
  servers.push(dispatcher.createServer({ client: { via: options.socketPath }, isLenient: true }));
  const failed = (error: Error): void => options.logger.warn({ error: error.message }, 'API listener error');
  const { socketDescriptor: fd, socketPath: path } = options;
  await listen(servers[0] as Server, fd === undefined ? { path } : { fd }, failed);
  shareSocket(options.socketPath, options.socketGroup);
  const serveSide = async (name: string, side: number): Promise<void> => {
    const server = dispatcher.createServer({ client: sideClient(options, name), isLenient: name === 'docker' });
    servers.push(server);
    await listen(server, { fd: side }, failed);
  };
  for (const [name, side] of Object.entries(options.sideSockets ?? {})) await serveSide(name, side);
  let port: number | undefined;
  for (const { host, port: wanted, tls } of options.tcp ?? []) {
    // Web pages have no client certificate.
    const admit = tls?.ca === undefined ? refuseWebPages : undefined;
    const server = dispatcher.createServer({ client: { via: `tcp://${host}:${wanted}` }, admit }, tls);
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
  const forwarded = dispatcher.createServer({ client: { via: 'a manager', isNode: true }, isForwarded: true });
  servers.push(forwarded);
  options.swarm.onEngineConnection((connection) => forwarded.emit('connection', connection));
  const relays = dispatcher.createServer({ client: { via: 'a node', isNode: true } });
  servers.push(relays);
  serveRelays(options, (connection, { nodeId, ...limits }) => {
    dispatcher.clients.set(connection, { via: nodeId, isNode: true, ...limits });
    relays.emit('connection', connection);
  });
  serveDisk(options);
  serveGrants(options);
  const stopEvents = publishClusterEvents(options);
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    stopEvents();
    closing ??= dispatcher.close(servers);
    return closing;
  };
  return { socketPath: options.socketPath, port, metricsPort, serveSide, close, [Symbol.asyncDispose]: close };
}

/** Proxies such as Portainer pass on the routes that they do not know, whoever asks. */
function refuseOwnRoutes({ host }: Engine, { path }: Route): void {
  if (path.startsWith('/skein/') && host.settings.limitsDockerSocket)
    throw new SkeinError(
      'PermissionDenied',
      `docker.sock does not serve Skein's own routes, such as ${path}: use /run/skein.sock`,
    );
}

const sideClient = (engine: Engine, name: string): Client =>
  name === 'docker'
    ? { via: 'docker.sock', check: (route) => refuseOwnRoutes(engine, route) }
    : { via: `${name}.sock`, role: { Role: 'read', Name: 'skein.socket', Logs: name === 'logs' } };

class Dispatcher {
  /** The connections whose client differs from that of their listener. */
  readonly clients = new WeakMap<Duplex, Client>();
  readonly #engine: Engine;
  readonly #router: Router;
  readonly #admitted: Admitted;
  readonly #headersTimeoutMs: number;
  /** One per request in progress; aborted when its client hangs up or the server closes. Bounded by maxConnections. */
  readonly #underWay = new Set<AbortController>();
  /** Connections that have left HTTP, which the server no longer tracks. Bounded by maxConnections. */
  readonly #upgraded = new Set<Socket>();
  readonly #deployments = new StackDeployments();
  readonly #handovers = new WeakMap<Duplex, Handover>();

  constructor(engine: Omit<EngineOptions, 'socketPath' | 'tcp'>) {
    this.#engine = engine;
    this.#admitted = new Admitted(engine);
    this.#headersTimeoutMs = engine.headersTimeoutMs ?? headersTimeoutMs;
    this.#router = createRouter(allRoutes(engine));
  }

  createServer(origin: Origin, tls?: TcpListener['tls']): Server {
    const serve = (request: IncomingMessage, response: ServerResponse): void => {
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
      maxHeaderSize: maxHeaderBytes,
      insecureHTTPParser: origin.isLenient ?? false,
      IncomingMessage: ApiRequest,
      shouldUpgradeCallback: (request: IncomingMessage): boolean => {
        this.#handovers.set(request.socket, new Handover(request, (handover) => void this.#upgrade(handover, origin)));
        return true;
      },
    };
    const server = tls
      ? createSecureServer({ ...options, ...tls, requestCert: tls.ca !== undefined }, serve)
      : createServer(options, serve);
    server.maxConnections = maxConnections;
    // Node would silently drop headers past its limit.
    server.maxHeadersCount = 0;
    // A client that closes its side after the request, as netcat does, still gets the answer.
    Object.assign(server, { httpAllowHalfOpen: true });
    server.on('upgrade', ({ socket }, stream, head) => this.#handovers.get(socket)?.upgraded(stream, head));
    server.on('clientError', (error: ParserError, socket) => {
      if (this.#handovers.get(socket)?.excuses(error)) return;
      this.#engine.logger.debug({ error: error.message }, 'bad request');
      if (socket.writable) socket.end(clientErrorAnswer(error));
      else socket.destroy();
    });
    return server;
  }

  async close(servers: readonly Server[]): Promise<void> {
    for (const request of this.#underWay) request.abort();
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

  /** Handles the request of a session. It has its own response object, so that errors are plain HTTP. */
  async #upgrade(handover: Handover, origin: Origin): Promise<void> {
    const { request } = handover;
    const { socket } = request;
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    this.#upgraded.add(socket);
    socket.once('close', () => this.#upgraded.delete(socket));
    socket.on('error', (error) => this.#engine.logger.debug({ error: error.message }, 'connection failed'));
    response.assignSocket(socket);
    response.once('finish', () => socket.end());
    try {
      const { body, connection } = await handover.complete();
      await this.#answer(request, response, Readable.from([body]), origin, connection);
    } catch (error) {
      this.#sendError(request, response, error);
    }
  }

  async #answer(
    request: IncomingMessage,
    response: ServerResponse,
    source: Readable,
    { admit, isForwarded = false, client: ofListener }: Origin,
    upgrade: Duplex | undefined,
  ): Promise<void> {
    const underWay = new AbortController();
    const { signal } = underWay;
    this.#underWay.add(underWay);
    // A response whose socket was detached never emits `close`.
    const connection = upgrade ?? response;
    // The end of the client's side looks like a hang-up, so it ends streams and waits, as in Go.
    const hangUp = (): void => underWay.abort();
    const { socket } = request;
    if (upgrade === undefined) socket.once('end', hangUp);
    connection.once('close', () => {
      socket.off('end', hangUp);
      this.#underWay.delete(underWay);
      if (!response.writableFinished) underWay.abort();
    });
    response.setHeader('Api-Version', apiVersion);
    response.setHeader('Docker-Experimental', 'false');
    response.setHeader('Ostype', 'linux');
    response.setHeader('Server', `Skein/${this.#engine.version.version} (linux)`);
    try {
      admit?.(request.headers);
      const url = readUrl(request.url ?? '/');
      if (url.kind === 'invalid') throw invalid(url.reason);
      if (request.method === 'OPTIONS' && (url.kind === 'clean' || request.url === '*')) return void response.end();
      if (url.kind === 'unclean')
        return void response.writeHead(301, { Location: url.location, 'Content-Length': 0 }).end();
      const query = new URLSearchParams(url.query);
      const body = new RequestBody(request.headers, source);
      const { route, ...target } = this.#router.find(request.method ?? 'GET', url);
      if (route.method === 'POST' && formPath.test(target.path))
        for (const [name, value] of await body.form()) query.set(name, value);
      const client = this.clients.get(socket) ?? withCertificate(ofListener, socket);
      const asked = { ...target, method: route.method, query, headers: request.headers };
      const call: Call = {
        ...asked,
        headers: isForwarded ? request.headers : this.#deployments.follow(asked, socket),
        signal,
        isForwarded,
        role: isForwarded ? forwardedRole(request.headers) : client.role,
        who: () => (isForwarded ? forwardedName(request.headers) : nameOf(client, socket, this.#engine.host.hostname)),
        limit: (admission) => {
          this.clients.set(socket, { ...client, ...admission });
          this.#admitted.add(socket, admission);
        },
        json: () => body.json(),
        body: () => body.stream(),
      };
      if (isForwarded) checkForwarded(call);
      const reply = await answer(this.#engine, route, call, { url: request.url ?? '/', body }, client);
      await this.#send(reply, response, signal, upgrade);
    } catch (error) {
      if (signal.aborted) response.destroy();
      else this.#sendError(request, response, error);
    }
  }

  async #send(reply: Reply, response: ServerResponse, signal: AbortSignal, upgrade: Duplex | undefined): Promise<void> {
    switch (reply.kind) {
      case 'json':
        sendWhole(response, reply.status, 'application/json', `${jsonText(reply.value)}\n`);
        return;
      case 'text':
        sendWhole(response, reply.status, 'text/plain; charset=utf-8', reply.text, reply.headers);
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
        if (upgrade === undefined) throw new Error(`no session is expected at ${response.req.url}`);
        await this.#hijack(reply, response, signal, upgrade);
        return;
    }
    response.writeHead(200, { 'Content-Type': reply.contentType, ...reply.headers });
    response.flushHeaders();
    const isWhole = await this.#reportFailure(reply.write(response, signal), reply.failure, response, signal);
    // An answer that was cut short must not look complete, least of all an archive when the daemon stops.
    if (signal.aborted) response.destroy();
    // The output of a terminal has no frame for errors. Its client fails only if the last chunk is missing.
    else if (!isWhole && reply.isRaw) setImmediate(() => response.socket?.destroySoon());
    else response.end();
  }

  /** The status has been sent, so an error after that can only be reported within the stream. @returns false after an error. */
  async #reportFailure(
    work: Promise<void>,
    failure: StreamFailure | undefined,
    target: Writable,
    signal: AbortSignal,
  ): Promise<boolean> {
    try {
      await work;
      return true;
    } catch (error) {
      if (signal.aborted || failure === undefined) throw error;
      this.#engine.logger.debug({ error: errorText(error) }, 'a stream ended with an error');
      await write(target, failure(error), signal);
      return false;
    }
  }

  async #hijack(
    reply: Reply & { kind: 'hijack' },
    response: ServerResponse,
    signal: AbortSignal,
    socket: Duplex,
  ): Promise<void> {
    response.detachSocket(response.req.socket);
    const begin =
      response.req.headers.upgrade === undefined
        ? `200 OK\r\nContent-Type: ${rawStream}\r\nConnection: close`
        : `101 UPGRADED\r\nContent-Type: ${reply.contentType}\r\nConnection: Upgrade\r\nUpgrade: tcp`;
    socket.write(`HTTP/1.1 ${begin}\r\nApi-Version: ${apiVersion}\r\nOstype: linux\r\n\r\n`);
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
    // A client whose answer has begun learns no reason.
    const level = error instanceof SkeinError && !response.headersSent ? 'debug' : 'error';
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
    sendWhole(
      response,
      status,
      'application/json',
      `${jsonText({ message: errorText(error) } satisfies ErrorAnswer)}\n`,
      notLeaderHeader(error),
    );
  }
}

function withCertificate(client: Client, socket: Duplex): Client {
  const subject = socket instanceof TLSSocket ? socket.getPeerX509Certificate()?.subject : undefined;
  return subject === undefined ? client : { ...client, via: subject };
}

/** Sends a body with its length, so that simple clients need not decode chunks. */
function sendWhole(
  response: ServerResponse,
  status: number,
  type: string,
  body: string,
  headers?: Record<string, string>,
): void {
  response.writeHead(status, { 'Content-Type': type, 'Content-Length': Buffer.byteLength(body), ...headers }).end(body);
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

/** @returns the answer to an error of Node's HTTP parser. Go's clients silently close an idle connection that receives 408. */
function clientErrorAnswer({ code, message }: NodeJS.ErrnoException): string {
  const [status, why] =
    code === 'HPE_HEADER_OVERFLOW'
      ? [431, 'the URL and the headers are larger than 1 MB: send long values in the body']
      : [code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 408 : 400, message];
  const headers = 'Content-Type: application/json\r\nConnection: close';
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers}\r\n\r\n${jsonText({ message: why })}\n`;
}
