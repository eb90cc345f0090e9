/** Tasks that ran on this host under another engine. They start here again, with their IDs, addresses and volumes. */
import { join } from 'node:path';
import * as z from 'zod';
import { errorText, type Logger } from '../../base/index.ts';
import { json, makeDirectoryDurably, readStored, removeDurably, writeDurablySync } from '../../base/state/index.ts';

const pathIn = (directory: string): string => join(directory, 'handover.json');

/** @param directory of the agent, which must not run. */
export function writeHandover(directory: string, taskIds: readonly string[]): void {
  makeDirectoryDurably(directory);
  writeDurablySync(pathIn(directory), JSON.stringify({ tasks: taskIds }));
}

export const removeHandover = (directory: string): void => removeDurably(pathIn(directory));

/** Without the file, such tasks fail and the manager replaces them. */
export function readHandover(directory: string, logger: Logger): ReadonlySet<string> {
  try {
    return new Set(readStored(pathIn(directory), json(z.object({ tasks: z.array(z.string()) })), 'remove it')?.tasks);
  } catch (error) {
    logger.warn({ error: errorText(error) }, 'cannot read the tasks of the former engine');
    return new Set();
  }
}
