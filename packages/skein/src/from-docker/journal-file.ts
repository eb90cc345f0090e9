/** A JSON file from which an interrupted migration continues. */
import { dirname } from 'node:path';
import type * as z from 'zod';
import { json, makeDirectoryDurably, readStored, writeDurablySync } from '../base/state/index.ts';

export abstract class JournalFile<Contents> {
  protected readonly path: string;
  #record: Contents;

  protected constructor(path: string, record: Contents) {
    this.path = path;
    this.#record = record;
  }

  /** @returns undefined if there is no such file. @throws DamagedState */
  protected static read<Contents>(path: string, shape: z.ZodType<Contents>): Contents | undefined {
    return readStored(path, json(shape), 'restore it from a backup');
  }

  protected abstract textOf(record: Contents): string;

  get record(): Readonly<Contents> {
    return this.#record;
  }

  /** The whole record, with these changes, is on the disk when this returns. */
  save(changes: Partial<Contents> = {}): void {
    const record = { ...this.#record, ...changes };
    makeDirectoryDurably(dirname(this.path));
    writeDurablySync(this.path, this.textOf(record));
    this.#record = record;
  }
}
