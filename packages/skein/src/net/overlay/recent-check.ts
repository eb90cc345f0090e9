/** How long a successful check is valid, in milliseconds. Many containers may start at once, and one check serves them all. */
const validMs = 1_000;

/** Remembers that links shared by many containers were complete a moment ago. */
export class RecentCheck {
  /** By `performance.now`. */
  #until = 0;

  get isValid(): boolean {
    return performance.now() < this.#until;
  }

  passed(): void {
    this.#until = performance.now() + validMs;
  }

  forget(): void {
    this.#until = 0;
  }
}
