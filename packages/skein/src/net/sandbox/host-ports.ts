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
    const { protocol, containerPort, hostAddress } = request;
    // The owner includes the container's port: two of them cannot share a port of the host.
    const owner = `${user.containerId} ${containerPort}/${protocol}`;
    const asking = {
      protocol,
      address: hostAddress,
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
 * Parses HostConfig.PortBindings, and the exposed ports for `--publish-all`. `0.0.0.0` includes IPv6, so an equal binding
 * for `::` is redundant. @param defaultAddress for bindings without an address. @throws SkeinError InvalidArgument in Docker's words.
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
      requests.push({ protocol, containerPort, hostAddress, firstHostPort, lastHostPort });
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
