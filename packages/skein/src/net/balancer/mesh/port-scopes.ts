/** Decides at which addresses this host opens a port that is published on some addresses or nodes only. */
import { isDeepStrictEqual } from 'node:util';
import { type NetworkNamespace, Prefix, RouteSocket } from '@skein/netlink';
import { anyAddress } from '../ports/port-place.ts';
import type { HostScopes, PortScope, ThisNode } from '../types.ts';

const loopback = Prefix.parse('127.0.0.0/8');
const linkLocal = Prefix.parse('fe80::/10');

export class PortScopes implements HostScopes {
  readonly #host: NetworkNamespace;
  #node: ThisNode | undefined;
  /** Undefined until a scope asks, so that hosts without such ports never list their addresses. */
  #addresses: readonly string[] | undefined;
  /** BOUNDED by the components that publish ports. */
  readonly #listeners = new Set<() => void>();

  constructor(host: NetworkNamespace) {
    this.#host = host;
  }

  get node(): ThisNode | undefined {
    return this.#node;
  }

  setNode(node: ThisNode): void {
    this.#node = node;
    this.#notify();
  }

  addressesFor(scopes: readonly PortScope[]): string[] {
    const here = scopes.filter(({ nodes }) => nodes.length === 0 || this.#node?.satisfies(nodes));
    if (here.some(({ addresses }) => addresses.length === 0)) return [anyAddress];
    return [...new Set(here.flatMap(({ addresses }) => addresses.flatMap((subnet) => this.#within(subnet))))].sort();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Notices addresses that have come or gone, such as a floating one or that of a VPN. */
  checkAddresses(): void {
    if (this.#addresses === undefined || isDeepStrictEqual(this.#addresses, this.#list())) return;
    this.#addresses = undefined;
    this.#notify();
  }

  #within(subnet: string): string[] {
    const prefix = Prefix.parse(subnet);
    // The host has all of 127.0.0.0/8, but lists only one address.
    if (prefix.length === 32 && loopback.contains(prefix)) return [prefix.network];
    this.#addresses ??= this.#list();
    return this.#addresses.filter((address) => prefix.contains(address));
  }

  #list(): string[] {
    using route = RouteSocket.open(this.#host);
    const usable = route.addresses
      .list()
      .filter(({ address, tentative }) => !tentative && !linkLocal.contains(address));
    return usable.map(({ address }) => address).sort();
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
