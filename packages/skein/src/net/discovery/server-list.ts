/** A file with the DNS servers of this host's containers, for the keeper. */

import { existsSync, readFileSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { errorText, type Logger } from '../../base/index.ts';
import { writeCache } from '../../base/state/index.ts';
import type { ServerPorts } from './redirect.ts';
import type { Resolver } from './types.ts';

/** Changes are written together, in milliseconds. No container starts that fast. */
const writeDelayMs = 20;

export interface ListedServer {
  readonly resolver: Resolver;
  readonly ports: ServerPorts;
}

export interface Listing {
  readonly servers: readonly ListedServer[];
  /** IDs of endpoints whose host is lost, which the file of names does not say. */
  readonly lost: ReadonlySet<string>;
}

/** Only the build that wrote the file reads it. @returns no servers if there is no file. */
export function readServers(path: string): Listing {
  return existsSync(path) ? (deserialize(readFileSync(path)) as Listing) : { servers: [], lost: new Set() };
}

export class ServerList implements Disposable {
  readonly #path: string;
  readonly #listing: () => Listing;
  readonly #logger: Logger;
  #timer: NodeJS.Timeout | undefined;

  constructor(path: string, listing: () => Listing, logger: Logger) {
    this.#path = path;
    this.#listing = listing;
    this.#logger = logger;
    this.changed();
  }

  changed(): void {
    this.#timer ??= setTimeout(() => this.#write(), writeDelayMs).unref();
  }

  [Symbol.dispose](): void {
    if (this.#timer !== undefined) this.#write();
  }

  #write(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    try {
      // JSON has no maps.
      writeCache(this.#path, serialize(this.#listing()));
    } catch (error) {
      this.#logger.warn({ path: this.#path, error: errorText(error) }, 'cannot store the DNS servers of containers');
    }
  }
}
