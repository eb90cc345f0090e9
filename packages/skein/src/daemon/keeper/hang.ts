/** The evidence of a daemon that hung, which the next one shows to the doctor. */
import * as z from 'zod';
import { json, readStored, writeCache } from '../../base/state/index.ts';
import { keeperFiles } from './files.ts';

const shape = z.object({
  /** Milliseconds since the epoch. */
  time: z.number(),
  kind: z.string(),
  /** The kernel's function in which it waited, and its callers. */
  stack: z.array(z.string()),
});
export type Hang = z.output<typeof shape>;

export const writeHang = (execRoot: string, hang: Hang): void =>
  writeCache(keeperFiles(execRoot).hang, `${JSON.stringify(hang)}\n`);

/** @throws DamagedState */
export function readHang(execRoot: string): (Hang & { readonly file: string }) | undefined {
  const file = keeperFiles(execRoot).hang;
  const hang = readStored(file, json(shape), 'remove it');
  return hang && { ...hang, file };
}
