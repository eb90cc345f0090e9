/**
 * Remembers that the leader has found another host with this node's ID. Otherwise this host would take over at the next reboot
 * of the other one, with data as old as the copy of its disk.
 */
import { basename, join } from 'node:path';
import { errorText, type Logger } from '../../base/index.ts';
import { namesIn, writeDurablySync } from '../../base/state/index.ts';
import { cloneFile } from '../../base/swarmkit/clone.ts';

const fileName = basename(cloneFile);

export class CloneMark {
  readonly #directory: string;
  readonly #logger: Logger;

  /** @param directory of the agent. */
  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  /** The user may remove the file at any time. */
  get isSet(): boolean {
    return namesIn(this.#directory).includes(fileName);
  }

  get remedy(): string {
    return `it runs no tasks. On a worker, run "docker swarm leave", and join again. If this host should replace the other one, shut that down, and remove ${this.#path}`;
  }

  /** After a failure, the leader's next refusal tries again. */
  set(): void {
    try {
      if (!this.isSet) writeDurablySync(this.#path, '');
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'could not store that this host is a clone');
    }
  }

  get #path(): string {
    return join(this.#directory, fileName);
  }
}
