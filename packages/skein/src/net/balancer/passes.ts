/** Collects changes of networks and programs them together, in passes that leave the process time for other work. */
import { CpuBudget } from './cpu-budget.ts';

/** Changes within this time are programmed together. */
const collectMs = 20;

export class Passes implements AsyncDisposable {
  /** Programs the networks. @returns how long the process was busy with it, in milliseconds. */
  readonly #program: (networks: ReadonlySet<string>) => Promise<number>;
  /** Networks whose changes are not programmed yet. BOUNDED by the networks of this host. */
  readonly #changed = new Set<string>();
  readonly #budget = new CpuBudget();
  /** Set from the first change until the pass that programs it has ended. */
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(program: (networks: ReadonlySet<string>) => Promise<number>) {
    this.#program = program;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Programs the network soon. A change during a pass waits for the next one. */
  schedule(networkId: string): void {
    this.#changed.add(networkId);
    this.#scheduleNext();
  }

  /** Drops what is scheduled, and waits for the running pass. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#running;
  }

  #scheduleNext(): void {
    if (this.#isClosed) return;
    const delayMs = Math.max(collectMs, this.#budget.waitMs(performance.now()));
    this.#timer ??= setTimeout(() => {
      this.#running = this.#run().finally(() => {
        this.#timer = undefined;
        if (this.#changed.size > 0) this.#scheduleNext();
      });
    }, delayMs);
  }

  async #run(): Promise<void> {
    const networks = new Set(this.#changed);
    this.#changed.clear();
    const busyMs = await this.#program(networks);
    this.#budget.spend(busyMs, performance.now());
  }
}
