/** Tasks' ports of mode `host` that are open on some addresses or nodes only. They follow the node's addresses and labels. */
import type { HostScopes, PortPlace } from '../balancer/index.ts';
import type { HostPorts, PortUser } from './host-ports.ts';
import type { PublishedPort, ScopedHostPort } from './types.ts';

export interface ScopedPortsChange {
  readonly wanted: readonly ScopedHostPort[];
  /** The container's scoped ports that are open now. */
  readonly open: readonly PublishedPort[];
  readonly user: PortUser;
  /** The container's IPv4 address. */
  readonly relayTo: string;
}

export class ScopedHostPorts {
  readonly #ports: HostPorts;
  readonly #scopes: HostScopes;
  readonly #bindToLink: (place: PortPlace) => void;

  /** @param bindToLink is called before a port with a fixed number is reserved. */
  constructor(ports: HostPorts, scopes: HostScopes, bindToLink: (place: PortPlace) => void) {
    this.#ports = ports;
    this.#scopes = scopes;
    this.#bindToLink = bindToLink;
  }

  /** Reserves and releases ports as their scopes demand now. @returns the open ports, and why others could not be opened. */
  async follow({
    wanted,
    open,
    user,
    relayTo,
  }: ScopedPortsChange): Promise<{ ports: PublishedPort[]; errors: unknown[] }> {
    const plans = wanted.map((port, index) => {
      const addresses = this.#scopes.addressesFor([port.scope]);
      const own = open.filter(({ scopedIndex }) => scopedIndex === index);
      return { port, index, addresses, own, kept: own.filter(({ hostAddress }) => addresses.includes(hostAddress)) };
    });
    const ports = plans.flatMap(({ kept }) => kept);
    for (const port of open) if (!ports.includes(port)) this.#ports.release(port);
    const errors: unknown[] = [];
    for (const { port, index, addresses, own, kept } of plans) {
      const { protocol, containerPort } = port;
      // A number that the host chooses is the same at all addresses.
      let number = port.hostPort || (own[0]?.hostPort ?? 0);
      for (const hostAddress of addresses.filter((address) => !kept.some((each) => each.hostAddress === address))) {
        try {
          if (number !== 0) this.#bindToLink({ protocol, address: hostAddress, port: number });
          const request = { protocol, containerPort, hostAddress, firstHostPort: number, lastHostPort: number };
          const held = await this.#ports.hold(request, user, relayTo);
          number = held.hostPort;
          ports.push({ ...held, scopedIndex: index });
        } catch (error) {
          errors.push(error);
        }
      }
    }
    return { ports, errors };
  }
}
