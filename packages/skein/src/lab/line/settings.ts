/** The delay and the loss of a host's line: as users type them, and as the lab stores them. */
import * as z from 'zod';
import { invalid } from '../../base/index.ts';
import { json, readStored } from '../../base/state/reader.ts';
import { parseDuration } from '../../base/time/duration.ts';

const longestDelayMs = 10_000;

const lineShape = z.object({
  /** The time that the line adds to a round trip: half of it in each direction. */
  delayMs: z.number(),
  /** The share of the frames that it drops, in each direction. */
  lossPercent: z.number(),
});
export type Line = Readonly<z.infer<typeof lineShape>>;

/** @returns milliseconds. @throws SkeinError InvalidArgument. */
export function parseDelay(text: string): number {
  const delayMs = /^(0|(\d+\.?\d*|\.\d+)m?s)$/.test(text) ? parseDuration(text) / 1e6 : Number.NaN;
  if (delayMs <= longestDelayMs) return delayMs;
  throw invalid(`invalid delay "${text}": use 0 to ${longestDelayMs / 1000}s with the unit ms or s, such as 80ms`);
}

/** The sign is required, because 0.5 could also mean half of the frames. @throws SkeinError InvalidArgument. */
export function parseLoss(text: string): number {
  const percent = /^(0|(\d+\.?\d*|\.\d+)%)$/.test(text) ? Number.parseFloat(text) : Number.NaN;
  if (percent <= 100) return percent;
  throw invalid(`invalid loss "${text}": use 0 to 100% with the percent sign, such as 0.5%`);
}

export const describeLine = ({ delayMs, lossPercent }: Line): string => `${delayMs}ms, ${lossPercent}% loss`;

/** @returns undefined if the host has no line. */
export const readLine = (file: string): Line | undefined =>
  readStored(file, json(lineShape), 'remove the line with "skein lab line HOST --remove"');
