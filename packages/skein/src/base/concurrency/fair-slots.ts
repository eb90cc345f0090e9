/**
 * Shares a limited number of slots fairly between owners.
 *
 * One owner may use all slots while nobody else needs them. When all are in use, an owner with fewer slots takes the
 * oldest one of the owner with the most. An owner that floods therefore loses only its own work, and an owner without
 * any slot gets one at once as long as there are fewer owners than slots.
 */
export class FairSlots<Owner> {
  readonly #limit: number;
  readonly #waitersPerOwner: number;
  #used = 0;
  /** The slots in use, oldest first in each set. BOUNDED by the limit: an owner without a slot has no entry. */
  readonly #slots = new Map<Owner, Set<Slot>>();
  /** BOUNDED by `waitersPerOwner` for each owner. */
  readonly #waiters = new Map<Owner, Set<Waiter>>();

  /** @param waitersPerOwner how many calls of `wait` one owner may have open. */
  constructor(limit: number, waitersPerOwner = 0) {
    this.#limit = limit;
    this.#waitersPerOwner = waitersPerOwner;
  }

  /**
   * Takes a slot without waiting.
   * @param revoke ends the work when another owner gets the slot; the slot is released already.
   * @returns the function that releases the slot (safe to call again), or undefined if the owner has its fair share.
   */
  take(owner: Owner, revoke: () => void): Release | undefined {
    if (this.#used >= this.#limit && !this.#revokeForOwner(owner)) return undefined;
    const slot = { revoke };
    this.#used += 1;
    addTo(this.#slots, owner, slot);
    return () => {
      if (!removeFrom(this.#slots, owner, slot)) return;
      this.#used -= 1;
      this.#admitWaiter();
    };
  }

  /** Like `take`, but waits up to `patienceMs` for a slot. */
  async wait(owner: Owner, revoke: () => void, patienceMs: number): Promise<Release | undefined> {
    const release = this.take(owner, revoke);
    if (release !== undefined || (this.#waiters.get(owner)?.size ?? 0) >= this.#waitersPerOwner) return release;
    return new Promise((resolve) => {
      const waiter: Waiter = {
        end: (isFree) => {
          clearTimeout(timer);
          removeFrom(this.#waiters, owner, waiter);
          resolve(isFree ? this.take(owner, revoke) : undefined);
        },
      };
      const timer = setTimeout(() => waiter.end(false), patienceMs);
      addTo(this.#waiters, owner, waiter);
    });
  }

  /** Revokes all slots of an owner and ends its waiting calls. */
  revokeAll(owner: Owner): void {
    for (const waiter of this.#waiters.get(owner) ?? []) waiter.end(false);
    for (const slot of this.#slots.get(owner) ?? []) this.#revoke(owner, slot);
    while (this.#used < this.#limit && this.#admitWaiter());
  }

  /** Frees a slot for an owner that has at least two fewer than another. With less there is nothing to even out. */
  #revokeForOwner(owner: Owner): boolean {
    const [largest, slots] = highest(this.#slots, ([, { size }]) => size) ?? [];
    const [oldest] = slots ?? [];
    if (largest === undefined || oldest === undefined || this.#countOf(largest) < this.#countOf(owner) + 2)
      return false;
    this.#revoke(largest, oldest);
    return true;
  }

  #revoke(owner: Owner, slot: Slot): void {
    removeFrom(this.#slots, owner, slot);
    this.#used -= 1;
    slot.revoke();
  }

  /** Gives a free slot to the waiting owner that has the fewest. @returns whether anybody was waiting. */
  #admitWaiter(): boolean {
    const [, waiters] = highest(this.#waiters, ([owner]) => -this.#countOf(owner)) ?? [];
    const [waiter] = waiters ?? [];
    waiter?.end(true);
    return waiter !== undefined;
  }

  #countOf(owner: Owner): number {
    return this.#slots.get(owner)?.size ?? 0;
  }
}

/** Releases a slot. */
export type Release = () => void;

interface Slot {
  readonly revoke: () => void;
}

interface Waiter {
  readonly end: (isFree: boolean) => void;
}

function addTo<Key, Value>(sets: Map<Key, Set<Value>>, key: Key, value: Value): void {
  sets.set(key, (sets.get(key) ?? new Set()).add(value));
}

/** @returns whether the value was there. */
function removeFrom<Key, Value>(sets: Map<Key, Set<Value>>, key: Key, value: Value): boolean {
  const values = sets.get(key);
  const isRemoved = values?.delete(value) ?? false;
  if (values?.size === 0) sets.delete(key);
  return isRemoved;
}

/** @returns the first item with the highest score. */
function highest<Item>(items: Iterable<Item>, scoreOf: (item: Item) => number): Item | undefined {
  let best: { item: Item; score: number } | undefined;
  for (const item of items) {
    const score = scoreOf(item);
    if (best === undefined || score > best.score) best = { item, score };
  }
  return best?.item;
}
