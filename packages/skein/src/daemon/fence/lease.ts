/** The file in which the daemon tells the fence's process what to guard. The next build reads it, too. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { type Clock, ignoring, systemClock } from '../../base/index.ts';
import { monotonicMs } from '../keeper/place.ts';

const writerShape = z.object({
  taskId: z.string(),
  containerId: z.string(),
  pid: z.number().int().positive(),
  /** `major:minor` of the NFS mounts that it may write to. */
  devices: z.array(z.string()),
});
const shape = z.object({
  /** Any other process ends. */
  pid: z.number(),
  witnesses: z.array(z.string()),
  patienceMs: z.number(),
  heardMs: z.number(),
  writers: z.array(writerShape),
});
export type Writer = z.output<typeof writerShape>;
export type StoredLease = z.output<typeof shape>;

/** The fence's process writes a line to it when it has started. */
export const readyDescriptor = 3;

/** The daemon and the fence's process compare their times. */
export const hostClock: Clock = { ...systemClock, elapsed: monotonicMs };

export const fenceFiles = (execRoot: string) => ({
  lease: join(execRoot, 'keeper/fence.json'),
  log: join(execRoot, 'keeper/fence.log'),
});

/** @returns undefined if there is none, or it has another build's format. */
export function readLease(execRoot: string): StoredLease | undefined {
  const text = ignoring(['ENOENT'], () => readFileSync(fenceFiles(execRoot).lease, 'utf8'));
  return text === undefined ? undefined : shape.safeParse(JSON.parse(text)).data;
}
