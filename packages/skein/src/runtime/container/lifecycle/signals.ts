/** Signal names and numbers for `--signal` and `STOPSIGNAL`. */
import { constants } from 'node:os';
import { SkeinError } from '../../../base/index.ts';

const realTimeMinimum = 34;
const realTimeMaximum = 64;

/** @param text `SIGTERM`, `term` or `15`. @returns its number. @throws SkeinError InvalidArgument `Invalid signal: X`. */
export function signalNumber(text: string): number {
  const invalid = (): SkeinError => new SkeinError('InvalidArgument', `invalid signal: ${text}`);
  if (/^-?\d+$/.test(text)) {
    const number = Number(text);
    if (number === 0) throw invalid();
    if (number < 0 || number > realTimeMaximum)
      throw new SkeinError('InvalidArgument', `the linux daemon does not support signal ${number}`);
    return number;
  }
  const name = text.toUpperCase().replace(/^SIG/, '');
  const realTime = /^RTM(IN|AX)(?:([+-])(\d+))?$/.exec(name);
  if (realTime) {
    const base = realTime[1] === 'IN' ? realTimeMinimum : realTimeMaximum;
    const number = base + Number(`${realTime[2] ?? ''}${realTime[3] ?? 0}`);
    if (number < realTimeMinimum || number > realTimeMaximum) throw invalid();
    return number;
  }
  const number = (constants.signals as Record<string, number>)[`SIG${name}`];
  if (number === undefined) throw invalid();
  return number;
}
