/**
 * Tells servers that a task will connect under its virtual IP, before its program runs. Its `endpoint_table` row would come
 * too late for the first connections. These records give the task neither names nor traffic.
 */
import type { NetworkDB } from '@skein/gossip';
import { errorText, type Logger } from '../../base/index.ts';
import { callerTable, encodeRecord, recordOf } from './records.ts';
import type { PublishedEndpoint } from './types.ts';

type Gossip = Pick<NetworkDB, 'getEntry' | 'createEntry' | 'deleteEntry'>;

export class EarlyCallers {
  readonly #logger: Logger;
  /** This host's endpoints by container ID. BOUNDED by its containers. */
  readonly #own = new Map<string, readonly PublishedEndpoint[]>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Replaces the endpoints of a container of this host. */
  set(db: Gossip | undefined, containerId: string, endpoints: readonly PublishedEndpoint[]): void {
    const callers = endpoints.filter(({ showsVirtualIp, local }) => showsVirtualIp && !local);
    const gone = this.#own.get(containerId)?.filter((old) => !callers.some(({ id }) => id === old.id)) ?? [];
    if (callers.length === 0) this.#own.delete(containerId);
    else this.#own.set(containerId, callers);
    if (db === undefined) return;
    for (const endpoint of gone) this.#write(db, endpoint, undefined);
    for (const endpoint of callers) this.#write(db, endpoint, encodeRecord(recordOf(endpoint, true)));
  }

  /** A failure is only logged: the task's later record has the same facts. */
  #write(db: Gossip, { id, networkId, name }: PublishedEndpoint, value: Uint8Array | undefined): void {
    try {
      const isPresent = db.getEntry(callerTable, networkId, id) !== undefined;
      if (value && !isPresent) db.createEntry(callerTable, networkId, id, value);
      if (!value && isPresent) db.deleteEntry(callerTable, networkId, id);
    } catch (error) {
      this.#logger.warn({ endpoint: name, error: errorText(error) }, 'cannot tell servers about a new task');
    }
  }
}
