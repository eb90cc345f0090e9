import { CommandError } from '../command-error.ts';
import { errorText } from '../errors.ts';
import { sizeOf } from '../text/size.ts';
import { parseDuration as parseGoDuration } from '../time/duration.ts';

/** Parses a Go duration such as `1m30s`. @returns nanoseconds. @throws CommandError. */
export function parseDuration(text: string): number {
  try {
    return parseGoDuration(text);
  } catch (cause) {
    throw new CommandError(errorText(cause), 1, { cause });
  }
}

/** Parses a size such as `50m` or `1.5GiB`, in powers of 1024 (docker/go-units RAMInBytes). @returns bytes. */
export function parseBytes(text: string): number {
  const bytes = sizeOf(text);
  if (bytes === undefined) throw new CommandError(`invalid size: '${text}'`);
  return bytes;
}

const nanosPerUnit = 1e9;

/** Parses a decimal number of CPUs. @returns billionths: 500000000 for `0.5`. */
export function parseDecimal(text: string): number {
  if (!/^\d*\.?\d+$/.test(text)) throw new CommandError(`failed to parse ${text} as a rational number`);
  const nanos = Number(text) * nanosPerUnit;
  if (Math.abs(nanos - Math.round(nanos)) > 1e-6) throw new CommandError('value is too precise');
  return Math.round(nanos);
}
