/**
 * Shares the event loop between containers that print without pause and clients that read large logs. Each gets one short
 * turn at a time, so the daemon still serves the API, gossip and DNS in between.
 */
import { Socket } from 'node:net';
import { finished, type Readable, Transform } from 'node:stream';

/** Turns shorter than this are normal output and need no rest afterwards, in milliseconds. */
const shortTurnMs = 1;
/** Advantage of a worker that returns after a pause, in milliseconds of used time. */
const pauseCreditMs = 10;

/** A source of work, such as the output of one container. */
export interface Worker {
  /** Time used on the event loop in milliseconds. After a pause it is raised to the level of the other workers. */
  usedMs: number;
}

interface Waiting {
  readonly worker: Worker;
  readonly start: () => void;
}

/** Gives the next turn to the worker that has used the least time. After a long turn everybody rests for as long. */
export class Turns {
  /** BOUNDED: each worker waits for one turn at a time. */
  #waiting: Waiting[] = [];
  #isScheduled = false;
  /** The least time that any waiting worker has used. */
  #leastMs = 0;

  /**
   * Waits for a turn. It lasts until the caller next waits for I/O or a timer, and should take a few milliseconds at most.
   */
  async next(worker: Worker): Promise<void> {
    worker.usedMs = Math.max(worker.usedMs, this.#leastMs - pauseCreditMs);
    await new Promise<void>((start) => {
      this.#waiting.push({ worker, start });
      if (!this.#isScheduled) this.#schedule();
    });
  }

  /**
   * @returns the same data, one chunk per turn. If the new stream is destroyed early, the rest of the source is read and
   * discarded, so that its writer does not block.
   */
  pace(source: Readable): Readable {
    const worker: Worker = { usedMs: 0 };
    const paced = new Transform({
      transform: (chunk, _encoding, done) => void this.next(worker).then(() => done(null, chunk)),
    });
    finished(source, { writable: false }, (error) => error && paced.destroy(error));
    source.pipe(paced).once('close', () => {
      source.resume();
      if (source instanceof Socket) source.unref();
    });
    return paced;
  }

  #schedule(): void {
    this.#isScheduled = true;
    let startedMs = 0;
    let chosen: Worker | undefined;
    // Node empties the microtask queue between two immediates. So the second one runs at the end of the turn.
    setImmediate(() => {
      const next = this.#waiting.reduce((least, each) => (each.worker.usedMs < least.worker.usedMs ? each : least));
      this.#waiting = this.#waiting.filter((each) => each !== next);
      chosen = next.worker;
      this.#leastMs = Math.max(this.#leastMs, chosen.usedMs);
      startedMs = performance.now();
      next.start();
    });
    setImmediate(() => {
      const tookMs = performance.now() - startedMs;
      if (chosen) chosen.usedMs += tookMs;
      if (tookMs < shortTurnMs) this.#continue();
      else setTimeout(() => this.#continue(), tookMs);
    });
  }

  #continue(): void {
    this.#isScheduled = false;
    if (this.#waiting.length > 0) this.#schedule();
  }
}
