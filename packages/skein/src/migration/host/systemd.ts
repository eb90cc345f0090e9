import { existsSync } from 'node:fs';
import { parentOf, processFile } from './processes.ts';
import { runProgram } from './programs.ts';

export const hasSystemd = (): boolean => existsSync('/run/systemd/system');

export const systemctl = (...words: string[]): string => runProgram('systemctl', words).trim();

/** @returns the words of a unit's property. */
export const unitProperty = (unit: string, name: string): string[] =>
  systemctl('show', '--value', `--property=${name}`, unit).split(' ').filter(Boolean);

/** @returns the service that runs the process, itself or through a script. A daemon that a user started has none. */
export function serviceOf(pid: number): string | undefined {
  const unit = /^\d+:(?:name=systemd)?:.*\/([^/]+\.service)(?:\/[^.\n]*)?$/m.exec(processFile(pid, 'cgroup'))?.[1];
  if (unit === undefined || !hasSystemd()) return undefined;
  const main = Number(unitProperty(unit, 'MainPID')[0]);
  return main === pid || (main === parentOf(pid) && /docker|skein/.test(unit)) ? unit : undefined;
}
