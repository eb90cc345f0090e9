import { SkeinError } from '../errors.ts';

/** Counts things of which only so many may exist at once. */
export class Limit {
  readonly #most: number;
  readonly #refusal: string;
  #count = 0;

  /** @param what in the plural. */
  constructor(owner: string, most: number, what: string) {
    this.#most = most;
    this.#refusal = `${owner} has ${most} ${what} already: end some of them`;
  }

  /** @throws SkeinError ResourceExhausted. */
  take(): Disposable {
    if (this.#count >= this.#most) throw new SkeinError('ResourceExhausted', this.#refusal);
    this.#count += 1;
    return {
      [Symbol.dispose]: () => {
        this.#count -= 1;
      },
    };
  }
}
