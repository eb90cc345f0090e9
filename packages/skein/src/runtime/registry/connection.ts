/** Sends requests to a registry: to its mirrors first, and by plain HTTP if the registry may do without TLS. */
import { SkeinError } from '../../base/index.ts';
import { type Endpoint, endpointsOf } from './endpoints.ts';
import type { RegistryRequest } from './exchange.ts';
import { PassingError } from './failures.ts';
import type { RegistrySettings } from './settings.ts';
import { Transport } from './transport.ts';

/** Time in which an endpoint must answer whether it is there, in milliseconds. `Transport` limits the other requests. */
const pingTimeoutMs = 15_000;

export type { RegistryRequest };

interface Line {
  readonly endpoint: Endpoint;
  readonly transport: Transport;
  /** `WWW-Authenticate` of the endpoint's root. */
  readonly challenge: string | null;
}

export class RegistryConnection implements AsyncDisposable {
  readonly #settings: RegistrySettings;
  readonly #signal: AbortSignal | undefined;
  /** Those that have not failed. */
  readonly #endpoints: Promise<Endpoint[]>;
  /** Those that were used. A download may still use a mirror that another one has given up. */
  readonly #transports = new AsyncDisposableStack();
  #line: Promise<Line> | undefined;
  /** A registry that has answered before may be restarting. One that never has is reported at once. */
  #isReached = false;

  /** @param domain of an image reference. */
  constructor(domain: string, settings: RegistrySettings, signal: AbortSignal | undefined) {
    this.#settings = settings;
    this.#signal = signal;
    this.#endpoints = endpointsOf(domain, settings);
  }

  /** @returns the endpoint that answers requests now. */
  async endpoint(): Promise<Endpoint> {
    return (await this.#current()).endpoint;
  }

  /** @returns how the current endpoint wants clients to authenticate, if it has said so when it was opened. */
  async challenge(): Promise<string | null> {
    return (await this.#current()).challenge;
  }

  /** Gives up a mirror that failed. @returns false if it was the registry itself. */
  async leave(endpoint: Endpoint): Promise<boolean> {
    if (!endpoint.isMirror) return false;
    const endpoints = await this.#endpoints;
    if (endpoints[0] === endpoint) {
      endpoints.shift();
      this.#line = undefined;
    }
    return true;
  }

  async fetch(url: string, request: RegistryRequest = {}): Promise<Response> {
    return await this.#send((await this.#current()).transport, url, request);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#transports.disposeAsync();
  }

  #current(): Promise<Line> {
    this.#line ??= this.#open().catch((error: unknown) => {
      this.#line = undefined;
      throw error;
    });
    return this.#line;
  }

  /** Opens the first remaining endpoint that answers. */
  async #open(): Promise<Line> {
    const endpoints = await this.#endpoints;
    const [endpoint] = endpoints;
    if (endpoint === undefined) throw new SkeinError('Internal', 'a registry has no address');
    const transport = this.#transports.use(await Transport.open(endpoint, this.#settings));
    const [, next] = endpoints;
    let answer: Response;
    try {
      answer = await this.#send(transport, endpoint.url, { answerMs: pingTimeoutMs });
      await answer.body?.cancel();
    } catch (error) {
      this.#signal?.throwIfAborted();
      if (next === undefined) throw error;
      endpoints.shift();
      return await this.#open();
    }
    this.#isReached ||= !endpoint.isMirror;
    // A registry that has TLS is not used without it.
    if (next?.url === endpoint.url.replace(/^https:/, 'http:')) endpoints.splice(1, 1);
    return { endpoint, transport, challenge: answer.headers.get('www-authenticate') };
  }

  async #send(transport: Transport, url: string, request: RegistryRequest): Promise<Response> {
    const { method = 'GET', answerMs } = request;
    const signal = AbortSignal.any([
      ...(answerMs === undefined ? [] : [AbortSignal.timeout(answerMs)]),
      ...(this.#signal ? [this.#signal] : []),
    ]);
    try {
      return await transport.fetch(url, request, signal);
    } catch (error) {
      this.#signal?.throwIfAborted();
      if (error instanceof SkeinError) throw error;
      const cause = error instanceof AggregateError ? error.errors[0] : error;
      // The query may contain secrets.
      const message = `${method[0]}${method.slice(1).toLowerCase()} "${url.split('?', 1)[0]}": ${reason(cause)}`;
      const mayPass = this.#isReached || brokenOff.has((cause as NodeJS.ErrnoException).code);
      throw new (mayPass && !signal.aborted ? PassingError : SkeinError)('Internal', message, { cause });
    }
  }
}

/** Codes of a connection that was established and then lost. */
const brokenOff: ReadonlySet<unknown> = new Set(['ECONNRESET', 'EPIPE', 'UND_ERR_SOCKET']);

/** @returns why a request failed, in the words of Go's HTTP client. */
function reason(cause: unknown): string {
  const { code, syscall, hostname, address, port } = cause as NodeJS.ErrnoException & {
    hostname?: string;
    address?: string;
    port?: number;
  };
  if (code === 'ENOTFOUND') return `dial tcp: lookup ${hostname}: no such host`;
  if (code === 'EAI_AGAIN') return `dial tcp: lookup ${hostname}: Temporary failure in name resolution`;
  if (code === 'ECONNREFUSED') return `dial tcp ${address}:${port}: connect: connection refused`;
  if (code === 'ENETUNREACH' || code === 'EHOSTUNREACH') {
    return `dial tcp ${address}:${port}: ${syscall}: ${code === 'ENETUNREACH' ? 'network is unreachable' : 'no route to host'}`;
  }
  if (code !== undefined && unknownAuthority.has(code)) {
    return `tls: failed to verify certificate: x509: certificate signed by unknown authority (put the authority's certificate into /etc/skein/certs.d/HOST:PORT/ca.crt)`;
  }
  if (cause instanceof Error && (cause.name === 'TimeoutError' || code === 'UND_ERR_HEADERS_TIMEOUT')) {
    return 'net/http: request canceled while waiting for connection (Client.Timeout exceeded while awaiting headers)';
  }
  return cause instanceof Error ? cause.message : String(cause);
}

/** OpenSSL's verification errors for a chain without a known root (X509_V_ERR_…). */
const unknownAuthority: ReadonlySet<string> = new Set([
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
]);
