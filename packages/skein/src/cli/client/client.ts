import { existsSync } from 'node:fs';
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { CommandError } from '../../base/command-error.ts';
import type { CallOptions, EngineClient, PostOptions, Query, Reply } from '../../base/engine-api/client.ts';
import { parseAnswer } from '../../base/engine-api/common.ts';
import type { ListRoutes, ObjectRoutes, PostRoutes } from '../../base/engine-api/routes.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { jsonText } from '../../base/text/json-text.ts';
import { clientApiVersion } from '../version.ts';
import { checkedAnswer } from './answers.ts';
import { defaultHost, type Host } from './host.ts';
import type { WholeAnswer } from './pipeline.ts';
import type { Environment } from './settings.ts';
import { dialer, type Transport, transportFor } from './transport.ts';

/** An import would also load Node's client for fetch(), and every command would take 60 ms longer. */
const { request } = process.getBuiltinModule('node:http');

/** The newest API version that this client supports. An older daemon's version takes precedence. */
const newestApiVersion = clientApiVersion;
/** Assumed for a daemon that does not report its version (Docker's client: pre-negotiation fallback). */
const fallbackApiVersion = '1.24';
/** How long connecting to the daemon may take. */
const connectTimeoutMs = 30_000;

/** A daemon that closed the connection after refusing an upload would fail the next write, before its reason is read. */
const uploadHeaders = { 'Content-Type': 'application/x-tar', Connection: 'keep-alive' } as const;

const movedPermanently = 301;
const isRefusal = (status: number): boolean => status >= 400 || status === movedPermanently;

/** The daemon answers these without waiting for a container or a client, so others may queue behind them. */
const shortPaths = [
  '_ping|info|version',
  '(?:services|tasks|nodes|networks|secrets|configs)(?:/[\\w.%-]+(?:/update)?)?',
  '(?:distribution|images|containers)/[\\w.%/-]*json',
  'skein/(?:stacks/check|volumes/(?:check|paths)|features|builds/\\w+)',
];
const shortRequest = new RegExp(`^(?:/v[\\d.]+)?/(?:${shortPaths.join('|')})$`);

function headersOf({ body, stream, headers }: CallOptions): Record<string, string> {
  const json = body !== undefined && { 'Content-Type': 'application/json' };
  return { 'User-Agent': 'Skein-Client', ...(stream ? uploadHeaders : json), ...headers };
}

/** The engine redirects a path that is not in its clean form. The clean one would name another object. */
function refusal(path: string, status: number, body: string): EngineError {
  return status === movedPermanently
    ? new EngineError(
        404,
        `no such object: ${path}: give a name or ID that is not empty, "." or "..", and has no slash`,
      )
    : new EngineError(status, errorReason(status, body));
}

/** A connection that has left HTTP and carries raw bytes in both directions (exec, attach). */
export interface Hijacked {
  readonly socket: Duplex;
  /** The stream's media type: raw (with a TTY) or multiplexed. Empty before API 1.42. */
  readonly contentType: string;
}

/** A client for the Docker Engine API over a unix socket, TCP, TLS or ssh. */
export class Client implements EngineClient, Disposable {
  readonly #host: Host | (() => Host);
  readonly #environment: Environment;
  #resolved: Host | undefined;
  #transport: Promise<Transport> | undefined;
  #opened: Transport | undefined;
  readonly #signal: AbortSignal | undefined;
  #greeting: Promise<IncomingHttpHeaders> | undefined;

  /**
   * @param host a function is called on first use, so that commands without requests work despite a broken context.
   * @param signal aborts all requests.
   * @param environment for ssh.
   */
  constructor(host: Host | (() => Host), signal?: AbortSignal, environment: Environment = process.env) {
    this.#host = host;
    this.#signal = signal;
    this.#environment = environment;
  }

  get host(): Host {
    this.#resolved ??= typeof this.#host === 'function' ? this.#host() : this.#host;
    return this.#resolved;
  }

