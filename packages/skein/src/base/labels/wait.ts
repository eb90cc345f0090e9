/** The values of the label `skein.wait`. */
import { parseDuration } from '../time/duration.ts';

export const defaultWaitMs = 30_000;
const longestWaitMs = 600_000;

/** @returns milliseconds, or undefined if the text is invalid. */
export function parseWait(text: string): number | undefined {
  if (!/^(0|((\d+\.)?\d+(ms|s|m)){1,3})$/.test(text)) return undefined;
  const milliseconds = Math.ceil(parseDuration(text) / 1e6);
  return milliseconds <= longestWaitMs ? milliseconds : undefined;
}
