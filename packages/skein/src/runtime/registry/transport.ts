/** HTTP with the certificates and proxies that a registry needs. undici is loaded at the first request to a registry. */

import { createReadStream } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { createSecureContext, getCACertificates } from 'node:tls';
import type { Agent, buildConnector, Dispatcher, ProxyAgent } from 'undici';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import { inputLimits, readLimitedStream } from '../../base/input/limited.ts';
import { dial } from '../../base/network/dial.ts';
import { decodeText } from '../../base/text/text-file.ts';
import { addressList, type Endpoint } from './endpoints.ts';
import { exchange, type RegistryRequest } from './exchange.ts';
import type { RegistrySettings } from './settings.ts';

type Undici = typeof import('undici')['default'];
type ProxySettings = Pick<RegistrySettings, 'httpProxy' | 'httpsProxy' | 'noProxy'>;
/**
 * How long a registry may be silent, in milliseconds: before it answers, between the parts of an answer, and while it
 * accepts no more of an upload. It may verify a large upload for minutes.
 */
const silenceMs = 300_000;
/** Challenges and signed addresses can exceed Node's 16 KiB of headers. */
const limits = { headersTimeout: silenceMs, bodyTimeout: silenceMs, maxHeaderSize: 1024 ** 2 } as const;
/** Time for a connection, and again for its TLS handshake, in milliseconds. */
const connectMs = 30_000;
const defaultPorts: Readonly<Record<string, string>> = { 'http:': '80', 'https:': '443' };

/** Sends requests to one endpoint, and to the hosts to which it redirects. */
export class Transport implements AsyncDisposable {
  readonly #undici: Undici;
  readonly #settings: ProxySettings;
  readonly #direct: Agent;
  /** Chooses the way of each request, as redirects may lead to other hosts. */
  readonly #ways: Dispatcher;
  readonly #tls: object;
  /** By the proxy's URL: at most two. */
  readonly #proxies = new Map<string, ProxyAgent>();

  private constructor(undici: Undici, settings: ProxySettings, tls: object) {
    this.#undici = undici;
    this.#settings = settings;
    this.#tls = tls;
    this.#direct = new undici.Agent({ connect: connector(undici, tls), ...limits });
    this.#ways = this.#direct.compose((next) => (request, handler) => {
      const way = this.#wayTo(new URL(String(request.origin)));
      return way === undefined ? next(request, handler) : way.dispatch(request, handler);
    });
  }

  /** @throws SkeinError InvalidArgument if the endpoint's certificates are incomplete. */
  static async open(endpoint: Endpoint, settings: RegistrySettings): Promise<Transport> {
    const { host } = new URL(endpoint.url);
    const own = await certificatesOf(host, settings.certificateDirectories);
    // Go's programs use the host's certificates, to which administrators add their own authority.
    const authorities = [...new Set([...getCACertificates('system'), ...getCACertificates('bundled')]), ...own.ca];
    const ownKeys = own.cert.length > 0 && { cert: own.cert, key: own.key };
    const tls = {
      secureContext: createSecureContext({ ca: authorities, ...ownKeys }),
      rejectUnauthorized: !endpoint.isInsecure,
    };
    const { default: undici } = await import('undici');
    return new Transport(undici, settings, tls);
  }

  fetch(url: string, request: RegistryRequest, signal: AbortSignal): Promise<Response> {
    return exchange(this.#ways, url, request, signal);
  }

  /** @returns the proxy on the way to a host; undefined for none. */
  #wayTo(url: URL): Dispatcher | undefined {
    const proxy = proxyFor(url, this.#settings);
    if (proxy === undefined) return undefined;
    const known = this.#proxies.get(proxy);
    if (known) return known;
    const { username, password } = new URL(proxy);
    const credentials = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
    const agent = new this.#undici.ProxyAgent({
      uri: proxy,
      ...limits,
      // As Go's programs: many proxies refuse tunnels to plain HTTP. TLS always gets one.
      proxyTunnel: false,
      requestTls: this.#tls,
      // undici dials proxies itself. Go gives each address at least this long.
      proxyTls: { autoSelectFamilyAttemptTimeout: 2_000 } as buildConnector.BuildOptions,
      ...(username !== '' && { token: `Basic ${Buffer.from(credentials).toString('base64')}` }),
    });
    this.#proxies.set(proxy, agent);
    return agent;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#direct, ...this.#proxies.values()].map((agent) => agent.destroy()));
  }
}

function connector(undici: Undici, tls: object): buildConnector.connector {
  const secure = undici.buildConnector({ ...tls, timeout: connectMs });
  return (options, done) => {
    const { hostname, port, protocol } = options;
    dial(hostname, Number(port || defaultPorts[protocol]), connectMs).then(
      (httpSocket) => (protocol === 'https:' ? secure({ ...options, httpSocket }, done) : done(null, httpSocket)),
      (error: Error) => done(error, null),
    );
  };
}

/** @returns the proxy for a request, by the rules of Go's httpproxy; undefined for none. */
export function proxyFor(url: URL, { httpProxy, httpsProxy, noProxy = '' }: ProxySettings): string | undefined {
  const proxy = url.protocol === 'https:' ? httpsProxy : httpProxy;
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1').toLowerCase();
  if (!proxy || host === 'localhost') return undefined;
  const entries = noProxy.split(',').map((entry) => entry.trim().toLowerCase());
  const version = isIP(host);
  const around = addressList(['127.0.0.0/8', '::1', ...entries]);
  if (version !== 0 && around.check(host, version === 6 ? 'ipv6' : 'ipv4')) return undefined;
  const port = url.port || defaultPorts[url.protocol];
  const isNamed = (entry: string): boolean => {
    if (entry === '*') return true;
    const [, name = '', wanted] = /^(.*?)(?::(\d+))?$/.exec(entry) ?? [];
    if (name === '' || (wanted !== undefined && wanted !== port)) return false;
    const domain = name.replace(/^\*?\./, '');
    return host.endsWith(`.${domain}`) || (host === domain && domain === name);
  };
  return entries.some(isNamed) ? undefined : proxy;
}

interface Certificates {
  readonly ca: string[];
  readonly cert: string[];
  readonly key: string[];
}

/** Reads `*.crt` (authorities), and `*.cert` with `*.key` (this client's), as dockerd does. */
async function certificatesOf(host: string, directories: readonly string[]): Promise<Certificates> {
  const found: Certificates = { ca: [], cert: [], key: [] };
  for (const directory of directories.map((parent) => join(parent, host))) {
    const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [] as string[];
      throw new SkeinError('Internal', `cannot read certificates: ${errorText(error)}`, { cause: error });
    });
    for (const name of names) {
      const path = join(directory, name);
      if (name.endsWith('.crt')) found.ca.push(await readPem(path));
      if (name.endsWith('.key') && !names.includes(name.replace(/key$/, 'cert'))) throw missing(path, 'cert');
      if (!name.endsWith('.cert')) continue;
      if (!names.includes(name.replace(/cert$/, 'key'))) throw missing(path, 'key');
      found.cert.push(await readPem(path));
      found.key.push(await readPem(path.replace(/cert$/, 'key')));
    }
  }
  return found;
}

async function readPem(path: string): Promise<string> {
  const bytes = await readLimitedStream(path, createReadStream(path), inputLimits.settings);
  try {
    return decodeText(bytes);
  } catch (cause) {
    throw invalid(`${path}: ${errorText(cause)}`, cause);
  }
}

const missing = (path: string, kind: 'cert' | 'key'): SkeinError =>
  invalid(`missing ${path.replace(/\w+$/, kind)} for ${path}: both are needed`);
