/** Lets concurrent pulls download a layer that they share only once. */
import { delay, systemClock } from '../../base/index.ts';

const pollMs = 100;
/** A pull stops waiting for a download that has received nothing for this long. */
const stallMs = 10_000;

/** @param current the bytes of the layer so far. */
export type LayerProgress = (current: number) => void;

export class LayerTurns {
  /** Digest → its download. BOUNDED by the pulls in progress. */
  readonly #running = new Map<string, { current: number }>();

  /** Runs `download` after another pull's download of this layer has ended or stalled. `progress` hears of both. */
  async run(
    digest: string,
    signal: AbortSignal,
    progress: LayerProgress,
    download: (progress: LayerProgress) => Promise<void>,
  ): Promise<void> {
    let [seen, idleMs] = [0, 0];
    for (let other = this.#running.get(digest); other && idleMs < stallMs; other = this.#running.get(digest)) {
      idleMs = other.current === seen ? idleMs + pollMs : 0;
      seen = other.current;
      if (idleMs === 0) progress(seen);
      await delay(systemClock, pollMs, signal);
    }
    const own = { current: 0 };
    this.#running.set(digest, own);
    try {
      await download((current) => {
        own.current = current;
        progress(current);
      });
    } finally {
      if (this.#running.get(digest) === own) this.#running.delete(digest);
    }
  }
}
