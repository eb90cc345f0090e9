import { Wakeup } from '../../../base/index.ts';
import type { Store, StoreEvent } from '../../store/index.ts';

/** Like `Loop`, for work that has to wait: it runs at the start and after relevant commits, one run at a time. */
export class Worker implements AsyncDisposable {
  readonly #stopping = new AbortController();
  readonly #wakeup = new Wakeup();
  readonly #unwatch: () => void;
  readonly #running: Promise<void>;
  #timer: NodeJS.Timeout | undefined;

  /** @param run never rejects, and ends soon after its signal aborts. */
  constructor(store: Store, isRelevant: (event: StoreEvent) => boolean, run: (signal: AbortSignal) => Promise<void>) {
    this.#unwatch = store.watch((events) => {
      if (events.some(isRelevant)) this.#wakeup.notify();
    });
    this.#wakeup.notify();
    this.#running = this.#repeat(run);
  }

  runAgainIn(milliseconds: number): void {
    clearTimeout(this.#timer);
    if (!this.#stopping.signal.aborted) this.#timer = setTimeout(() => this.#wakeup.notify(), milliseconds);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    clearTimeout(this.#timer);
    this.#unwatch();
    await this.#running;
  }

  async #repeat(run: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { signal } = this.#stopping;
    while (await this.#wakeup.next(signal)) await run(signal);
  }
}
