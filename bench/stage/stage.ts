/** The hosts for the measurements. They are created when a section first needs them, and kept for the next one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BareHosts } from './bare.ts';
import { type EngineContestant, type Program, programOf, type Variant } from './engines.ts';
import { Swarm } from './swarm.ts';

/** Number of hosts of the small swarms. */
const smallSwarm = 2;
/** Time for an engine's startup work to finish. */
const settleMs = 3000;

/** If it differs in nothing from Skein, it does not run. */
interface StagedVariant extends Variant {
  /** The user has asked for it, so it also runs in the HTTP section. */
  readonly isChosen: boolean;
}

export class Stage implements AsyncDisposable {
  readonly #say: (text: string) => void;
  readonly #variant: StagedVariant;
  readonly #swarms = new Map<EngineContestant, Swarm>();
  /** Hosts that a section created for itself. */
  readonly #kept = new Set<AsyncDisposable>();
  #bare: BareHosts | undefined;

  constructor(variant: StagedVariant, say: (text: string) => void) {
    this.#variant = variant;
    this.#say = say;
  }

  /** The compared engines, in the order of the table. */
  get engines(): readonly EngineContestant[] {
    return ['skein', 'dockerd'];
  }

  /** The contestants of the traffic section, including the variant of Skein if there is one. */
  get trafficEngines(): readonly EngineContestant[] {
    const { flags, command } = this.#variant;
    return flags === '' && command === undefined ? this.engines : ['skein', 'skein-variant', 'dockerd'];
  }

  get httpEngines(): readonly EngineContestant[] {
    return [...(this.#variant.isChosen ? this.trafficEngines : this.engines), 'skein-uncached'];
  }

  program(contestant: EngineContestant): Program {
    return programOf(contestant, this.#variant);
  }

  /** A contestant's swarm of two hosts. */
  async swarm(contestant: EngineContestant): Promise<Swarm> {
    const known = this.#swarms.get(contestant);
    if (known !== undefined) return known;
    this.#say(`starting two hosts: ${contestant}`);
    const swarm = await Swarm.start({ contestant, ...this.program(contestant), nodes: smallSwarm });
    this.#swarms.set(contestant, swarm);
    await sleep(settleMs);
    return swarm;
  }

  /** Stops the swarms that no later section needs: even idle hosts take CPU time. */
  async release(...contestants: readonly EngineContestant[]): Promise<void> {
    for (const contestant of contestants) {
      const swarm = this.#swarms.get(contestant);
      this.#swarms.delete(contestant);
      await swarm?.[Symbol.asyncDispose]();
    }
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
}
