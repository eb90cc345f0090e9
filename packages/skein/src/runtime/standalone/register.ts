/** The records of this host's standalone containers, in memory and on disk. Changes of a container run one at a time. */

import { join } from 'node:path';
import * as z from 'zod';
import { KeyedQueue, type Logger, SkeinError } from '../../base/index.ts';
import { Collection } from '../../base/state/index.ts';
import type { StandaloneRecord } from './record.ts';

/** Members that every record has. */
const recordShape = z.looseObject({
  containerId: z.string(),
  name: z.string(),
  mode: z.looseObject({ kind: z.string() }),
  networks: z.array(z.looseObject({ target: z.string() })),
});

export const standaloneRecords = (stateDirectory: string) => ({
  directory: join(stateDirectory, 'containers'),
  shape: recordShape,
});

export class Register {
  readonly #store: Collection<StandaloneRecord>;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #records = new Map<string, StandaloneRecord>();
  readonly #queue = new KeyedQueue();

  /** Reads nothing before `load`. */
  constructor(directory: string, logger: Logger) {
    this.#store = new Collection(directory, logger, recordShape);
  }

  /** Reads the records of an earlier daemon. */
  load(): void {
    for (const [id, record] of this.#store.all()) this.#records.set(id, record);
  }

  all(): StandaloneRecord[] {
    return [...this.#records.values()];
  }

  find(id: string): StandaloneRecord | undefined {
    return this.#records.get(id);
  }

  /** @throws SkeinError NotFound. */
  get(id: string): StandaloneRecord {
    const record = this.#records.get(id);
    if (!record) throw new SkeinError('NotFound', `No such container: ${id}`);
    return record;
  }

  add(record: StandaloneRecord): void {
    this.#records.set(record.containerId, record);
    this.save(record);
  }

  /** Writes a changed record to disk. */
  save(record: StandaloneRecord): void {
    this.#store.put(record.containerId, record);
  }

  delete({ containerId }: StandaloneRecord): void {
    this.#records.delete(containerId);
    this.#store.delete(containerId);
  }

  /** Runs the action after all earlier actions of this container. */
  inOrder<T>(id: string, action: () => Promise<T>): Promise<T> {
    return this.#queue.run(id, action);
  }

  /** Resolves when the current actions of this container, or of all containers, have ended. */
  settled(id?: string): Promise<void> {
    return this.#queue.settled(id);
  }
}
