/**
 * Brings a data root to the current format. A conversion only plans its changes. The runner copies the affected files, stores
 * the plan, and applies it. After a crash it applies the stored plan again, so no conversion sees half-converted data.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { errorText, isDiskFull, type Logger, SkeinError } from '../index.ts';
import { hostFormat, readFormat, requireKnownFormat, writeFormat } from './format.ts';
import { layoutOf } from './layout.ts';
import { json, readStored } from './reader.ts';
import { makeDirectoryDurably, removeDurably, writeDurablySync } from './writer.ts';

export interface FileChange {
  /** Relative to the data root. */
  readonly path: string;
  /** Null removes the file. */
  readonly content: string | null;
}

export interface ConversionContext {
  readonly dataRoot: string;
  readonly execRoot: string;
  readonly logger: Logger;
  /** The user has given up all missing files. */
  readonly givesUp?: boolean;
}

/** The step from one format to the next. Its functions change no stored file. */
export interface Conversion {
  readonly from: number;
  /** @returns whether a data root without a format file has the format `from`. */
  detect(context: ConversionContext): boolean;
  plan(context: ConversionContext): readonly FileChange[] | Promise<readonly FileChange[]>;
  /** Adds to the exec root what the new files refer to. It must be safe to repeat, and must not disturb the old version. */
  prepare?(context: ConversionContext): Promise<void>;
}

const planShape = z.object({
  to: z.int(),
  changes: z.array(z.object({ path: z.string(), content: z.string().nullable() })).readonly(),
});
type Plan = z.infer<typeof planShape>;

/** @param conversions the oldest first. @throws DamagedState, or SkeinError FailedPrecondition for an unknown format. */
export async function convert(context: ConversionContext, conversions: readonly Conversion[]): Promise<void> {
  const { dataRoot, logger } = context;
  const marked = resume(dataRoot);
  const found = marked ?? conversions.find((conversion) => conversion.detect(context))?.from ?? hostFormat;
  if (marked === undefined && found === hostFormat) mark(context);
  for (let from = found; from < hostFormat; from++) {
    const conversion = conversions.find((candidate) => candidate.from === from);
    if (!conversion)
      throw new SkeinError('FailedPrecondition', `${dataRoot} has format ${from}: upgrade to an earlier Skein first`);
    const plan: Plan = { to: from + 1, changes: await conversion.plan(context) };
    const backup = join(layoutOf(dataRoot).backups, `format-${from}`);
    for (const { path } of plan.changes) {
      if (existsSync(join(dataRoot, path))) write(join(backup, path), readFileSync(join(dataRoot, path)));
    }
    await conversion.prepare?.(context);
    writeDurablySync(layoutOf(dataRoot).conversion, JSON.stringify(plan));
    apply(dataRoot, plan);
    logger.info({ from, to: plan.to, files: plan.changes.length, backup }, 'migrated the stored state');
  }
}

/** Completes an interrupted conversion. @returns the format afterwards; undefined for an unmarked data root. */
function resume(dataRoot: string): number | undefined {
  const { conversion, backups } = layoutOf(dataRoot);
  const format = readFormat(dataRoot);
  const plan = readStored(conversion, json(planShape), `remove it and copy the files in ${backups} back`);
  if (!plan) return format;
  requireKnownFormat(conversion, plan.to);
  apply(dataRoot, plan);
  return plan.to;
}

function apply(dataRoot: string, { to, changes }: Plan): void {
  for (const { path, content } of changes) {
    if (content === null) removeDurably(join(dataRoot, path));
    else write(join(dataRoot, path), content);
  }
  writeFormat(dataRoot, to);
  removeDurably(layoutOf(dataRoot).conversion);
}

function write(path: string, content: string | Uint8Array): void {
  makeDirectoryDurably(dirname(path));
  writeDurablySync(path, content);
}

/** Users need the daemon to make room on a full disk. The next start detects the format again. */
function mark({ dataRoot, logger }: ConversionContext): void {
  try {
    writeFormat(dataRoot, hostFormat);
  } catch (error) {
    if (!isDiskFull(errorText(error))) throw error;
    logger.warn({ error: errorText(error) }, 'could not store the format of the data root');
  }
}
