/** The hosts for the measurements. They are created when a section first needs them, and kept for the next one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BareHosts } from './bare.ts';
import { type EngineMemory, engineMemory } from './processes.ts';
import { Swarm, type SwarmOptions } from './swarm.ts';

/** Number of hosts of the small swarms. */
const smallSwarm = 2;
/** Time for an engine's startup work to finish. */
const settleMs = 3000;

export type SmallSwarm = 'skein' | 'dockerd' | 'skein-variant';

/** How the further contestant differs from Skein. If it differs in nothing, it does not run. */
export interface Variant {
  /** Flags of `skein daemon`. */
  readonly flags: string;
  /** The `skein` of another checkout. */
  readonly command: string | undefined;
  /** The user has asked for it, so it also runs in the HTTP section. */
  readonly isChosen: boolean;
}

export class Stage implements AsyncDisposable {
  readonly #say: (text: string) => void;
  readonly #variant: Variant;
  readonly #swarms = new Map<SmallSwarm, Swarm>();
  readonly #idle = new Map<SmallSwarm, EngineMemory>();
  /** Hosts that a section created for itself. */
  readonly #kept = new Set<AsyncDisposable>();
  #bare: BareHosts | undefined;

  constructor(variant: Variant, say: (text: string) => void) {
    this.#variant = variant;
    this.#say = say;
  }

  /** The compared engines, in the order of the table. */
  get engines(): readonly SmallSwarm[] {
    return ['skein', 'dockerd'];
  }

  /** The contestants of the traffic section, including the variant of Skein if there is one. */
  get trafficEngines(): readonly SmallSwarm[] {
    const { flags, command } = this.#variant;
    return flags === '' && command === undefined ? this.engines : ['skein', 'skein-variant', 'dockerd'];
  }

  get httpEngines(): readonly SmallSwarm[] {
    return this.#variant.isChosen ? this.trafficEngines : this.engines;
  }

  /** A contestant's swarm of two hosts. */
  async swarm(contestant: SmallSwarm): Promise<Swarm> {
    const known = this.#swarms.get(contestant);
    if (known !== undefined) return known;
    this.#say(`starting two hosts: ${contestant}`);
    const swarm = await Swarm.start(this.#options(contestant));
    this.#swarms.set(contestant, swarm);
    await sleep(settleMs);
    this.#idle.set(contestant, engineMemory(swarm.namespace('node2')));
    return swarm;
  }

  /** Memory of a worker's engine before its first task. */
  async idleMemory(contestant: SmallSwarm): Promise<EngineMemory> {
    await this.swarm(contestant);
    return this.#idle.get(contestant) ?? { resident: Number.NaN, proportional: Number.NaN };
  }

  /** The hosts without an engine. */
  async bare(): Promise<BareHosts> {
    this.#bare ??= await BareHosts.start();
    return this.#bare;
  }

  /**
   * Registers a section's own hosts, so that an interrupted run removes them. The section normally disposes of them
   * itself.
   */
  keep<T extends AsyncDisposable>(hosts: T): T {
    this.#kept.add(hosts);
    return hosts;
  }

  /** Stops everything. Safe to repeat. */
  async clear(): Promise<void> {
    const all = [...this.#swarms.values(), ...this.#kept, ...(this.#bare ? [this.#bare] : [])];
    this.#swarms.clear();
    this.#kept.clear();
    this.#bare = undefined;
    for (const each of all) await each[Symbol.asyncDispose]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.clear();
  }

  #options(contestant: SmallSwarm): SwarmOptions {
    const engine = contestant === 'dockerd' ? 'dockerd' : 'skeind';
    return { contestant, engine, nodes: smallSwarm, ...(contestant === 'skein-variant' ? this.#variant : {}) };
  }
}
