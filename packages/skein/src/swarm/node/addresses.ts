/**
 * Chooses the addresses that a node listens on and advertises (rules and messages: moby daemon/cluster/listen_addr.go).
 */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { BlockList, isIP, isIPv6, SocketAddress } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { errorText, invalid, type SkeinError } from '../../base/index.ts';
import { unmapped } from '../../base/network/subnet.ts';

/** Default port of the swarm's gRPC server. */
export const defaultSwarmPort = 2377;
/** Local bridges, whose addresses other hosts cannot reach. */
const localBridges = /^(docker_gwbridge|docker0|skein0|br-[0-9a-f]{12})$/;

export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** @returns `host:port`, with brackets around an IPv6 address. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * Parses `host`, `host:port`, `[v6]:port` or a bare IPv6 address.
 * @throws SkeinError InvalidArgument for an invalid port.
 */
export function parseHostPort(text: string, defaultPort: number): HostPort {
  if (isIPv6(text)) return { host: canonical(text), port: defaultPort };
  const match = /^(?:\[([^\]]*)\]|([^:]*))(?::(.*))?$/.exec(text);
  if (!match) throw invalid(`address ${text}: too many colons in address`);
  const portText = match[3];
  const port = portText === undefined || portText === '' ? defaultPort : Number(portText);
  if (!Number.isInteger(port) || port < 1 || port > 65535) {
    throw invalid(`invalid port ${portText} in address ${text}: use 1 to 65535`);
  }
  return { host: canonical(match[1] ?? match[2] ?? ''), port };
}

/**
 * Converts an IPv6 address to its shortest form (RFC 5952) and a mapped one to IPv4, so equal addresses compare equal.
 */
function canonical(host: string): string {
  if (isAddress(host) !== 6) return host;
  return unmapped(new SocketAddress({ address: host, family: 'ipv6' }).address);
}

/** @returns 4, 6, or 0 for anything else. An address with a zone (`fe80::1%eth0`) means nothing on another host. */
function isAddress(host: string): number {
  return host.includes('%') ? 0 : isIP(host);
}

/**
 * @returns a manager's address from `swarm join` as `host:port`, with brackets around an IPv6 address.
 * @throws SkeinError InvalidArgument, with Docker's message, for an invalid address.
 */
export function managerAddress(given: string): string {
  if (given === '') throw invalid('invalid remoteAddr "": invalid empty address');
  const text = given.replace(/^tcp:\/\//, '');
  // Without brackets, an IPv6 address followed by the swarm's port looks like an address without a port.
  if (isIPv6(text) && isAddress(text) && !text.endsWith(`:${defaultSwarmPort}`))
    return formatHostPort({ host: canonical(text), port: defaultSwarmPort });
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*))(?::([^:]*))?$/.exec(text);
  if (!match) {
    const isOpen = text.startsWith('[') && !text.includes(']');
    throw noRouteTo(`dial udp: address ${text}: ${isOpen ? "missing ']' in address" : 'too many colons in address'}`);
  }
  const host = canonical(match[1] ?? match[2] ?? '') || '0.0.0.0';
  const port = match[3] || `${defaultSwarmPort}`;
  if (!/^\d+$/.test(port)) throw noRouteTo(`dial udp: address udp/${port}: unknown port`);
  const address = formatHostPort({ host, port: Number(port) });
  if (Number(port) < 1 || Number(port) > 65535) throw noRouteTo(`dial udp: address ${port}: invalid port`);
  if (!URL.canParse(`https://${address}`)) throw noRouteTo(`dial udp: lookup ${host}: no such host`);
  return address;
}

/** Docker's error for a manager's address. */
const noRouteTo = (why: string, cause?: unknown): SkeinError =>
  invalid(`could not find local IP address: ${why}`, cause);

/**
 * @returns this host's address on the route to `address` (`host:port`), which Docker advertises for a joining node.
 * Sends nothing.
 * @throws SkeinError InvalidArgument, with Docker's message, if there is no route.
 */
export async function addressTowards(address: string): Promise<string> {
  const { host, port } = parseHostPort(address, defaultSwarmPort);
  const target = await addressOf(host);
  const socket = createSocket(isIPv6(target) ? 'udp6' : 'udp4');
  try {
    const connected = once(socket, 'connect');
    socket.connect(port, target);
    await connected;
    return canonical(socket.address().address);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    throw noRouteTo(`dial udp ${address}: connect: ${connectFaults[code] ?? errorText(error)}`, error);
  } finally {
    socket.close();
  }
}

/** Go's error texts. */
const connectFaults: Readonly<Record<string, string>> = {
  ENETUNREACH: 'network is unreachable',
  EHOSTUNREACH: 'no route to host',
};

async function addressOf(host: string): Promise<string> {
  if (isAddress(host)) return host;
  try {
    return (await lookup(host)).address;
  } catch (error) {
    throw noRouteTo(`dial udp: lookup ${host}: no such host`, error);
  }
}

/** The resolved addresses of a node. */
export interface NodeAddresses {
  readonly listen: HostPort;
  readonly advertise: HostPort;
  /** IP address of the VTEP. */
  readonly dataPath: string;
}

