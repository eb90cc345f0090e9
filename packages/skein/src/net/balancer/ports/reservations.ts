/**
 * Reserves ports of this host for the mesh, tasks and standalone containers. The daemon binds a socket to each
 * published port, although nft rules forward its packets. So no other program can take the port, and the daemon notices
 * if one has it.
 *
 * A port at all addresses includes IPv6. There the socket is a relay, for packets that no rule forwards. If another
 * program has the port on IPv6, only IPv4 works, and the daemon keeps trying.
 *
 * The sockets must not use up the daemon's file descriptors. Ports beyond half of them have rules only.
 */
import { type AddressInfo, isIPv6 } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { hasCode, type NetworkNamespace, tcpServerIn, udpSocketIn } from '@skein/netlink';
import { descriptorLimit, errorText, everyTick, type Logger, SkeinError } from '../../../base/index.ts';
import { type Ipv6Relay, Ipv6Relays, type RelayEnd } from './ipv6-relay.ts';
import { holderOf } from './port-holder.ts';
import { anyAddress, anyIpv6Address, overlap, type PortAddress, type PortPlace, placeKey } from './port-place.ts';

/** A request for a port. */
export interface PortClaim extends PortPlace, PortAddress {
  /** Reservations of the same owner do not conflict. */
  readonly owner: string;
  /** Describes the owner in error messages. */
  readonly holder: string;
  /** Target of the relay. Required for TCP and UDP at an IPv6 address. */
  readonly relayTo?: RelayEnd | undefined;
}

/** Another owner or program has the port. */
export class PortHeldError extends SkeinError {
  override readonly name = 'PortHeldError';
  readonly holder: string;

  constructor({ protocol, port }: Pick<PortPlace, 'protocol' | 'port'>, holder: string, options?: ErrorOptions) {
    super('FailedPrecondition', `port ${port}/${protocol} of this host is held by ${holder}`, options);
    this.holder = holder;
  }
}

interface Reservation {
  claim: PortClaim;
  /** Undefined while the socket is being opened, and for a port with rules only. */
  close: (() => void) | undefined;
  /** Holds the port at all IPv6 addresses. */
  relay: Ipv6Relay | undefined;
  /** The last error of opening the relay, so that each one is logged once. */
  relayProblem: string | undefined;
}

/** The relay connects here, where the IPv4 rules apply. */
const loopback = '127.0.0.1';
const defaultRetryMs = 2_000;
const socketsPerTurn = 100;
/** Errors if the host has no IPv6. */
const noIpv6 = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'] as const;

export interface ReservationOptions {
  readonly logger: Logger;
  /** How often ports that are taken on IPv6 are retried; milliseconds. */
  readonly retryMs?: number;
  /** How many files the process may open. */
  readonly descriptors?: number;
}

