import { type Logger, pino } from 'pino';

export type { Logger } from 'pino';

/** @returns a logger that writes JSON lines to standard error, `level` as in pino (`debug`, `info`, …). */
export const createLogger = (level: string): Logger => createAdjustableLogger(level).logger;

/** Like `createLogger`. `setLevel` also changes loggers that were derived from it. */
export function createAdjustableLogger(level: string): { logger: Logger; setLevel: (level: string) => void } {
  /** BOUNDED by the components of the daemon. */
  const all = new Set<Logger>();
  const options = { level, base: undefined, timestamp: pino.stdTimeFunctions.isoTime };
  const logger = pino({ ...options, onChild: (child) => void all.add(child) }, pino.destination(2));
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
