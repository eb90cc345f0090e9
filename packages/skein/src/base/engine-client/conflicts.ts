/** An object's version also grows with its status. So an update can fail although nobody else has changed the spec. */
import { isDeepStrictEqual } from 'node:util';
import type { Int64 } from '../engine-api/index.ts';
import { EngineError } from './errors.ts';

const maxAttempts = 5;

interface Versioned {
  readonly Spec?: unknown;
  readonly Version?: { readonly Index?: Int64 | null | undefined } | null | undefined;
}

export interface UpdateOptions<Item> {
  /** An earlier answer, which saves the first read. If it is outdated, the daemon refuses its version. */
  readonly known?: Item;
  /** The new spec does not depend on the old one, so it also replaces one that has changed meanwhile. */
  readonly overwrites?: boolean;
}

export interface Update<Item> {
  /** The caller may change it. */
  readonly item: Item;
  /** Writes again with the latest version if only the status has changed. Fails if the spec has, unless it `overwrites`. */
  commit<Result>(write: (version: Int64) => Promise<Result>): Promise<Result>;
}

export const isConflict = (error: unknown): boolean =>
  error instanceof EngineError && error.reason.includes('update out of sequence');

export async function beginUpdate<Item extends Versioned>(
  read: () => Promise<Item>,
  { overwrites = false, known }: UpdateOptions<Item> = {},
): Promise<Update<Item>> {
  const first = known ?? (await read());
  return {
    item: structuredClone(first),
    async commit(write) {
      for (let attempt = 1, latest = first; ; attempt++) {
        try {
          return await write(latest.Version?.Index ?? 0);
        } catch (error) {
          if (!isConflict(error) || attempt === maxAttempts) throw error;
          latest = await read();
          if (!overwrites && !isDeepStrictEqual(latest.Spec, first.Spec)) throw error;
        }
      }
    },
  };
}
