/** State on disk: folders of JSON files. */
import { readdirSync, readFileSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import * as z from 'zod';
import { errorText, type Logger } from '../common/index.ts';
import { makeDirectoryDurably, removeDurably, writeDurablySync } from './writer.ts';

const suffix = '.json';

/** A folder of JSON files, one for each key. */
export class Collection<T> {
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #shape: z.ZodType;
  /** Key → JSON as it is on disk, so that what has not changed is not written again. BOUNDED by the files. */
  readonly #written = new Map<string, string>();

  /** @param shape what a file must have to be a `T`. */
  constructor(directory: string, logger: Logger, shape: z.ZodType = z.unknown()) {
    this.#directory = directory;
    this.#shape = shape;
    this.#logger = logger;
    makeDirectoryDurably(directory);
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

  /** Reads all values. An unreadable file is reported and set aside: its objects are then removed as unknown. */
  all(): Map<string, T> {
    const values = new Map<string, T>();
    for (const name of readdirSync(this.#directory)) {
      if (!name.endsWith(suffix)) continue;
      const path = join(this.#directory, name);
      try {
        values.set(basename(name, suffix), this.#shape.parse(JSON.parse(readFileSync(path, 'utf8'))) as T);
      } catch (error) {
        this.#logger.error({ path, error: errorText(error) }, 'unreadable state file set aside');
        renameSync(path, `${path}.unreadable`);
      }
    }
    return values;
  }

  #path(key: string): string {
    return join(this.#directory, `${key}${suffix}`);
  }
}
