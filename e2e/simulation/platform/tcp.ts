/** The kernel's TCP: ordered delivery, repeats with growing pauses, keep-alive probes and resets. Windows have no limit. */
import { loopback, type Machine, type Place } from './machine.ts';

/** `hello` stands for a message of the TLS handshake. */
export type Segment =
  | { readonly kind: 'data'; readonly bytes: Buffer }
  | { readonly kind: 'hello'; readonly chain: string; readonly protocols: readonly string[] }
  | { readonly kind: 'open' | 'end' }
  | { readonly kind: 'error'; readonly code: string };

/** Linux's defaults. */
const connecting = { firstMs: 1_000, tries: 7 };
const repeating = { firstMs: 200, longestMs: 120_000, tries: 16 };

const listeners = new WeakMap<Machine, Map<string, (connection: Connection) => void>>();

/** @returns the machine's listening sockets, by `Place.key`. */
export function listenersOf(machine: Machine): Map<string, (connection: Connection) => void> {
  const known = listeners.get(machine) ?? new Map();
  listeners.set(machine, known);
  return known;
}

/** One end of a connection. */
export class Connection {
  /** Arrived, and not read yet. */
  readonly inbox: Segment[] = [];
  /** Called for each arrival. */
  wake: () => void = () => {};
  readonly local: { readonly address: string; readonly port: number };
  readonly remote: { readonly address: string; readonly port: number };
  readonly #place: Place;
  readonly #machine: Machine;
  readonly #boot: number;
  #peer: Connection | undefined;
  /** The first one has been lost, and the others wait behind it. */
  readonly #unsent: Segment[] = [];
  #lastArrivalAt = 0;
  #heardAt = 0;
  /** `closed`: its process has let go of it, and the kernel sends the rest. */
  #state: 'open' | 'closed' | 'broken' = 'open';

  private constructor(place: Place, local: Connection['local'], remote: Connection['remote']) {
    this.#place = place;
    this.#machine = place.machine;
    this.#boot = place.machine.boots;
    this.local = local;
    this.remote = remote;
  }

  /** @param port a name stands for a Unix socket. */
  static dial(place: Place, address: string, port: number | string): Connection {
    const local = { address: address === loopback ? loopback : (place.address ?? ''), port: place.machine.freePort() };
    const connection = new Connection(place, local, { address, port: typeof port === 'number' ? port : 0 });
    place.machine.scheduler.after(0, () => connection.#connect(port, 0));
    return connection;
  }

  send(segment: Segment): void {
    if (this.#state !== 'open') return;
    if (this.#unsent.push(segment) === 1 && this.#peer) this.#transmit(0);
  }

  close(): void {
    if (this.inbox.some(({ kind }) => kind === 'data')) this.#reset();
    else this.send({ kind: 'end' });
    if (this.#state === 'open') this.#state = 'closed';
    this.wake = () => {};
  }

  keepAlive(firstMs: number, intervalMs: number, count: number): void {
    const { scheduler } = this.#machine;
    const probe = (missed: number): void => {
      if (!this.#exists) return;
      const quietMs = scheduler.now - this.#heardAt;
      // While data waits, its repeats decide.
      if (quietMs < firstMs || this.#unsent.length > 0)
        return void scheduler.after(quietMs < firstMs ? firstMs - quietMs : firstMs, () => probe(0));
      if (missed >= count) {
        this.#break('ETIMEDOUT');
        return;
      }
      const [peer, isAnswered] = [this.#peer, this.#roundTrip()];
      if (isAnswered && peer && !peer.#exists) {
        this.#break('ECONNRESET');
        return;
      }
      scheduler.after(isAnswered ? firstMs : intervalMs, () => probe(isAnswered ? 0 : missed + 1));
    };
    scheduler.after(firstMs, () => probe(0));
  }

  get #exists(): boolean {
    return this.#state === 'open' && this.#boot === this.#machine.boots;
  }

  /** @returns undefined if a packet is lost. */
  #transit(): number | undefined {
    const to = this.#place.find(this.remote.address)?.machine;
    const hasAddress = this.local.address === loopback || this.local.address === this.#place.address;
    return to && hasAddress ? this.#machine.network.transit(this.#machine, to) : undefined;
  }

  #roundTrip(): boolean {
    return this.#transit() !== undefined && this.#peer !== undefined && this.#peer.#transit() !== undefined;
  }

  #connect(port: number | string, tries: number): void {
    if (!this.#exists) return;
    if (tries >= connecting.tries) {
      this.#break('ETIMEDOUT');
      return;
    }
    const { scheduler, network } = this.#machine;
    const [place, there] = [this.#place.find(this.remote.address), this.#transit()];
    const back = place && network.transit(place.machine, this.#machine);
    if (place === undefined || there === undefined || back === undefined)
      return void scheduler.after(connecting.firstMs * 2 ** tries, () => this.#connect(port, tries + 1));
    scheduler.after(there + back, () => {
      if (!this.#exists) return;
      if (!place.machine.isOn) return this.#connect(port, tries + 1);
      const accept = listenersOf(place.machine).get(place.key(port));
      if (accept === undefined) return this.#break('ECONNREFUSED');
      this.#peer = new Connection(place, this.remote, this.local);
      this.#peer.#peer = this;
      accept(this.#peer);
      this.#receive({ kind: 'open' });
      if (this.#unsent.length > 0) this.#transmit(0);
    });
  }

  #transmit(tries: number): void {
    const [peer, { scheduler, boots }] = [this.#peer, this.#machine];
    if (peer === undefined || this.#state === 'broken' || this.#boot !== boots) return;
    if (tries >= repeating.tries) {
      this.#break('ETIMEDOUT');
      return;
    }
    const ms = this.#transit();
    if (ms === undefined) {
      scheduler.after(Math.min(repeating.firstMs * 2 ** tries, repeating.longestMs), () => this.#transmit(tries + 1));
      return;
    }
    const segments = this.#unsent.splice(0);
    this.#lastArrivalAt = Math.max(this.#lastArrivalAt, scheduler.now + ms);
    scheduler.after(this.#lastArrivalAt - scheduler.now, () => {
      if (peer.#exists) for (const segment of segments) peer.#receive(segment);
      else if (segments.some(({ kind }) => kind !== 'end') || peer.#state !== 'closed') peer.#reset();
    });
  }

  #receive(segment: Segment): void {
    this.#heardAt = this.#machine.scheduler.now;
    this.inbox.push(segment);
    this.wake();
  }

  /** A reset is never repeated. */
  #reset(): void {
    const [peer, ms, { scheduler }] = [this.#peer, this.#transit(), this.#machine];
    this.#state = 'broken';
    if (peer && ms !== undefined)
      scheduler.after(Math.max(ms, this.#lastArrivalAt - scheduler.now), () => peer.#break('ECONNRESET'));
  }

  #break(code: string): void {
    if (this.#exists) this.#receive({ kind: 'error', code });
    this.#state = 'broken';
  }
}
