/** Parses requests for published ports, and reserves ports of the host. */
import { isIP, isIPv6 } from 'node:net';
import { hasCode, normalizeAddress } from '@skein/netlink';
import { invalid, SkeinError } from '../../base/index.ts';
import { anyAddress, anyIpv6Address, PortHeldError, type Reservations } from '../balancer/index.ts';
import type { PublishedPort } from './types.ts';

/** A request for a published port. A range means its first free port, and 0 any free port. */
export interface PortRequest {
  readonly protocol: PublishedPort['protocol'];
  readonly containerPort: number;
  readonly hostAddress: string;
  /** The user has named `0.0.0.0`. As the default, that address includes IPv6. */
  readonly isIpv4Only?: boolean;
  readonly firstHostPort: number;
  readonly lastHostPort: number;
}

/** The container that asks for a port. */
export interface PortUser {
  readonly containerId: string;
  readonly name: string;
  readonly kind: 'container' | 'task';
}

export class HostPorts {
  readonly #reservations: Pick<Reservations, 'hold' | 'release'>;

  constructor(reservations: Pick<Reservations, 'hold' | 'release'>) {
    this.#reservations = reservations;
  }

  /**
   * Reserves a port.
   * @param relayTo the container's IPv4 address, for IPv6 clients that no rule forwards.
   * @throws SkeinError Unknown in Docker's words if all requested ports are taken. It names the holder.
   */
  async hold(request: PortRequest, user: PortUser, relayTo?: string): Promise<PublishedPort> {
    const { protocol, containerPort, hostAddress, isIpv4Only } = request;
    // The owner includes the container's port: two of them cannot share a port of the host.
    const owner = `${user.containerId} ${containerPort}/${protocol}`;
    const asking = {
      protocol,
      address: hostAddress,
      isIpv4Only,
      owner,
      holder: `${user.kind} ${user.name}`,
      ...(relayTo !== undefined && { relayTo: { address: relayTo, port: containerPort } }),
    };
    for (let port = request.firstHostPort; port <= request.lastHostPort; port++) {
      try {
        const hostPort = await this.#reservations.hold({ ...asking, port });
        return { protocol, containerPort, hostAddress, hostPort };
      } catch (error) {
        if (!(error instanceof PortHeldError) && !hasCode(error, 'EADDRNOTAVAIL')) throw error;
        if (port < request.lastHostPort) continue;
        const why =
          error instanceof PortHeldError
            ? `port is already allocated: it is held by ${error.holder}`
            : 'the host has no such address';
        const endpoint = `${user.name} (${user.containerId.slice(0, 12)})`;
        throw new SkeinError(
          'Unknown',
          `driver failed programming external connectivity on endpoint ${endpoint}: Bind for ${isIPv6(hostAddress) ? `[${hostAddress}]` : hostAddress}:${port} failed: ${why}`,
          { cause: error },
        );
      }
    }
    throw invalid(`invalid port range ${request.firstHostPort}-${request.lastHostPort}`);
  }

  release({ protocol, hostAddress, hostPort }: PublishedPort): void {
    this.#reservations.release({ protocol, address: hostAddress, port: hostPort });
  }
}

const protocols: readonly string[] = ['tcp', 'udp', 'sctp'] satisfies PublishedPort['protocol'][];
const highestPort = 65535;

/**
 * Parses HostConfig.PortBindings, and the exposed ports for `--publish-all`. Equal bindings for `0.0.0.0` and `::` become
 * one request for both families. @param defaultAddress for bindings without an address. @throws SkeinError InvalidArgument in Docker's words.
 */
export function requestedPorts(
  bindings: Readonly<Record<string, readonly { HostIp: string; HostPort: string }[] | null>>,
  exposed: readonly string[],
  publishAll: boolean,
  defaultAddress = anyAddress,
): PortRequest[] {
  const requests: PortRequest[] = [];
  for (const [key, hosts] of Object.entries(bindings)) {
    const { protocol, port: containerPort } = parsePort(key);
    for (const { HostIp, HostPort } of hosts ?? []) {
      const hostAddress = hostAddressOf(HostIp, defaultAddress);
      const isAlsoAt = (address: string): boolean =>
        (hosts ?? []).some(
          (other) => hostAddressOf(other.HostIp, defaultAddress) === address && other.HostPort === HostPort,
        );
      if (hostAddress === anyIpv6Address && isAlsoAt(anyAddress)) continue;
      const [first = '', last = first] = HostPort.split('-');
      const range = [first, last].map((text) => (text === '' ? 0 : numberOf(text, HostPort)));
      const [firstHostPort = 0, lastHostPort = 0] = range;
      const isIpv4Only = HostIp === anyAddress && !isAlsoAt(anyIpv6Address);
      requests.push({
        protocol,
        containerPort,
        hostAddress,
        ...(isIpv4Only && { isIpv4Only }),
        firstHostPort,
        lastHostPort,
      });
    }
  }
  if (!publishAll) return requests;
  for (const key of exposed) {
    if (bindings[key]?.length) continue;
    const { protocol, port: containerPort } = parsePort(key);
    requests.push({ protocol, containerPort, hostAddress: defaultAddress, firstHostPort: 0, lastHostPort: 0 });
  }
  return requests;
}

/**
 * A stored port has `0.0.0.0` whether or not the user named it, so only its request tells.
 * @param ports in the order of their requests. @returns those that are limited to IPv4.
 */
export function ipv4OnlyPorts(ports: readonly PublishedPort[], requests: readonly PortRequest[]): Set<PublishedPort> {
  const keyOf = ({ protocol, containerPort, hostAddress }: PortRequest | PublishedPort): string =>
    `${hostAddress} ${containerPort}/${protocol}`;
  const waiting = Map.groupBy(requests, keyOf);
  const limited = new Set<PublishedPort>();
  for (const port of ports) {
    const candidates = waiting.get(keyOf(port)) ?? [];
    const index = candidates.findIndex(
      ({ firstHostPort: first, lastHostPort: last }) =>
        first === 0 || (first <= port.hostPort && port.hostPort <= last),
    );
    if (index >= 0 && candidates.splice(index, 1)[0]?.isIpv4Only) limited.add(port);
  }
  return limited;
}

function hostAddressOf(text: string, defaultAddress: string): string {
  if (text === '') return defaultAddress;
  if (isIP(text) === 0) throw invalid(`invalid IP address: ${text}`);
  return normalizeAddress(text);
}

/** @param key `80/tcp`, `80`. */
function parsePort(key: string): { protocol: PublishedPort['protocol']; port: number } {
  const [port = '', protocol = 'tcp'] = key.split('/');
  if (!isProtocol(protocol)) throw invalid(`Invalid protocol: ${protocol}`);
  return { protocol, port: numberOf(port, key) };
}

function isProtocol(word: string): word is PublishedPort['protocol'] {
  return protocols.includes(word);
}

function numberOf(text: string, whole: string): number {
  const number = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (number >= 0 && number <= highestPort) return number;
  throw invalid(`invalid port specification: "${whole}"`);
}
