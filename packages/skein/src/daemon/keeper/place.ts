/** The file in which the daemon leaves its place in the gossip to the keeper. It has the network keys, as the kernel does. */
import { rmSync } from 'node:fs';
import * as z from 'zod';
import { errorText, type Logger } from '../../base/index.ts';
import { json, readStored, writeCache } from '../../base/state/index.ts';
import type { GossipPlace } from '../../net/cluster/index.ts';
import { keeperFiles } from './files.ts';

const key = z.object({
  subsystem: z.string(),
  key: z.base64().transform((text): Uint8Array => Buffer.from(text, 'base64')),
  lamportTime: z.string().transform(BigInt),
});
const end = z.object({ vtep: z.string(), dataPathPort: z.number(), pathMtu: z.number().optional() });
const shape = z.object({
  addresses: z.object({ bind: z.string(), advertise: z.string(), dataPath: z.string() }),
  dataPathPort: z.number(),
  usesTunnel: z.boolean(),
  ends: end.extend({ spare: end.extend({ vteps: z.record(z.string(), z.string()) }).optional() }),
  keys: z.array(key),
  managers: z.array(z.string()),
  meta: z.string(),
  isRestarting: z.boolean(),
  fastPath: z.enum(['auto', 'off', 'clsact']),
  /** By `monotonicMs`. */
  writtenMs: z.number(),
});

export type StoredPlace = z.output<typeof shape>;

/** All processes of a host share this clock, and nobody sets it. */
export const monotonicMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

/** @returns undefined if the keeper has no place in the gossip. @throws DamagedState */
export const readPlace = (execRoot: string): StoredPlace | undefined =>
  readStored(keeperFiles(execRoot).place, json(shape), 'start the daemon');

/** Logs a failure, because the daemon works without a keeper. @param place undefined outside of the gossip. */
export function leavePlace(
  { execRoot, fastPath, logger }: { execRoot: string; fastPath: StoredPlace['fastPath']; logger: Logger },
  place: GossipPlace | undefined,
): void {
  const path = keeperFiles(execRoot).place;
  try {
    // Without the only manager, no task starts anywhere, so there is nothing to follow.
    if (place === undefined || place.managers.length === 0) {
      rmSync(path, { force: true });
      return;
    }
    const keys = place.keys.map(({ subsystem, key, lamportTime }) => {
      return { subsystem, key: Buffer.from(key).toString('base64'), lamportTime: String(lamportTime) };
    });
    writeCache(path, JSON.stringify({ ...place, keys, fastPath, writtenMs: monotonicMs() }));
  } catch (error) {
    logger.warn({ path, error: errorText(error) }, 'the keeper will not be able to follow the gossip');
  }
}
