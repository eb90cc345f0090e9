/** The version of everything that a host stores. */
import * as z from 'zod';
import { SkeinError } from '../index.ts';
import { layoutOf } from './layout.ts';
import { json, readStored } from './reader.ts';
import { writeDurablySync } from './writer.ts';

/** Raise it, and add a conversion, when the previous release would misread a file that this one writes. */
export const hostFormat = 2;

const shape = z.looseObject({ format: z.int().positive() });

/** @returns undefined for an unmarked data root. @throws DamagedState, or SkeinError FailedPrecondition for a newer format. */
export function readFormat(dataRoot: string): number | undefined {
  const path = layoutOf(dataRoot).format;
  const format = readStored(path, json(shape), 'remove it, and Skein detects the format')?.format;
  if (format !== undefined) requireKnownFormat(path, format);
  return format;
}

/** @param path the file that names the format. */
export function requireKnownFormat(path: string, format: number): void {
  if (format <= hostFormat) return;
  throw new SkeinError(
    'FailedPrecondition',
    `${path} says that the data has format ${format}, but this version of Skein reads formats up to ${hostFormat}. ` +
      'Install the newer version again. Nothing was changed.',
  );
}

export function writeFormat(dataRoot: string, format: number): void {
  writeDurablySync(layoutOf(dataRoot).format, JSON.stringify({ format }));
}
