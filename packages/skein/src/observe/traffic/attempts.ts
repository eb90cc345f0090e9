/** Tells new connections from those that a client tries again. */
import type { CountedWay, Way } from './history.ts';
import type { Loss } from './kernel/records.ts';

/** The key of everything from one endpoint to another. */
export const pairOf = ({ source, destination, networkId }: Pick<Way, 'source' | 'destination' | 'networkId'>): string =>
  [source.task, destination.task || destination.address, networkId].join('\n');

/** The attempts of one reading. Ports count each SYN as an attempt, also those that a socket sends again. */
export class Attempts {
  /** SYNs of each pair that may be repeated ones. */
  readonly #counted = new Map<string, number>();

  constructor(counted: readonly CountedWay[]) {
    for (const { way, counts } of counted)
      if (counts.attempts > 0) this.#counted.set(pairOf(way), (this.#counted.get(pairOf(way)) ?? 0) + counts.attempts);
  }

  /** @returns what to add to the attempts of the pair. The sum is never negative, because metrics may only grow. */
  correction(way: Way, { segments, unanswered }: Pick<Loss, 'segments' | 'unanswered'>): number {
    const counted = this.#counted.get(pairOf(way)) ?? 0;
    // The SYNs have not reached the port: a firewall of the container drops them, or nobody has answered its ARP request.
    if (counted === 0) return unanswered;
    const repeated = Math.min(segments, counted);
    this.#counted.set(pairOf(way), counted - repeated);
    return -repeated;
  }
}
