/** Reads `hosts` and the TLS keys: where the API listens, and for whom. */

import type { TcpListener } from '../api/index.ts';
import { errorText, invalid } from '../base/index.ts';
import { inputLimits, readLimited } from '../base/input/limited.ts';
import { decodeText } from '../base/text/text-file.ts';
import type { Settings } from './configuration/index.ts';

/** Where the API listens. */
export interface ListenAddresses {
  readonly socketPath: string;
  readonly tcp: readonly TcpListener[];
}

export const defaultSocketPath = '/run/skein.sock';
/** Docker's ports without and with TLS. */
const defaultPorts = { plain: 2375, tls: 2376 } as const;

/**
 * Anyone who can reach the API has root access to this host. So sockets beyond loopback accept only clients with a
 * certificate, unless `tlsverify` is explicitly false.
 * @throws SkeinError InvalidArgument that names the host or key.
 */
export function listenAddresses(settings: Settings): ListenAddresses {
  const tls = tlsOf(settings);
  const socketPaths: string[] = [];
  const tcp: TcpListener[] = [];
  for (const host of settings.hosts) {
    const [, scheme, rest = ''] = /^(unix|tcp):\/\/(.*)$/.exec(host) ?? [];
    if (scheme === 'unix' && rest.startsWith('/')) socketPaths.push(rest);
    else if (scheme === 'tcp') tcp.push({ ...tcpAddress(host, tls !== undefined), ...(tls && { tls }) });
    else throw invalid(`invalid host ${host}: use unix:///path/of.sock or tcp://address:port`);
  }
  const [socketPath, another] = socketPaths;
  if (socketPath === undefined) throw invalid(`no unix socket to listen on: add unix://${defaultSocketPath} to hosts`);
  if (another !== undefined) throw invalid(`invalid hosts: ${socketPath} and ${another}: use one unix socket`);
  const open = tcp.find(({ host }) => !isLoopback(host));
  if (open !== undefined && tls?.ca === undefined && settings.tlsverify !== false) {
    throw invalid(
      `refusing to listen on tcp://${open.host}:${open.port}: whoever reaches it would be root on this host. Set tlsverify, tlscacert, tlscert and tlskey, or allow it with --tlsverify=false`,
    );
  }
  return { socketPath, tcp };
}

/** @returns where to serve metrics; undefined for nowhere. */
export function metricsAddress({ 'metrics-addr': address }: Settings): { host: string; port: number } | undefined {
  const url = address === undefined ? null : URL.parse(`tcp://${address}`);
  return url === null ? undefined : { host: plainHost(url), port: Number(url.port) };
}

/** @returns the host without the brackets of an IPv6 address. */
const plainHost = ({ hostname }: URL): string => hostname.replace(/^\[(.*)\]$/, '$1');

function tcpAddress(text: string, isEncrypted: boolean): { host: string; port: number } {
  const url = URL.parse(text.replace('tcp://:', 'tcp://0.0.0.0:'));
  const isPlain = url !== null && url.hostname !== '' && ['', '/'].includes(url.pathname) && url.username === '';
  if (!isPlain) throw invalid(`invalid host ${text}: use tcp://address:port`);
  const port = Number(url.port || defaultPorts[isEncrypted ? 'tls' : 'plain']);
  return { host: plainHost(url), port };
}

function tlsOf(settings: Settings): TcpListener['tls'] {
  if (!settings.tls && !settings.tlsverify) return undefined;
  const read = (key: 'tlscacert' | 'tlscert' | 'tlskey'): string => {
    const path = settings[key];
    if (path === undefined) throw invalid(`TLS needs ${key}: give the path of a PEM file`);
    try {
      return decodeText(readLimited(path, inputLimits.settings));
    } catch (cause) {
      throw invalid(`${key}: ${path}: ${errorText(cause)}`, cause);
    }
  };
  return { cert: read('tlscert'), key: read('tlskey'), ...(settings.tlsverify && { ca: read('tlscacert') }) };
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}
