/** Releases attachments that a killed daemon had requested but not recorded. */
import type { StandaloneRecord } from './record.ts';

const sweepMs = 15_000;

interface SweepParts {
  /** @returns the IDs of this node's attachments. */
  readonly held: () => readonly string[];
  readonly records: () => readonly StandaloneRecord[];
  readonly release: (attachmentId: string) => void;
}

export class AttachmentSweep implements Disposable {
  readonly #parts: SweepParts;
  readonly #timer: NodeJS.Timeout;
  /** Attachments that no container had at the last check. */
  #unclaimed: ReadonlySet<string> = new Set();

  constructor(parts: SweepParts) {
    this.#parts = parts;
    this.#timer = setInterval(() => this.#check(), sweepMs);
    this.#timer.unref();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  /** Releases attachments that no container has at two checks in a row. */
  #check(): void {
    const { held, records, release } = this.#parts;
    const claimed = new Set(records().flatMap(({ networks }) => networks.map(({ attachment }) => attachment?.id)));
    const unclaimed = held().filter((id) => !claimed.has(id));
    for (const id of unclaimed.filter((each) => this.#unclaimed.has(each))) release(id);
    this.#unclaimed = new Set(unclaimed);
  }
}
