import { setImmediate as turn } from 'node:timers/promises';
import { errorText, type Logger, retryMs } from '../../base/index.ts';
import { onSuspicion } from './ruleset.ts';

/**
 * Time from a change to the check. The other program can finish meanwhile, and one that never stops causes four checks a
 * second. Checking a table in an unchanged namespace takes about 70 µs.
 */
const settleMs = 250;
/** Time between two checks without a reason. */
const auditMs = 30_000;
/** Longest time without a pause for other work. */
const sliceMs = 5;
/** Repairs that are remembered for diagnosis. */
const rememberedRepairs = 64;

/** A table that another program had changed. */
export interface TableRepair {
  /** Completes "the nft table …": `of container 0123`. */
  readonly what: string;
  /** Milliseconds since the epoch. */
  readonly time: number;
}

export interface Repairable {
  /** @returns whether something had to be repaired. */
  repair(): boolean;
}

/** Checks tables when the kernel reports a change by another program, restores them, and logs that. */
export class TableWatch implements Disposable {
  readonly #logger: Logger;
  /** Table → its description in the log. BOUNDED by the containers of this host. */
  readonly #tables = new Map<Repairable, string>();
  /** The last error of each table, so that it is logged once. */
  readonly #errors = new WeakMap<Repairable, string>();
  readonly #stops = new DisposableStack();
  readonly #isPolling: boolean;
  /** Set while a check is due. */
  #due: NodeJS.Timeout | undefined;
  /** Oldest first. BOUNDED by `rememberedRepairs`. */
  readonly #repairs: TableRepair[] = [];
  #isRunning = false;

  /** @param intervalMs checks at this interval instead, for things whose changes nftables does not report. */
  constructor(logger: Logger, intervalMs?: number) {
    this.#logger = logger;
    this.#isPolling = intervalMs !== undefined;
    this.#stops.adopt(setInterval(() => void this.#audit(), intervalMs ?? auditMs).unref(), clearInterval);
    this.#stops.defer(onSuspicion(() => this.#auditSoon()));
  }

  /** @param what completes "the nft table …": `of container 0123`. */
  keep(table: Repairable, what: string): void {
    this.#tables.set(table, what);
  }

  /** Does nothing if the table is not kept. */
  release(table: Repairable): void {
    this.#tables.delete(table);
  }

  /** @returns the latest repairs, oldest first. */
  repairs(): readonly TableRepair[] {
    return this.#repairs;
  }

  /** Stops all repairs. */
  [Symbol.dispose](): void {
    this.#stops.dispose();
    clearTimeout(this.#due);
    this.#tables.clear();
  }

  #auditSoon(delayMs = settleMs): void {
    if (this.#isPolling || this.#stops.disposed) return;
    this.#due ??= setTimeout(() => {
      this.#due = undefined;
      void this.#audit();
    }, delayMs).unref();
  }

  async #audit(): Promise<void> {
    // The running check may have passed the table already.
    if (this.#isRunning) return this.#auditSoon();
    this.#isRunning = true;
    let sliceEnd = performance.now() + sliceMs;
    for (const [table, what] of [...this.#tables]) {
      if (this.#tables.has(table)) this.#repair(table, what);
      if (performance.now() < sliceEnd) continue;
      await turn();
      sliceEnd = performance.now() + sliceMs;
    }
    this.#isRunning = false;
  }

  #repair(table: Repairable, what: string): void {
    try {
      const isRepaired = table.repair();
      this.#errors.delete(table);
      if (!isRepaired) return;
      this.#logger.warn({}, `restored the nft table ${what}, which another program had changed`);
      if (this.#repairs.push({ what, time: Date.now() }) > rememberedRepairs) this.#repairs.shift();
    } catch (error) {
      const text = errorText(error);
      if (this.#errors.get(table) !== text) {
        this.#logger.error({ error: text }, `cannot restore the nft table ${what}`);
      }
      this.#errors.set(table, text);
      this.#auditSoon(retryMs.prompt);
    }
  }
}
