/** The machines and the wires between them. */
import type { WireguardSpec } from '../../../packages/skein/src/net/overlay/types.ts';
import type { Scheduler } from './scheduler.ts';

export class Machine {
  readonly name: string;
  readonly network: Network;
  readonly scheduler: Scheduler;
  address: string;
  isOn = true;
  /** How far the time of day is ahead. */
  clockErrorMs = 0;
  /** The longest time that an event takes. */
  eventMs = 0;
  readonly processes = new Set<{ pausedUntil: number; kill(): void }>();
  /** By `Place.key`. */
  readonly receivers = new Map<string, (bytes: Buffer, from: { address: string; port: number }) => void>();
  /** WireGuard, by UDP port. */
  readonly tunnels = new Map<number, WireguardSpec>();
  /** Connections end with a boot. */
  boots = 0;
  #lastPort = 32_767;

  constructor(name: string, address: string, network: Network) {
    this.name = name;
    this.address = address;
    this.network = network;
    this.scheduler = network.scheduler;
    network.machines.push(this);
  }

  freePort(): number {
    this.#lastPort = this.#lastPort < 60_999 ? this.#lastPort + 1 : 32_768;
    return this.#lastPort;
  }

  cutPower(): void {
    this.isOn = false;
    this.boots++;
    for (const process of [...this.processes]) process.kill();
    this.tunnels.clear();
  }
}

/** A network namespace with sockets: the machine's own, or that of a tunnel. */
export class Place {
  readonly machine: Machine;
  readonly tunnelPort: number | undefined;

  constructor(machine: Machine, tunnelPort?: number) {
    this.machine = machine;
    this.tunnelPort = tunnelPort;
  }

  get address(): string | undefined {
    return this.tunnelPort === undefined ? this.machine.address : this.machine.tunnels.get(this.tunnelPort)?.address;
  }

  key(port: number | string): string {
    return `${this.tunnelPort ?? ''} ${port}`;
  }

  /** @returns where an address leads, whatever is wrong with the wires. */
  find(address: string): Place | undefined {
    if (address === loopback || address === this.address) return this;
    const { machine, tunnelPort } = this;
    if (tunnelPort === undefined) {
      const owner = machine.network.owner(address);
      return owner && new Place(owner);
    }
    const peer = machine.tunnels.get(tunnelPort)?.peers.find((each) => each.address === address);
    const owner = peer && machine.network.owner(peer.endpoint.address);
    const other = owner?.tunnels.get(tunnelPort);
    const isKnown = other?.address === address && other.peers.some((each) => each.address === this.address);
    return owner && isKnown ? new Place(owner, tunnelPort) : undefined;
  }
}

export const loopback = '127.0.0.1';

export interface Damage {
  readonly affects: (from: Machine, to: Machine) => boolean;
  /** The share of packets. */
  readonly loss: number;
  /** Each packet gets up to this much. */
  readonly delayMs: number;
}

export class Network {
  readonly scheduler: Scheduler;
  readonly machines: Machine[] = [];
  readonly damages = new Set<Damage>();

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  owner(address: string): Machine | undefined {
    return this.machines.find((machine) => machine.isOn && machine.address === address);
  }

  isCut(from: Machine, to: Machine): boolean {
    return (
      !to.isOn || (from !== to && this.damages.values().some(({ affects, loss }) => loss >= 1 && affects(from, to)))
    );
  }

  /** @returns the milliseconds that a packet takes; undefined if it is lost. */
  transit(from: Machine, to: Machine): number | undefined {
    if (!from.isOn || !to.isOn) return undefined;
    if (from === to) return 0;
    const { dice } = this.scheduler;
    let ms = dice.between(0, 2);
    for (const { affects, loss, delayMs } of this.damages) {
      if (!affects(from, to)) continue;
      if (dice.chance(loss)) return undefined;
      ms += dice.between(0, delayMs);
    }
    return ms;
  }
}
