/** Tells this host from another one that was made from a copy of its disk. */
import { createHash } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { DamagedState, readStored, writeCache } from '../base/state/index.ts';

/** Each one is missing on some hosts, or equal on some clones. */
const sources = ['/sys/class/dmi/id/product_uuid', '/etc/machine-id'];

/**
 * The ID is kept until the next boot, so that a daemon whose containers run is never taken for another host.
 * @param address the one that the node advertises.
 */
export function hostIdOf(execRoot: string, address: string): string {
  const path = join(execRoot, 'host-id');
  const kept = textOf(path);
  if (kept !== undefined) return kept;
  const link = Object.values(networkInterfaces())
    .flat()
    .find((each) => each?.address === address);
  const facts = JSON.stringify(['skein', link?.mac, ...sources.map(textOf)]);
  const id = createHash('sha256').update(facts).digest('hex').slice(0, 16);
  writeCache(path, id);
  return id;
}

function textOf(path: string): string | undefined {
  try {
    return readStored(path, (text) => text, 'remove it');
  } catch (error) {
    if (error instanceof DamagedState) return undefined;
    throw error;
  }
}