  /** @returns a connection of its own to the daemon, which the caller closes. */
  async dial(): Promise<Duplex> {
    return (await dialer(this.host, this.#environment))();
  }

  /** Ends the ssh processes that wait for further requests. */
  [Symbol.dispose](): void {
    this.#opened?.logins?.[Symbol.dispose]();
  }

  /** @returns the newest API version that both sides support, negotiated with `GET /_ping` on the first call. */
  async version(): Promise<string> {
    return olderVersion(String((await this.#greet())['api-version'] ?? fallbackApiVersion), newestApiVersion);
  }

  /** @returns whether the daemon was a manager at the first request. */
  async isManager(): Promise<boolean> {
    return (await this.#greet()).swarm === 'active/manager';
  }

  #greet(): Promise<IncomingHttpHeaders> {
    this.#greeting ??= this.#whole('GET', '/_ping', {}).then(({ headers }) => headers);
    return this.#greeting;
  }

  async get<Path extends keyof ObjectRoutes>(path: Path, options?: CallOptions<never>): Promise<ObjectRoutes[Path]> {
    return (await this.#object('GET', path, options)) as ObjectRoutes[Path];
  }

  async list<Path extends keyof ListRoutes>(path: Path, options?: CallOptions<never>): Promise<ListRoutes[Path][]> {
    return parseAnswer<ListRoutes[Path][]>(await this.text('GET', path, options)) ?? [];
  }

  async post<Path extends keyof PostRoutes>(
    path: Path,
    options?: PostOptions<Path>,
  ): Promise<PostRoutes[Path]['answer']> {
    return (await this.#object('POST', path, options)) as PostRoutes[Path]['answer'];
  }

  async #object(method: string, path: string, options?: CallOptions): Promise<unknown> {
    const answer = parseAnswer<unknown>(await this.text(method, path, options)) ?? {};
    return path.startsWith('/skein/') ? await checkedAnswer(`${method} ${path}`, answer) : answer;
  }

  async send<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<void> {
    await this.text('POST', path, options);
  }

  /** Sends a request. @returns the reply's body as text. */
  async text(method: string, path: string, options: CallOptions = {}): Promise<string> {
    const { status, text } = await this.#whole(method, `/v${await this.version()}${path}`, options);
    if (isRefusal(status)) throw refusal(path, status, text);
    return text;
  }

  async #whole(method: string, path: string, options: CallOptions): Promise<WholeAnswer> {
    const { logins } = await this.#open();
    if (logins === undefined || options.signal !== undefined || options.stream || !shortRequest.test(path)) {
      const { status, headers, body } = await this.#send(method, path, options);
      return { status, headers, text: await readText(body) };
    }
    const body = options.body === undefined ? undefined : jsonText(options.body);
    const sent = { method, path: path + queryText(options.query ?? {}), headers: headersOf(options), body };
    return await logins.send(sent, this.#signal).catch((error: Error) => {
      throw this.#signal?.aborted ? error : this.explain(error);
    });
  }

  async #open(): Promise<Transport> {
    this.#transport ??= transportFor(this.host, this.#environment);
    this.#opened = await this.#transport;
    return this.#opened;
  }

  /** Sends a request; the caller reads the body. @throws EngineError for an error or a redirect. */
  async call(method: string, path: string, options: CallOptions = {}): Promise<Reply> {
    const reply = await this.#send(method, `/v${await this.version()}${path}`, options);
    if (isRefusal(reply.status)) throw refusal(path, reply.status, await readText(reply.body));
    return reply;
  }

  /** Sends a request with `Upgrade: tcp` and takes over the connection. */
  async hijack(path: string, options: CallOptions = {}): Promise<Hijacked> {
    const outgoing = await this.#request('POST', `/v${await this.version()}${path}`, {
      ...options,
      headers: { ...options.headers, Connection: 'Upgrade', Upgrade: 'tcp' },
    });
    return await new Promise<Hijacked>((resolve, reject) => {
      outgoing.once('error', (error) => reject(this.explain(error)));
      outgoing.once('upgrade', (incoming: IncomingMessage, socket: Duplex, head: Buffer) => {
        if (head.length > 0) socket.unshift(head);
        resolve({ socket, contentType: String(incoming.headers['content-type'] ?? '') });
      });
      outgoing.once('response', (incoming) => {
        const status = incoming.statusCode ?? 0;
        readText(incoming).then((body) => reject(refusal(path, status, body)), reject);
      });
      outgoing.end(options.body === undefined ? undefined : jsonText(options.body));
    });
  }

  async #request(method: string, path: string, options: CallOptions): Promise<ClientRequest> {
    const { host } = this;
    const { agent } = await this.#open();
    const signal = options.signal === undefined ? this.#signal : options.signal;
    return request({
      ...(host.kind === 'tcp' ? { host: host.address, port: host.port } : { host: 'skein' }),
      method,
      path: path + queryText(options.query ?? {}),
      agent,
      headers: headersOf(options),
      ...(signal && { signal }),
    });
  }

