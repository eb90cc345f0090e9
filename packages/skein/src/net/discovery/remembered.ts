/** Keeps names on disk, for the time between the daemon's start and the first reports of its tasks and of gossip. */
import { readFileSync } from 'node:fs';
import * as z from 'zod';
import { errorText, type Logger } from '../../base/index.ts';
import { writeCache } from '../../base/state/index.ts';

/** Changes are written together, in milliseconds. */
const writeDelayMs = 500;
/** The same for this host's own records: after a crash, its keeper publishes what the file has. */
const ownDelayMs = 20;

/** Endpoint ID, network ID, and the record as in gossip (base64). */
const shape = z.array(z.tuple([z.string(), z.string(), z.string()]));
type Entry = z.output<typeof shape>[number];

export class RememberedNames implements Disposable {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #entries = new Map<string, Entry>();
  #timer: NodeJS.Timeout | undefined;
  #ownTimer: NodeJS.Timeout | undefined;

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
    for (const entry of this.#read()) this.#entries.set(entry[0], entry);
  }

  /** @returns what the last daemon knew. */
  entries(): { endpointId: string; networkId: string; value: Uint8Array }[] {
    return [...this.#entries.values()].map(([endpointId, networkId, value]) => {
      return { endpointId, networkId, value: Buffer.from(value, 'base64') };
    });
  }

  /** @param value undefined forgets the endpoint. */
  set(endpointId: string, networkId: string, value: Uint8Array | undefined, { isOwn = false } = {}): void {
    if (value === undefined) this.#entries.delete(endpointId);
    else this.#entries.set(endpointId, [endpointId, networkId, Buffer.from(value).toString('base64')]);
    this.#timer ??= setTimeout(() => this.#write(), writeDelayMs).unref();
    if (isOwn) this.#ownTimer ??= setTimeout(() => this.#write(), ownDelayMs).unref();
  }

  [Symbol.dispose](): void {
    if (this.#timer !== undefined) this.#write();
  }

  #read(): Entry[] {
    try {
      return shape.parse(JSON.parse(readFileSync(this.#path, 'utf8')));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        this.#logger.warn({ path: this.#path, error: errorText(error) }, 'cannot read the names of containers');
      return [];
    }
  }

  #write(): void {
    for (const timer of [this.#timer, this.#ownTimer]) clearTimeout(timer);
    [this.#timer, this.#ownTimer] = [undefined, undefined];
    try {
      writeCache(this.#path, JSON.stringify([...this.#entries.values()]));
    } catch (error) {
      this.#logger.warn({ path: this.#path, error: errorText(error) }, 'cannot store the names of containers');
    }
  }
}
