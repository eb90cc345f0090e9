/**
 * Writes /etc/resolv.conf and /etc/hosts of containers, as Docker does. Control characters are escaped: the API rejects
 * them, but stored containers and the tasks of other managers may have some.
 */
import { isIP } from 'node:net';
import { printable } from '../../base/index.ts';
import type { ResolvConfOptions } from './types.ts';

/** Address of the embedded DNS server in every container (libnetwork resolver_unix.go). */
export const resolverAddress = '127.0.0.11';
export const domainPort = 53;
/**
 * Names without a dot are tried as they are first, so that service names are not looked up in the host's search
 * domains.
 */
const defaultNdots = 'ndots:0';

/** The contents of a resolv.conf file (resolv.conf(5)). */
export interface ResolvConf {
  readonly nameservers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
}

/**
 * @returns the container's /etc/resolv.conf: the embedded server, and the search domains and options of the host or the
 * user. `ndots:0` is added unless the options set ndots.
 */
export function resolvConf({ search, options }: ResolvConfOptions): string {
  const withNdots = options.some((option) => option.startsWith('ndots:')) ? options : [...options, defaultNdots];
  return formatResolvConf({ nameservers: [resolverAddress], search, options: withNdots });
}

/** @returns the text of a resolv.conf file. */
export function formatResolvConf({ nameservers, search, options }: ResolvConf): string {
  const lines = [
    ...(search.length > 0 ? [`search ${search.join(' ')}`] : []),
    ...nameservers.map((address) => `nameserver ${address}`),
    ...(options.length > 0 ? [`options ${options.join(' ')}`] : []),
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

/**
 * Parses a resolv.conf file. Unknown lines and invalid addresses are ignored. The last `search` or `domain` line
 * counts, and all `options` lines are combined, as in resolv.conf(5).
 */
export function parseResolvConf(text: string): ResolvConf {
  const nameservers: string[] = [];
  let search: string[] = [];
  const options: string[] = [];
  for (const line of text.split('\n')) {
    const [keyword, ...values] = line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/);
    const first = values[0];
    if (first === undefined) continue;
    if (keyword === 'nameserver' && isIP(first.replace(/%.*/, '')) !== 0) nameservers.push(first);
    if (keyword === 'search') search = values;
    if (keyword === 'domain') search = [first];
    if (keyword === 'options') options.push(...values);
  }
  return { nameservers, search, options };
}

/** The contents of a container's /etc/hosts, in addition to the local names. */
export interface HostsFile {
  /** The container's hostname. If it has a domain, the part before the first dot is added as another name. */
  readonly hostname: string;
  /** Further names of the container. */
  readonly names: readonly string[];
  /** Addresses of the container without prefix length, that of eth0 first. Each gets a line. */
  readonly addresses: readonly string[];
  /** The user's lines (`--host`, `--add-host`). They come before those of the container, as in Docker. */
  readonly extra: readonly { readonly address: string; readonly names: readonly string[] }[];
}

/** Lines in every container (libnetwork etchosts.go). */
const localHosts = [
  { address: '127.0.0.1', names: ['localhost'] },
  { address: '::1', names: ['localhost', 'ip6-localhost', 'ip6-loopback'] },
  { address: 'fe00::0', names: ['ip6-localnet'] },
  { address: 'ff00::0', names: ['ip6-mcastprefix'] },
  { address: 'ff02::1', names: ['ip6-allnodes'] },
  { address: 'ff02::2', names: ['ip6-allrouters'] },
];

/** @returns the container's /etc/hosts. */
export function hostsFile({ hostname, names, addresses, extra }: HostsFile): string {
  const dot = hostname.indexOf('.');
  const own = [hostname, ...(dot > 0 ? [hostname.slice(0, dot)] : []), ...names];
  return hostsLines([...localHosts, ...extra, ...addresses.map((address) => ({ address, names: own }))]);
}

/** @returns lines of a hosts file. */
export function hostsLines(lines: HostsFile['extra']): string {
  return lines.map(({ address, names }) => `${printable(address)}\t${printable(names.join(' '))}\n`).join('');
}
