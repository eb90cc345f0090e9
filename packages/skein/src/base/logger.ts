import { type DestinationStream, type Logger, pino } from 'pino';
import { printable } from './text/printable.ts';

export type { Logger } from 'pino';

/** @returns a logger that writes JSON lines to standard error, `level` as in pino (`debug`, `info`, …). */
export const createLogger = (level: string, destination?: DestinationStream): Logger =>
  createAdjustableLogger(level, destination).logger;

/** Like `createLogger`. `setLevel` also changes loggers that were derived from it. */
export function createAdjustableLogger(
  level: string,
  destination: DestinationStream = pino.destination(2),
): { logger: Logger; setLevel: (level: string) => void } {
  /** BOUNDED by the components of the daemon. */
  const all = new Set<Logger>();
  const options = { level, base: undefined, timestamp: pino.stdTimeFunctions.isoTime };
  // JSON leaves C1 controls and bidirectional marks as they are, and a terminal would obey them.
  const hooks = { streamWrite: (line: string) => printable(line, '\n') };
  const logger = pino({ ...options, hooks, onChild: (child) => void all.add(child) }, destination);
  all.add(logger);
  return {
    logger,
    setLevel: (wanted) => {
      for (const each of all) each.level = wanted;
    },
  };
}

/** A logger that drops everything, for tests. */
export function silentLogger(): Logger {
  return pino({ level: 'silent' });
}
