import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { hasCode } from '../errors.ts';
import type { Logger } from '../index.ts';
import { DamagedState, damagedSuffix } from './damage.ts';
import { json, namesIn, readStored } from './reader.ts';
import { makeDirectoryDurably, removeDurably, renameDurably, unfinishedSuffix, writeDurablySync } from './writer.ts';

const suffix = '.json';

export const recordPath = (directory: string, key: string): string => join(directory, key + suffix);

export const keysIn = (directory: string): string[] =>
  namesIn(directory).flatMap((name) => (name.endsWith(suffix) ? [basename(name, suffix)] : []));

interface CollectionOptions<T> {
  /** Whether the owner loses nothing without a file. A damaged one is then renamed and logged. */
  readonly isReplaceable?: boolean;
  /** @returns the part of a value that the next owner needs. By default, all of it. */
  readonly lasting?: (value: T) => unknown;
}

/** A folder of JSON files, one for each key. Only the process that owns the folder may open it. */
export class Collection<T> {
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #shape: z.ZodType;
  readonly #isReplaceable: boolean;
  readonly #lasting: (value: T) => unknown;
  /** Key → JSON as it is on disk, so that what has not changed is not written again. BOUNDED by the files. */
  readonly #written = new Map<string, string>();

  /** @param shape what a file must have to be a `T`. */
  constructor(directory: string, logger: Logger, shape: z.ZodType = z.unknown(), options: CollectionOptions<T> = {}) {
    this.#isReplaceable = options.isReplaceable ?? false;
    this.#lasting = options.lasting ?? ((value) => value);
    this.#directory = directory;
    this.#shape = shape;
    this.#logger = logger;
    makeDirectoryDurably(directory);
    // A crash in a write leaves these, and their keys may never be written again.
    for (const entry of readdirSync(directory, { withFileTypes: true }))
      if (entry.isFile() && entry.name.endsWith(suffix + unfinishedSuffix)) rmSync(join(directory, entry.name));
  }

  /** Writes the value so that a crash leaves the old one or the new one. A full disk is no error if the old one is as good. */
  put(key: string, value: T): void {
    const text = JSON.stringify(value);
    if (this.#written.get(key) === text) return;
    try {
      writeDurablySync(this.#path(key), text);
      this.#written.set(key, text);
    } catch (error) {
      // A new daemon stores again what it takes over, and has to serve it also without room.
      if (!hasCode(error, 'ENOSPC', 'EDQUOT') || !this.#isStored(key, text)) throw error;
    }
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

  #isStored(key: string, text: string): boolean {
    const lastingOf = (json: string): unknown => this.#lasting(JSON.parse(json) as T);
    try {
      return isDeepStrictEqual(lastingOf(readFileSync(this.#path(key), 'utf8')), lastingOf(text));
    } catch {
      // The caller reports the failed write.
      return false;
    }
  }

  #path(key: string): string {
    return recordPath(this.#directory, key);
  }
}
