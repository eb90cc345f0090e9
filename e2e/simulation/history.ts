/** Everything that has happened in a run. Two runs of one seed have the same digest. */
import { createHash } from 'node:crypto';
import { errorText, type Logger } from '../../packages/skein/src/base/index.ts';
import { partOf } from '../../packages/skein/src/base/testing.ts';
import type { Process } from './platform/process.ts';
import type { Scheduler } from './platform/scheduler.ts';

export interface Line {
  readonly ms: number;
  readonly text: string;
  /** False for faults, commands and containers. */
  readonly isOfDaemon: boolean;
}

export function timeOf(ms: number): string {
  return new Date(ms).toISOString().slice(11, -1);
}

export class History {
  readonly lines: Line[] = [];
  readonly #scheduler: Scheduler;
  readonly #digest = createHash('sha256');

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  get digest(): string {
    return this.#digest.copy().update(String(this.#scheduler.events)).digest('hex').slice(0, 16);
  }

  note(text: string): void {
    this.#add(text, '', false);
  }

  /** The digest leaves these lines out. */
  debug(text: string): void {
    this.lines.push({ ms: this.#scheduler.now, text: `    ${text}`, isOfDaemon: true });
  }

  loggerOf(process: Process, showsDebug: boolean): Logger {
    const log = (fields: unknown, message?: string): void => {
      if (process.isDead) return;
      const text = `  ${process.machine.name}: ${message ?? fields}`;
      this.#add(text, message === undefined ? '' : ` ${JSON.stringify(fields, readable)}`, true);
    };
    const debug = (fields: unknown, message?: string): void => {
      if (!showsDebug || process.isDead) return;
      this.debug(`${process.machine.name}: ${message} ${JSON.stringify(fields, readable)}`);
    };
    return partOf<Logger>({ debug, info: log, warn: log, error: log });
  }

  /** @param details may contain paths and hashes of keys, which differ between runs. */
  #add(text: string, details: string, isOfDaemon: boolean): void {
    const { now } = this.#scheduler;
    this.#digest.update(`${now} ${text.replace(/: .*: .*/s, '')}\n`);
    this.lines.push({ ms: now, text: text + details, isOfDaemon });
  }
}

function readable(_key: string, value: unknown): unknown {
  if (value instanceof Error) return errorText(value);
  return typeof value === 'bigint' ? String(value) : value;
}
