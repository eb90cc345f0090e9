/**
 * A version that the store of a single manager has reached. SQLite takes a lost or shortened log for an earlier state, and the
 * manager would then remove all newer tasks. This file reveals the loss. It exists only while the store has a log.
 */
import { join } from 'node:path';
import * as z from 'zod';
import { DamagedState, json, readStored, writeCache } from '../../base/state/index.ts';

export const storeVersionPath = (directory: string): string => join(directory, 'store-version.json');

export function writeStoreVersion(directory: string, version: bigint): void {
  writeCache(storeVersionPath(directory), JSON.stringify({ version: Number(version) }));
}

/** @returns 0 if the version is unknown. */
export function readStoreVersion(directory: string): number {
  try {
    return readStored(storeVersionPath(directory), json(z.object({ version: z.int() })), 'remove it')?.version ?? 0;
  } catch (error) {
    // A power loss may damage a cache. The manager writes it again.
    if (error instanceof DamagedState) return 0;
    throw error;
  }
}
