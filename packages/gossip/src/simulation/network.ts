import type { Clock, Random } from '../runtime/index.ts';
import type { Address } from '../wire/index.ts';

const keyOf = ({ host, port }: Address): string => `${host} ${port}`;

/** TCP repeats an unanswered SYN after this many ms, and doubles the pause each time (RFC 6298). */
const FIRST_RETRANSMISSION = 1_000;

/** The quality of the network. */
export interface Conditions {
  /** Share of packets that are lost. */
  loss: number;
  /** Share of packets that arrive twice. */
  duplication: number;
  /** Range of the delay, in ms. Packets may overtake each other. */
  minDelay: number;
  maxDelay: number;
}

/** A network within this process. */
export class SimulatedNetwork<Port> {
  readonly conditions: Conditions = { loss: 0, duplication: 0, minDelay: 1, maxDelay: 5 };
  /** Number of packets sent and lost, without duplicates. */
  sent = 0;
  lost = 0;
  /** Bytes sent in packets and streams; 0 if objects are sent. */
  bytes = 0;
  readonly clock: Clock;
  readonly random: Random;
  readonly #ports = new Map<string, Port>();
  /** The partition of each address. Partitions cannot reach each other. */
  readonly #part = new Map<string, number>();

  /** Messages that arrived for a stopped process, by address. */
  readonly #stopped = new Map<string, (() => void)[]>();
  /** Addresses where a kernel refuses connections. */
  readonly #refusing = new Set<string>();

  constructor(clock: Clock, random: Random) {
    this.clock = clock;
    this.random = random;
  }

  plug(address: Address, port: Port): void {
    this.#refusing.delete(keyOf(address));
    this.#ports.set(keyOf(address), port);
  }

  /** Stops the process at an address. Its kernel accepts connections and keeps what arrives. */
  stop(address: Address): void {
    this.#stopped.set(keyOf(address), []);
  }

  /** Continues a stopped process, which then gets everything that has arrived. */
  continue(address: Address): void {
    const arrived = this.#stopped.get(keyOf(address)) ?? [];
    this.#stopped.delete(keyOf(address));
    for (const arrive of arrived) arrive();
  }

  /** Delivers a message as soon as the process runs. */
  handOver(to: Address, arrive: () => void): void {
    const waiting = this.#stopped.get(keyOf(to));
    if (waiting) waiting.push(arrive);
    else arrive();
  }

  /** From now on, only a kernel that refuses connections is at an address. */
  refuse(address: Address): void {
    this.#refusing.add(keyOf(address));
  }

  unplug(address: Address): void {
    this.#ports.delete(keyOf(address));
    this.#refusing.delete(keyOf(address));
  }

  /** Cuts these addresses off from all others. */
  partition(addresses: readonly Address[], part = 1): void {
    for (const address of addresses) this.#part.set(keyOf(address), part);
  }

  heal(): void {
    this.#part.clear();
  }

  port(from: Address, to: Address): Port | undefined {
    if (this.#part.size > 0) {
      const mine = this.#part.get(keyOf(from)) ?? 0;
      if (mine !== (this.#part.get(keyOf(to)) ?? 0)) return undefined;
    }
    return this.#ports.get(keyOf(to));
  }

  delay(): number {
    const { minDelay, maxDelay } = this.conditions;
    return minDelay + this.random.next() * (maxDelay - minDelay);
  }

  /** Sends a packet. It may get lost, arrive twice or overtake others. */
  packet(from: Address, to: Address, deliver: (port: Port) => void): void {
    const { loss, duplication } = this.conditions;
    this.sent++;
    if (this.random.next() < loss) {
      this.lost++;
      return;
    }
    const arrive = (): void => {
      const port = this.port(from, to);
      if (port) this.handOver(to, () => deliver(port));
    };
    this.clock.setTimeout(arrive, this.delay());
    if (duplication > 0 && this.random.next() < duplication) this.clock.setTimeout(arrive, this.delay());
  }

  /** Sends a request and its answer reliably. Rejects after `timeout` ms if the other side is unreachable. */
  exchange<T>(from: Address, to: Address, timeout: number, answer: (port: Port) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const unreachable = (): void => reject(new Error(`${to.host} is unreachable`));
      const arrive = (waited: number): void => {
        const port = this.port(from, to);
        if (!port) {
          const next = 2 * waited + FIRST_RETRANSMISSION;
          this.clock.setTimeout(next < timeout ? () => arrive(next) : unreachable, Math.min(next, timeout) - waited);
          return;
        }
        if (this.#stopped.has(keyOf(to))) this.clock.setTimeout(unreachable, timeout - waited);
        this.handOver(to, () => {
          try {
            const result = answer(port);
            this.clock.setTimeout(() => resolve(result), this.delay());
          } catch (error) {
            reject(error as Error);
          }
        });
      };
      this.clock.setTimeout(() => arrive(0), this.delay());
    });
  }

  /**
   * Tries to connect once; the attempt may get lost. Resolves if the host's kernel answers, even if its process does
   * not run.
   */
  connect(from: Address, to: Address): Promise<void> {
    return new Promise((resolve) => {
      const isLost = [0, 0].some(() => this.random.next() < this.conditions.loss);
      if (isLost) return;
      this.clock.setTimeout(() => {
        const isThere = this.port(from, to) !== undefined || this.#refusing.has(keyOf(to));
        if (isThere) this.clock.setTimeout(resolve, this.delay());
      }, this.delay());
    });
  }
}
