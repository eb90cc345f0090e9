import {
  COMPOUND_OVERHEAD,
  COMPOUND_PART_OVERHEAD,
  ENCRYPTION_OVERHEAD,
  PACKET_SIZE,
  type Part,
} from '../wire/index.ts';

interface Broadcast {
  readonly name: string;
  readonly part: Part;
  readonly onDone: (() => void) | undefined;
  /** A newer broadcast of the same name replaced it. */
  replaced: boolean;
}

/** Larger parts fit no packet, and would block the others. */
const LARGEST_PART = PACKET_SIZE - COMPOUND_OVERHEAD - ENCRYPTION_OVERHEAD - COMPOUND_PART_OVERHEAD;
/** A packet counts as full after this many parts that do not fit. */
const MAX_MISFITS = 8;
/** The queue is compacted when it holds this many more replaced broadcasts than live ones. */
const REPLACED_SLACK = 256;
/** No message is smaller. */
const SMALLEST_PART = 16;

/**
 * Broadcasts that fill the free space of packets. Each is sent a limited number of times. Those sent least often come
 * first, the newest before older ones. A newer broadcast replaces an older one of the same name. BOUNDED by `capacity`:
 * a full queue drops what was sent most often.
 */
export class BroadcastQueue {
  readonly #capacity: number;
  /** Tier t holds the broadcasts that were sent t times, the newest last. */
  readonly #tiers: Broadcast[][] = [];
  readonly #byName = new Map<string, Broadcast>();
  /** Replaced broadcasts that are still in a tier. BOUNDED by the live ones and REPLACED_SLACK. */
  #replaced = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#byName.size;
  }

  /**
   * Queues a part. `onDone` runs when it was sent often enough, replaced or dropped. A part that fits no packet is
   * dropped at once.
   */
  push(name: string, part: Part, onDone?: () => void): void {
    if (part.bytes.length > LARGEST_PART) {
      onDone?.();
      return;
    }
    const older = this.#byName.get(name);
    if (older) this.#finish(older);
    else if (this.#byName.size >= this.#capacity) this.#evict();
    if (this.#replaced > this.#byName.size + REPLACED_SLACK) this.#compact();
    const broadcast = { name, part, onDone, replaced: false };
    this.#byName.set(name, broadcast);
    this.#tier(0).push(broadcast);
  }

  /** Removes the broadcast of this name. */
  remove(name: string): void {
    const broadcast = this.#byName.get(name);
    if (broadcast) this.#finish(broadcast);
  }

  clear(): void {
    for (const broadcast of [...this.#byName.values()]) this.#finish(broadcast);
    this.#compact();
  }

  /** Appends parts for one packet to `into`, up to `budget` bytes. Returns the number of bytes left. */
  take(budget: number, limit: number, into: Part[], overhead = COMPOUND_PART_OVERHEAD): number {
    let free = budget;
    if (this.#byName.size === 0) return free;
    const sent: Broadcast[] = [];
    const sentTier: number[] = [];
    for (let tier = 0; tier < this.#tiers.length && free >= SMALLEST_PART; tier++) {
      const queue = this.#tiers[tier] as Broadcast[];
      const misfits: Broadcast[] = [];
      while (free >= SMALLEST_PART && misfits.length < MAX_MISFITS) {
        const broadcast = queue.pop();
        if (!broadcast) break;
        if (broadcast.replaced) {
          this.#replaced--;
          continue;
        }
        const cost = broadcast.part.bytes.length + overhead;
        if (cost > free) {
          misfits.push(broadcast);
          continue;
        }
        free -= cost;
        into.push(broadcast.part);
        sent.push(broadcast);
        sentTier.push(tier);
      }
      for (let index = misfits.length; index > 0;) queue.push(misfits[--index] as Broadcast);
    }
    for (let index = sent.length; index > 0;)
      this.#wasSent(sent[--index] as Broadcast, sentTier[index] as number, limit);
    return free;
  }

  #wasSent(broadcast: Broadcast, tier: number, limit: number): void {
    if (tier + 1 >= limit) {
      this.#byName.delete(broadcast.name);
      broadcast.onDone?.();
    } else this.#tier(tier + 1).push(broadcast);
  }

  #finish(broadcast: Broadcast): void {
    broadcast.replaced = true;
    this.#replaced++;
    this.#byName.delete(broadcast.name);
    broadcast.onDone?.();
  }

  #compact(): void {
    for (const [tier, queue] of this.#tiers.entries()) {
      this.#tiers[tier] = queue.filter((broadcast) => !broadcast.replaced);
    }
    this.#replaced = 0;
  }

  #evict(): void {
    for (const queue of this.#tiers.toReversed()) {
      const victim = queue.find((broadcast) => !broadcast.replaced);
      if (victim) {
        this.#finish(victim);
        return;
      }
    }
  }

  #tier(index: number): Broadcast[] {
    let queue = this.#tiers[index];
    while (!queue) {
      this.#tiers.push([]);
      queue = this.#tiers[index];
    }
    return queue;
  }
}
