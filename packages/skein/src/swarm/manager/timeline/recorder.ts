/** Writes the timeline on the leader. What the store does not take stays in memory until it does. */
import { errorText, RepeatedMessages, type Timer } from '../../../base/index.ts';
import { NotLeader, type StoreEvent, type WriteTransaction } from '../../store/index.ts';
import type { LoopContext } from '../model/loop.ts';
import { Book, type Happening, limits } from './book.ts';
import { happeningOf } from './happenings.ts';

/** How long a change waits for others. These limit the writes, however often tasks fail. */
const delays = { newsMs: 1_000, repeatMs: 60_000, retryMs: 10_000, expiryMs: 3_600_000 } as const;

export class Recorder implements Disposable {
  readonly #context: LoopContext;
  readonly #book: Book;
  readonly #repeats: RepeatedMessages;
  readonly #losses: number;
  readonly #unwatch: () => void;
  #timer: { readonly handle: Timer; readonly at: number } | undefined;
  #stored: Book['entries'];
  #who = '';
  #added = 0;
  #isClosed = false;

  constructor(context: LoopContext) {
    this.#context = context;
    this.#stored = context.store.view((tx) => tx.rows('event'));
    this.#book = new Book(this.#stored);
    this.#repeats = new RepeatedMessages(context.logger);
    this.#losses = context.store.losses;
    this.#unwatch = context.store.watch((events) => this.#notice(events));
    this.#flushWithin(delays.expiryMs);
  }

  /** Runs a user's change. Its entry is written at once, so it is safe before the user gets the answer. */
  by<Result>(who: string, change: () => Result): Result {
    this.#who = who;
    try {
      return change();
    } finally {
      this.#who = '';
      this.#flush();
    }
  }

  add(happening: Happening): void {
    const now = this.#context.clock.date();
    const isNews = this.#book.add(happening, now);
    if (isNews && ++this.#added % limits.entries === 0) this.#book.trim(now);
    this.#flushWithin(isNews ? delays.newsMs : delays.repeatMs);
  }

  /** @returns whether it has written. */
  write(change: (tx: WriteTransaction) => void): boolean {
    const { store } = this.#context;
    if (this.#isOver()) return false;
    try {
      store.update(change);
      return true;
    } catch (error) {
      if (!(error instanceof NotLeader))
        this.#repeats.warn(errorText(error), { error: errorText(error) }, 'cannot store the timeline; retrying');
      return false;
    }
  }

  [Symbol.dispose](): void {
    this.#flush();
    this.#isClosed = true;
    this.#unwatch();
    this.#context.clock.clearTimeout(this.#timer?.handle);
  }

  /** A leader that has lost commits gets events that reverse them, which nobody has seen. */
  #isOver(): boolean {
    return this.#isClosed || this.#context.store.losses !== this.#losses;
  }

  #notice(events: readonly StoreEvent[]): void {
    const { store, clock } = this.#context;
    for (const event of events) {
      const happening = store.view((tx) => happeningOf(tx, event, this.#who, clock.date()));
      if (happening) this.add(happening);
    }
  }

  #flushWithin(delayMs: number): void {
    const { clock } = this.#context;
    const at = clock.elapsed() + delayMs;
    if (this.#isOver() || (this.#timer && this.#timer.at <= at)) return;
    clock.clearTimeout(this.#timer?.handle);
    this.#timer = { handle: clock.setTimeout(() => this.#flush(), delayMs), at };
  }

  #flush(): void {
    const { clock } = this.#context;
    clock.clearTimeout(this.#timer?.handle);
    this.#timer = undefined;
    this.#book.trim(clock.date());
    const { entries } = this.#book;
    if (entries !== this.#stored && this.write((tx) => tx.setRows('event', entries))) this.#stored = entries;
    this.#flushWithin(entries === this.#stored ? delays.expiryMs : delays.retryMs);
  }
}
