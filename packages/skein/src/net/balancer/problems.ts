import { errorText, type Logger } from '../../base/index.ts';

/** Logs a problem. @param what failed, as a message. */
export type Report = (what: string, error: unknown) => void;

/** @returns a function that logs errors, but not the same one twice in a row: failed work is repeated. */
export function createReport(logger: Logger): Report {
  let last = { what: '', text: '' };
  return (what, error) => {
    const text = errorText(error);
    if (last.what === what && last.text === text) return;
    last = { what, text };
    logger.error({ error: text }, what);
  };
}