  async #send(method: string, path: string, options: CallOptions): Promise<Reply> {
    const outgoing = await this.#request(method, path, options);
    return await new Promise<Reply>((resolve, reject) => {
      const timer = setTimeout(() => outgoing.destroy(new Error('connection timed out')), connectTimeoutMs);
      outgoing.once('socket', (socket) => {
        if (socket.connecting) socket.once('connect', () => clearTimeout(timer));
        else clearTimeout(timer);
      });
      outgoing.once('error', (error) => {
        clearTimeout(timer);
        reject(this.explain(error));
      });
      outgoing.once('response', (body) => {
        // After the answer, nobody needs the rest of an upload.
        body.once('end', () => outgoing.writableEnded || outgoing.destroy());
        resolve({ status: body.statusCode ?? 0, headers: body.headers, body });
      });
      if (options.stream) options.stream.once('error', (error) => outgoing.destroy(error)).pipe(outgoing);
      else outgoing.end(options.body === undefined ? undefined : jsonText(options.body));
    });
  }

  /** @returns an error that tells the user why the connection failed and what to do. */
  explain(error: Error & { code?: string }): Error {
    if (error.name === 'AbortError') return error;
    if (error.code === 'EACCES' && this.host.kind === 'unix') {
      return new CommandError(
        `permission denied while trying to connect to the Skein daemon socket at ${this.host.text}: run as root or join the group docker`,
        1,
        { cause: error },
      );
    }
    if (error.code && ['ENOENT', 'ECONNREFUSED', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENOTFOUND'].includes(error.code)) {
      const note = this.host.note ? `\n${this.host.note}` : '';
      return new CommandError(
        `Cannot connect to the Skein daemon at ${this.host.text}. Is the daemon running? ${remedyFor(this.host)}${note}`,
        1,
        { cause: error },
      );
    }
    const { text, others } = this.host;
    const note = others ? `\nThis command acts on one node. Choose another with --host: ${others.join(', ')}` : '';
    return new CommandError(`error during connect to ${text}: ${error.message}${note}`, 1, { cause: error });
  }
}

/** Only a machine that has had a daemon should start one. */
function remedyFor({ kind, text }: Host): string {
  if (kind !== 'unix') return 'See "systemctl status skein" there';
  const isServer = ['/var/lib/skein', '/run/skein', '/usr/lib/skein'].some((path) => existsSync(path));
  if (isServer || text !== defaultHost) return 'Start it with: skein daemon';
  return 'To use a cluster from this machine, run: skein cluster connect ssh://USER@MANAGER\nTo make a new one, see: skein cluster create --help';
}

/** @returns `?a=b&c=d` or an empty string. Undefined, empty and false values are omitted; lists are repeated. */
function queryText(query: Query): string {
  const pairs = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === '' || value === false) continue;
    for (const item of Array.isArray(value) ? value : [value === true ? '1' : String(value)]) pairs.append(name, item);
  }
  const text = pairs.toString();
  return text && `?${text}`;
}

function errorReason(status: number, body: string): string {
  try {
    const parsed: unknown = JSON.parse(body);
    if (parsed && typeof parsed === 'object' && 'message' in parsed) return String(parsed.message).trim();
  } catch {
    // Proxies and old daemons send plain text.
  }
  return body.trim() || `the daemon returned status ${status} without a message`;
}

/** @returns the older of two API versions. */
export function olderVersion(left: string, right: string): string {
  return versionAtLeast(left, right) ? right : left;
}

/** @returns whether an API version is not older than another. */
export function versionAtLeast(version: string, other: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [otherMajor = 0, otherMinor = 0] = other.split('.').map(Number);
  return major !== otherMajor ? major > otherMajor : minor >= otherMinor;
}
