/** A file with the DNS servers of this host's containers, for the process that stands in for the daemon. */

import { existsSync, readFileSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { errorText, type Logger } from '../common/index.ts';
import { writeCache } from '../state/index.ts';
import type { ServerPorts } from './redirect.ts';
import type { Resolver } from './types.ts';

/** Changes are written together, in milliseconds. No container starts that fast. */
const writeDelayMs = 20;

export interface ListedServer {
  readonly resolver: Resolver;
  readonly ports: ServerPorts;
}

/** Only the build that wrote the file reads it. @returns no servers if there is no file. */
export function readServers(path: string): ListedServer[] {
  return existsSync(path) ? (deserialize(readFileSync(path)) as ListedServer[]) : [];
}

export class ServerList implements Disposable {
  readonly #path: string;
  readonly #servers: () => ListedServer[];
  readonly #logger: Logger;
  #timer: NodeJS.Timeout | undefined;

  constructor(path: string, servers: () => ListedServer[], logger: Logger) {
    this.#path = path;
    this.#servers = servers;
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
      writeCache(this.#path, serialize(this.#servers()));
    } catch (error) {
      this.#logger.warn({ path: this.#path, error: errorText(error) }, 'cannot store the DNS servers of containers');
    }
  }
}
