/** Collects all damage in a data root, so that one error can name it. An audit changes nothing. */
import { existsSync } from 'node:fs';
import { parse as parsePath } from 'node:path';
import type * as z from 'zod';
import { keysIn, recordPath } from './collection.ts';
import { type Damage, DamagedState } from './damage.ts';
import { json, type Parser, readStored } from './reader.ts';

/** The price of continuing without a file. */
export interface Loss {
  /** See `Damage`. */
  readonly remedy: string;
  /** Runs if the user gives the file up. Safe to repeat. */
  readonly accept: () => void | Promise<void>;
}

export class Audit {
  /** By path. */
  readonly #findings = new Map<string, Damage & Loss>();
  readonly #expected: string[] = [];

  get findings(): readonly (Damage & Loss)[] {
    return [...this.#findings.values()];
  }

  /** Makes `collection` miss a record that was set aside before the audit, so that its objects are given up too. */
  expect(path: string): void {
    this.#expected.push(path);
  }

  /** Only the first problem of a file counts. */
  report(path: string, problem: string, loss: Loss, reason?: string): void {
    if (!this.#findings.has(path)) this.#findings.set(path, { path, problem, reason, ...loss });
  }

  /** Reports the file if it does not exist. */
  require(path: string, loss: Loss): void {
    if (!existsSync(path)) this.report(path, 'is missing', loss);
  }

  /** Reports the damage that `read` throws. @returns undefined then. */
  attempt<T>(read: () => T, loss: Loss): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof DamagedState)) throw error;
      for (const { path, problem, reason } of error.damages) this.report(path, problem, loss, reason);
      return undefined;
    }
  }

  /** @returns undefined if the file is absent or damaged. */
  read<T>(path: string, parse: Parser<T>, loss: Loss): T | undefined {
    return this.attempt(() => readStored(path, parse, loss.remedy), loss);
  }

  /** @param required keys that must have a record. @returns the valid records of a `Collection`. */
  collection<T>(
    { directory, shape }: { readonly directory: string; readonly shape: z.ZodType<T> },
    required: readonly string[],
    lossOf: (key: string) => Loss,
  ): Map<string, T> {
    const records = new Map<string, T>();
    const expected = this.#expected
      .map((path) => parsePath(path))
      .flatMap(({ dir, name }) => (dir === directory ? [name] : []));
    for (const key of new Set([...keysIn(directory), ...required, ...expected])) {
      const [path, loss] = [recordPath(directory, key), lossOf(key)];
      // Earlier releases renamed a file that they could not read, and continued without it.
      if (!existsSync(`${path}.unreadable`)) this.require(path, loss);
      const record = this.read(path, json(shape), loss);
      if (record !== undefined) records.set(key, record);
    }
    return records;
  }
}
