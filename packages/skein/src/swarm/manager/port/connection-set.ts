import { randomInt } from 'node:crypto';
import { formatSubnet, parseAddress, subnetAt } from '../../../base/network/subnet.ts';
import type { ConnectionLimits } from './limits.ts';

/** Closes one connection. */
type Close = () => void;

/** Chooses the connection of a party to close. Index 0 is the oldest. */
export type Victim = (count: number) => number;

/** For nodes: their old connections are the ones that a network outage left behind. */
export const oldest: Victim = () => 0;
/** For strangers: with `oldest`, a flood of new connections would displace all others. */
export const anyOne: Victim = (count) => randomInt(count);

/**
 * A limited set of connections. A new connection is always accepted. If that exceeds a limit, a connection of the party
 * with the most connections is closed, so a party cannot displace others by opening many. BOUNDED by its limits.
 */
export class ConnectionSet {
  readonly #limits: ConnectionLimits;
  readonly #victim: Victim;
  readonly #parties = new Map<string, Close[]>();
  #size = 0;

  constructor(limits: ConnectionLimits, victim: Victim) {
    this.#limits = limits;
    this.#victim = victim;
  }

  /** @returns a function that removes the connection. `close` is not called after that. */
  add(party: string, close: Close): () => void {
    const connections = this.#parties.getOrInsertComputed(party, () => []);
    connections.push(close);
    this.#size++;
    if (connections.length > this.#limits.perParty) this.#closeOne(party, connections);
    else if (this.#size > this.#limits.total) this.#closeOne(...this.#largestParty(party, connections));
    return () => this.#remove(party, close);
  }

  /** Closes all connections of a party. */
  closeParty(party: string): void {
    for (const close of [...(this.#parties.get(party) ?? [])]) {
      this.#remove(party, close);
      close();
    }
  }

  closeAll(): void {
    for (const party of [...this.#parties.keys()]) this.closeParty(party);
  }

  #largestParty(party: string, connections: Close[]): [string, Close[]] {
    let largest: [string, Close[]] = [party, connections];
    for (const candidate of this.#parties) if (candidate[1].length > largest[1].length) largest = candidate;
    return largest;
  }

  #closeOne(party: string, connections: Close[]): void {
    const close = connections[this.#victim(connections.length)];
    if (close === undefined) return;
    this.#remove(party, close);
    close();
  }

  #remove(party: string, close: Close): void {
    const connections = this.#parties.get(party);
    const at = connections?.indexOf(close) ?? -1;
    if (connections === undefined || at < 0) return;
    connections.splice(at, 1);
    if (connections.length === 0) this.#parties.delete(party);
    this.#size--;
  }
}

/**
 * @returns the party of an address: the address itself for IPv4, and its /64 for IPv6, because one host often has a
 * whole /64.
 */
export function partyOf(address: string): string {
  const ipv6 = address.includes(':') ? parseAddress(address.replace(/%.*/, '')) : undefined;
  return ipv6 === undefined ? address : formatSubnet(subnetAt(ipv6, 64));
}
