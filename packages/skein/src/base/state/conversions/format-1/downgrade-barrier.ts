/**
 * Stops commit 1eadc96, which reads no format file and would cut off all containers of a later format.
 *
 * Its first step with stored data is to build a path from the ID of each starting container. That fails for the record
 * below, and Node's error quotes the constructor's name. Commit 6ed207d skips the record, because it has no `hostConfig`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorText, isDiskFull } from '../../../index.ts';
import type { ConversionContext } from '../../convert.ts';
import { makeDirectoryDurably, writeDurablySync } from '../../writer.ts';

const message = "a newer Skein's data, which this version cannot read. Install the newer version again";

export const downgradeBarrier = {
  path: 'containers/.downgrade-guard/config.json',
  content: JSON.stringify({ version: 1, starting: true, id: { constructor: { name: message } } }),
} as const;

/** Writes the record, unless it is intact. */
export function ensureDowngradeBarrier({ dataRoot, logger }: ConversionContext): void {
  const path = join(dataRoot, downgradeBarrier.path);
  if (existsSync(path) && readFileSync(path, 'utf8') === downgradeBarrier.content) return;
  try {
    makeDirectoryDurably(dirname(path));
    writeDurablySync(path, downgradeBarrier.content);
  } catch (error) {
    // Users need the daemon to make room.
    if (!isDiskFull(errorText(error))) throw error;
    logger.warn({ path, error: errorText(error) }, 'could not store the guard against downgrades');
  }
}
