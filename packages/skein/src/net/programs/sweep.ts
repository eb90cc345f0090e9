import { setImmediate as turn } from 'node:timers/promises';
import type { BpfMap } from '@skein/netlink';

/** Entries between two pauses for the rest of the process. */
const batch = 100;

/** Deletes some entries of a large map. @param isStopped ends the work before the next use of the map. */
export async function sweep(
  map: BpfMap,
  isOver: (key: Uint8Array, value: Uint8Array) => boolean,
  isStopped: () => boolean,
): Promise<void> {
  for (const [index, [key, value]] of map.entries().entries()) {
    if (index % batch === 0) await turn();
    if (isStopped()) return;
    if (isOver(key, value)) map.delete(key);
  }
}
