/** The volumes with an identity that users have removed from this host. Without an entry, a task waits for its volume. */
import { join } from 'node:path';
import * as z from 'zod';
import { removalShape, type VolumeRemoval } from '../../../base/containers/volume-identity.ts';
import { DamagedState, json, readStored, writeDurably } from '../../../base/state/index.ts';

/** No volume has such a name. The file is lost together with the volumes' disk. */
const fileName = '.removed.json';
const keptRemovals = 500;

/** @param directory of the volumes. A damaged list counts as empty, which removes nothing and only makes tasks wait. */
export function readRemovals(directory: string): VolumeRemoval[] {
  try {
    return readStored(join(directory, fileName), json(z.array(removalShape)), 'remove it') ?? [];
  } catch (error) {
    if (error instanceof DamagedState) return [];
    throw error;
  }
}

/** Calls must not overlap. */
export async function noteRemoval(directory: string, removal: VolumeRemoval): Promise<void> {
  const removals = [...readRemovals(directory), removal].slice(-keptRemovals);
  await writeDurably(join(directory, fileName), JSON.stringify(removals));
}
