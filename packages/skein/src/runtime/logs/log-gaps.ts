/** Counts the lines that a log has lost, until it can take a mark in their place. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import * as z from 'zod';
import type { LogEntry } from './types.ts';

/** Its name in the container's run directory. That is on another file system than the log, and the keeper shares it. */
export const gapsFileName = 'log-gaps.json';

const gapShape = z.object({
  stream: z.enum(['stdout', 'stderr']),
  lines: z.number(),
  since: z.string(),
  until: z.string(),
  reason: z.string(),
});
type Gap = z.infer<typeof gapShape>;

export class LogGaps {
  readonly #path: string | undefined;
  /** One for each stream at most. Undefined until the file has been read. */
  #gaps: Gap[] | undefined;

  /** @param path carries the counts over to the next process that writes the log. */
  constructor(path?: string) {
    this.#path = path;
  }

  add({ stream, timestamp }: Pick<LogEntry, 'stream' | 'timestamp'>, lines: number, reason: string): void {
    if (lines === 0) return;
    const known = this.#all().find((gap) => gap.stream === stream);
    const gap = { stream, since: timestamp, reason, ...known, until: timestamp, lines: lines + (known?.lines ?? 0) };
    this.#store([...this.#all().filter((other) => other !== known), gap]);
  }

  /** @returns the marks that the log lacks, oldest first. */
  marks(): LogEntry[] {
    return this.#all().map(({ stream, lines, since, until, reason }) => {
      const what = lines === 1 ? '1 log line was' : `${lines} log lines were`;
      return { stream, timestamp: until, line: Buffer.from(`skein: ${what} lost here, since ${since}: ${reason}\n`) };
    });
  }

  /** Forgets the gap whose mark has been written. */
  close({ stream }: LogEntry): void {
    this.#store(this.#all().filter((gap) => gap.stream !== stream));
  }

  #all(): Gap[] {
    try {
      this.#gaps ??= this.#path ? z.array(gapShape).parse(JSON.parse(readFileSync(this.#path, 'utf8'))) : [];
    } catch {
      // The file exists only while there is a gap. An unreadable one must not stop the log.
      this.#gaps = [];
    }
    return this.#gaps;
  }

  #store(gaps: Gap[]): void {
    this.#gaps = gaps;
    if (this.#path === undefined) return;
    try {
      if (gaps.length === 0) rmSync(this.#path, { force: true });
      else writeFileSync(this.#path, JSON.stringify(gaps), { mode: 0o600 });
    } catch {
      // That disk may be full, too. This process still knows the count, and the caller reports the log's error.
    }
  }
}
