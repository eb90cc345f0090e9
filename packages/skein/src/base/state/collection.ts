import { readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import * as z from 'zod';
import type { Logger } from '../index.ts';
import { DamagedState, damagedSuffix } from './damage.ts';
import { json, namesIn, readStored } from './reader.ts';
import { makeDirectoryDurably, removeDurably, renameDurably, unfinishedSuffix, writeDurablySync } from './writer.ts';

const suffix = '.json';

export const recordPath = (directory: string, key: string): string => join(directory, key + suffix);

export const keysIn = (directory: string): string[] =>
  namesIn(directory).flatMap((name) => (name.endsWith(suffix) ? [basename(name, suffix)] : []));

/** A folder of JSON files, one for each key. Only the process that owns the folder may open it. */
export class Collection<T> {
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #shape: z.ZodType;
  readonly #isReplaceable: boolean;
  /** Key → JSON as it is on disk, so that what has not changed is not written again. BOUNDED by the files. */
  readonly #written = new Map<string, string>();

  /**
   * @param shape what a file must have to be a `T`.
   * @param options.isReplaceable whether the owner loses nothing without a file. A damaged one is then renamed and logged.
   */
  constructor(directory: string, logger: Logger, shape: z.ZodType = z.unknown(), { isReplaceable = false } = {}) {
    this.#isReplaceable = isReplaceable;
    this.#directory = directory;
    this.#shape = shape;
    this.#logger = logger;
    makeDirectoryDurably(directory);
    // A crash in a write leaves these, and their keys may never be written again.
    for (const entry of readdirSync(directory, { withFileTypes: true }))
      if (entry.isFile() && entry.name.endsWith(suffix + unfinishedSuffix)) rmSync(join(directory, entry.name));
  }

  /** Writes the value so that a crash leaves the old one or the new one. */
  put(key: string, value: T): void {
    const text = JSON.stringify(value);
    if (this.#written.get(key) === text) return;
    writeDurablySync(this.#path(key), text);
    this.#written.set(key, text);
  }

  delete(key: string): void {
    this.#written.delete(key);
    removeDurably(this.#path(key));
  }

  /** Reads all values. @throws DamagedState */
  all(): Map<string, T> {
    const values = new Map<string, T>();
    for (const key of keysIn(this.#directory)) {
      const path = this.#path(key);
      try {
        const value = readStored(path, json(this.#shape), 'remove it');
        if (value !== undefined) values.set(key, value as T);
      } catch (error) {
        if (!this.#isReplaceable || !(error instanceof DamagedState)) throw error;
        this.#logger.warn({ path, keptAs: path + damagedSuffix }, 'replacing a damaged file');
        renameDurably(path, path + damagedSuffix);
        this.#written.delete(key);
      }
    }
    return values;
  }

  #path(key: string): string {
    return recordPath(this.#directory, key);
  }
}