export class Reservations implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #logger: Logger;
  readonly #relays: Ipv6Relays;
  readonly #retry: Disposable;
  #isRetrying = false;
  #opened = 0;
  readonly #descriptors: number;
  /** Descriptors of the reservations: two for each that has sockets. */
  #used = 0;
  #isWarned = false;
  /** BOUNDED by the published ports of the cluster and of this host's containers. */
  readonly #held = new Map<string, Reservation>();
  /** The addresses of all reservations, so that a check for conflicts need not visit each port. BOUNDED by what users name. */
  readonly #addresses = new Set<string>();
  /** BOUNDED by the components that publish ports. */
  readonly #listeners = new Set<() => void>();

  constructor(
    host: NetworkNamespace,
    { logger, retryMs = defaultRetryMs, descriptors = descriptorLimit() }: ReservationOptions,
  ) {
    this.#host = host;
    this.#relays = new Ipv6Relays(host);
    this.#logger = logger;
    this.#descriptors = descriptors;
    this.#retry = everyTick(retryMs, () => void this.#retryRelays());
  }

  /**
   * Reserves a port until it is released. Repeating the call updates the reservation.
   * @returns the port number.
   * @throws PortHeldError if the port is taken; Error EADDRNOTAVAIL if the host does not have the address.
   */
  async hold(claim: PortClaim): Promise<number> {
    const clash = claim.port === 0 ? undefined : this.#clash(claim);
    if (clash !== undefined) throw new PortHeldError(claim, clash.holder);
    const known = this.#held.get(placeKey(claim));
    if (known !== undefined) {
      known.claim = claim;
      return claim.port;
    }
    // Only a socket keeps the kernel from choosing its port again, and only a socket relays.
    const needsSocket = claim.port === 0 || isIPv6(claim.address);
    if (needsSocket && this.#used >= this.#descriptors * 0.75)
      throw new SkeinError('ResourceExhausted', `cannot publish more ports: ${this.#shortage}`);
    const reservation: Reservation = { claim, close: undefined, relay: undefined, relayProblem: undefined };
    // Before the socket is open, so that a concurrent request for the same port fails.
    if (claim.port !== 0) this.#held.set(placeKey(claim), reservation);
    this.#addresses.add(claim.address);
    try {
      const { port, close } = await this.#open(claim);
      reservation.claim = { ...claim, port };
      this.#held.set(placeKey(reservation.claim), reservation);
      if (needsSocket || this.#hasRoom()) {
        this.#used += 2;
        reservation.close = () => {
          this.#used -= 2;
          close();
        };
        await this.#openRelay(reservation);
      } else close();
      // Opening sockets never waits, so a range of ports would keep the daemon from answering.
      if (++this.#opened % socketsPerTurn === 0) await setImmediate();
      return port;
    } catch (error) {
      this.#held.delete(placeKey(claim));
      if (!hasCode(error, 'EADDRINUSE')) throw error;
      throw new PortHeldError(claim, this.#holderOf(claim), { cause: error });
    }
  }

  /** Releases the port, if it is reserved. */
  release(place: PortPlace): void {
    const reservation = this.#held.get(placeKey(place));
    this.#held.delete(placeKey(place));
    if (reservation !== undefined) close(reservation);
  }

  /** @returns whether the port is reserved. */
  holds(place: PortPlace): boolean {
    return this.#held.has(placeKey(place));
  }

  /** @returns whether the port is reserved on IPv6, too. If not, no rule may forward it there. */
  holdsIpv6(place: PortPlace): boolean {
    const reservation = this.#held.get(placeKey(place));
    if (reservation === undefined) return false;
    return isIPv6(place.address) || reservation.relay !== undefined;
  }

  /** Calls `listener` when a port that was taken on IPv6 has become available. @returns a function that ends this. */
  onIpv6(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  [Symbol.dispose](): void {
    this.#retry[Symbol.dispose]();
    for (const reservation of this.#held.values()) close(reservation);
    this.#held.clear();
  }

  #hasRoom(): boolean {
    const hasRoom = this.#used < this.#descriptors / 2;
    if (!hasRoom && !this.#isWarned)
      this.#logger.warn(`further published ports work over IPv4 only, and are not reserved: ${this.#shortage}`);
    this.#isWarned = !hasRoom;
    return hasRoom;
  }

  get #shortage(): string {
    return `the daemon may open only ${this.#descriptors} files; raise its limit (LimitNOFILE, ulimit -n)`;
  }

  /** @returns a conflicting claim of another owner. */
  #clash(wanted: PortClaim): PortClaim | undefined {
    const { protocol, port, owner } = wanted;
    for (const other of this.#addresses) {
      const claim = this.#held.get(placeKey({ protocol, address: other, port }))?.claim;
      if (claim !== undefined && claim.owner !== owner && overlap(claim, wanted)) return claim;
    }
    return undefined;
  }

  #holderOf(place: PortPlace): string {
    return holderOf(this.#host, place) ?? 'a socket that is closed by now';
  }

  async #retryRelays(): Promise<void> {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    let hasNew = false;
    for (const reservation of this.#held.values()) {
      if (reservation.relayProblem === undefined) continue;
      await this.#openRelay(reservation);
      hasNew ||= reservation.relay !== undefined;
    }
    this.#isRetrying = false;
    if (hasNew) for (const listener of this.#listeners) listener();
  }

  /** Reserves the port on IPv6, if the claim is for all addresses. An error is logged, and the relay retried later. */
  async #openRelay(reservation: Reservation): Promise<void> {
    const { protocol, address, port, isIpv4Only } = reservation.claim;
    if (protocol === 'sctp' || address !== anyAddress || isIpv4Only) return;
    try {
      const from = { address: anyIpv6Address, port };
      const relay = await this.#relays.open(protocol, from, { address: loopback, port });
      if (this.#held.get(placeKey(reservation.claim)) !== reservation) return relay[Symbol.dispose]();
      if (reservation.relayProblem !== undefined) {
        this.#logger.info({ port, protocol }, 'a published port is now available over IPv6');
      }
      reservation.relay = relay;
      reservation.relayProblem = undefined;
    } catch (error) {
      if (hasCode(error, ...noIpv6)) return;
      const isTaken = hasCode(error, 'EADDRINUSE');
      const problem = isTaken
        ? new PortHeldError({ protocol, port }, this.#holderOf({ protocol, address: anyIpv6Address, port })).message
        : errorText(error);
      if (reservation.relayProblem !== problem) {
        this.#logger.warn({ port, protocol, error: problem }, 'a published port is unavailable over IPv6');
      }
      reservation.relayProblem = problem;
    }
  }

  async #open(claim: PortClaim): Promise<{ port: number; close: () => void }> {
    const { protocol, address, port, relayTo } = claim;
    // Node does not support SCTP. Its ports are separate from those of TCP and UDP, and hardly any program uses them.
    if (protocol === 'sctp') return { port, close: () => undefined };
    if (isIPv6(address) && relayTo !== undefined) {
      const relay = await this.#relays.open(protocol, { address, port }, relayTo);
      return { port: relay.port, close: () => relay[Symbol.dispose]() };
    }
    if (protocol === 'udp') {
      const socket = await udpSocketIn(this.#host, { address, port });
      socket.unref();
      return { port: socket.address().port, close: () => socket.close() };
    }
    const server = await tcpServerIn(this.#host, { address, port }, (stray) => stray.destroy());
    server.unref();
    return { port: (server.address() as AddressInfo).port, close: () => server.close() };
  }
}

function close({ close: closeSocket, relay }: Reservation): void {
  closeSocket?.();
  relay?.[Symbol.dispose]();
}
