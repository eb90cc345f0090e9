import { errorText, type Logger } from '../../base/index.ts';

/** Longest time for what only the leader runs to end, in milliseconds. Its writes fail anyway by then. */
const closeTimeoutMs = 5_000;

/** The services that only the leader runs. */
export class LeaderServices {
  readonly #logger: Logger;
  #lead: (() => Promise<AsyncDisposable>) | undefined;
  #open: Promise<AsyncDisposable> | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Sets what `open` starts. */
  use(lead: () => Promise<AsyncDisposable>): void {
    this.#lead = lead;
  }

  /** Starts it, unless it runs. @throws what it throws. */
  async open(): Promise<void> {
    this.#open ??= this.#lead?.();
    try {
      await this.#open;
    } catch (error) {
      this.#open = undefined;
      throw error;
    }
  }

  /** Ends it. Errors and delays are logged: they must not keep this manager from following the next leader. */
  async close(): Promise<void> {
    const open = await this.#open?.catch(() => undefined);
    this.#open = undefined;
    if (!open) return;
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(() => late.reject(new Error(`not within ${closeTimeoutMs} ms`)), closeTimeoutMs);
    try {
      await Promise.race([open[Symbol.asyncDispose](), late.promise]);
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'could not end what only the leader runs');
    } finally {
      clearTimeout(timer);
    }
  }
}