/** @returns the address for `WireguardOffer`. */
export const dataPathHost = ({ advertise, dataPath }: NodeAddresses): string =>
  dataPath === advertise.host ? '' : dataPath;

/** @returns the address at which this host reaches its own listener, as `host:port`. */
export function localAddress({ host, port }: HostPort): string {
  return formatHostPort({ host: loopbacks[host] ?? host, port });
}

/** Loopback addresses by the unspecified address of the family. */
const loopbacks: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };

/** @returns whether a listener at this address accepts connections to all addresses of the host. */
export function listensEverywhere(listenAddress: string): boolean {
  return listenAddress === '' || isUnspecified(parseHostPort(listenAddress, defaultSwarmPort).host || '0.0.0.0');
}

/**
 * @param request from init or join. May contain interface names; '' means that the node chooses.
 * @throws SkeinError InvalidArgument, with Docker's message, if an address does not belong to this host or the choice
 * is ambiguous.
 */
export function resolveAddresses(
  request: { listenAddress: string; advertiseAddress: string; dataPathAddress: string },
  interfaces: Interfaces = networkInterfaces(),
): NodeAddresses {
  const listen = resolveListen(request.listenAddress || `0.0.0.0:${defaultSwarmPort}`, interfaces);
  const advertise = resolveAdvertise(request.advertiseAddress, listen, interfaces);
  const dataPath =
    request.dataPathAddress === ''
      ? advertise.host
      : resolveNamed(
          request.dataPathAddress,
          'data path address must be a non-zero IP address or network interface (without a port number)',
          interfaces,
        );
  if (linkLocal.check(dataPath, isIPv6(dataPath) ? 'ipv6' : 'ipv4'))
    throw invalid(
      `the data path address ${dataPath} is link-local: use --data-path-addr or --advertise-addr with a global or unique local address`,
    );
  return { listen, advertise, dataPath };
}

/**
 * IPv6 link-local addresses (RFC 4291 section 2.5.6). The kernel creates no tunnel with them. Docker accepts them, and
 * its tasks fail.
 */
const linkLocal = new BlockList();
linkLocal.addSubnet('fe80::', 10, 'ipv6');

function resolveListen(text: string, interfaces: Interfaces): HostPort {
  const { host, port } = parseHostPort(text, defaultSwarmPort);
  if (host === '') return { host: '0.0.0.0', port };
  if (isAddress(host)) return { host, port };
  if (!interfaces[host])
    throw invalid('listen address must be an IP address or network interface (with optional port number)');
  return { host: interfaceAddress(host, interfaces), port };
}

function resolveAdvertise(text: string, listen: HostPort, interfaces: Interfaces): HostPort {
  if (text === '') {
    const host = isUnspecified(listen.host) ? systemAddress(interfaces) : listen.host;
    return { host, port: listen.port };
  }
  const { host, port } = parseHostPort(text, listen.port);
  return {
    host: resolveNamed(
      host,
      'advertise address must be a non-zero IP address or network interface (with optional port number)',
      interfaces,
    ),
    port,
  };
}

function resolveNamed(host: string, complaint: string, interfaces: Interfaces): string {
  if (interfaces[host]) return interfaceAddress(host, interfaces);
  if (!isAddress(host) || isUnspecified(host)) throw invalid(complaint);
  return canonical(host);
}

function isUnspecified(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

function usable(name: string, interfaces: Interfaces, family: 'IPv4' | 'IPv6'): string[] {
  return (interfaces[name] ?? [])
    .filter((info) => info.family === family && !info.internal && info.scopeid === (family === 'IPv6' ? 0 : undefined))
    .map((info) => info.address);
}

function interfaceAddress(name: string, interfaces: Interfaces): string {
  for (const family of ['IPv4', 'IPv6'] as const) {
    const addresses = usable(name, interfaces, family);
    if (addresses.length > 1)
      throw invalid(`interface ${name} has more than one ${family} address (${addresses[0]} and ${addresses[1]})`);
    if (addresses[0]) return addresses[0];
  }
  throw invalid(`interface ${name} has no usable IPv4 or IPv6 address`);
}

function systemAddress(interfaces: Interfaces): string {
  const found: { name: string; address: string }[] = [];
  for (const family of ['IPv4', 'IPv6'] as const) {
    for (const name of Object.keys(interfaces)) {
      if (localBridges.test(name)) continue;
      for (const address of usable(name, interfaces, family)) found.push({ name, address });
    }
    if (found.length > 0) break;
  }
  const [first, second] = found;
  if (!first) throw invalid("could not find the system's IP address - specify one with --advertise-addr");
  if (!second) return first.address;
  const where =
    first.name === second.name
      ? `on interface ${first.name} (${first.address} and ${second.address})`
      : `on different interfaces (${first.address} on ${first.name} and ${second.address} on ${second.name})`;
  throw invalid(
    `could not choose an IP address to advertise since this system has multiple addresses ${where} - specify one with --advertise-addr`,
  );
}
