/** The file in which the daemon leaves its place in the gossip to the keeper and the next daemon. It has the network keys, as the kernel does. */
import { rmSync } from 'node:fs';
import { fromBinary, toBinary } from '@bufbuild/protobuf';
import * as z from 'zod';
import { errorText, type Logger } from '../../base/index.ts';
import { json, readStored, writeCache } from '../../base/state/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { GossipPlace, PlaceStore } from '../../net/cluster/index.ts';
import { espShape } from '../../net/overlay/state.ts';
import { keeperFiles } from './files.ts';

const key = z.object({
  subsystem: z.string(),
  key: z.base64().transform((text): Uint8Array => Buffer.from(text, 'base64')),
  lamportTime: z.string().transform(BigInt),
});
const end = z.object({ vtep: z.string(), dataPathPort: z.number(), pathMtu: z.number().optional() });
const message = z.base64().transform((text) => fromBinary(SessionMessageSchema, Buffer.from(text, 'base64')));
const shape = z.object({
  addresses: z.object({ bind: z.string(), advertise: z.string(), dataPath: z.string() }),
  dataPathPort: z.number(),
  usesTunnel: z.boolean(),
  ends: end.extend({ spare: end.extend({ vteps: z.record(z.string(), z.string()) }).optional(), esp: espShape }),
  keys: z.array(key),
  managers: z.array(z.string()),
  meta: z.string(),
  isRestarting: z.boolean(),
  resumption: z.object({ message, peers: z.array(z.string()) }).optional(),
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

/** Logs failures, because the daemon works without the file. */
export function placeStore(options: {
  execRoot: string;
  fastPath: StoredPlace['fastPath'];
  logger: Logger;
}): { read(): StoredPlace | undefined } & PlaceStore {
  const { execRoot, fastPath, logger } = options;
  const path = keeperFiles(execRoot).place;
  const orLog = <T>(consequence: string, action: () => T): T | undefined => {
    try {
      return action();
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, consequence);
      return undefined;
    }
  };
  return {
    read: () => orLog('the gossip has to wait for a leader', () => readPlace(execRoot)),
    write: (place) =>
      orLog('the keeper will not be able to follow the gossip', () => {
        if (place === undefined) rmSync(path, { force: true });
        else replaceOrRemove(path, JSON.stringify({ ...encoded(place), fastPath, writtenMs: monotonicMs() }));
      }),
  };
}

/** An outdated place could lead the networks back to a former data path. */
function replaceOrRemove(path: string, content: string): void {
  try {
    writeCache(path, content);
  } catch (error) {
    rmSync(path, { force: true });
    throw error;
  }
}

function encoded({ keys, resumption, ...rest }: GossipPlace): object {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
  return {
    ...rest,
    keys: keys.map(({ subsystem, key, lamportTime }) => ({
      subsystem,
      key: text(key),
      lamportTime: String(lamportTime),
    })),
    resumption: resumption && { ...resumption, message: text(toBinary(SessionMessageSchema, resumption.message)) },
  };
}
