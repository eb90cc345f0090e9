import { join } from 'node:path';
import * as z from 'zod';
import { json, readStored, writeDurablySync } from '../../base/state/index.ts';

/**
 * Decides how a manager restarts. `alone`: its own file has everything. `joining`: its etcd does not vote yet. `replicated`:
 * etcd has everything, and the file trails it.
 */
export interface SavedState {
  readonly format: 1;
  readonly mode: 'alone' | 'joining' | 'replicated';
  /** Grows with each `force-new-cluster`. Managers of different incarnations never talk to each other. */
  readonly incarnation: number;
  /** The node IDs of all managers. */
  readonly managers: readonly string[];
}

const shape = z.looseObject({
  format: z.literal(1, 'another version of Skein wrote it'),
  mode: z.enum(['alone', 'joining', 'replicated']),
  incarnation: z.number(),
  managers: z.array(z.string()),
});

export const savedStatePath = (directory: string): string => join(directory, 'replication.json');

/** @returns undefined for a new manager, or one of a release before several managers. @throws DamagedState */
export function readSavedState(directory: string): SavedState | undefined {
  return readStored(savedStatePath(directory), json(shape), 'leave the swarm with --force');
}

/** @returns whether the manager with this directory has a vote. The others may have no majority without it. */
export const hasVote = (directory: string): boolean => readSavedState(directory)?.mode === 'replicated';

/** Replaces the saved state atomically. It is on disk when this returns. */
export function writeSavedState(directory: string, state: SavedState): void {
  writeDurablySync(savedStatePath(directory), JSON.stringify(state));
}
