import { existsSync } from 'node:fs';
import { parentOf, processFile } from '../../base/host/processes.ts';
import { runProgram } from './executables.ts';

export const hasSystemd = (): boolean => existsSync('/run/systemd/system');

export const systemctl = (...words: string[]): string => runProgram('systemctl', words).trim();

/** @returns the words of a unit's property. */
export const unitProperty = (unit: string, name: string): string[] =>
  systemctl('show', '--value', `--property=${name}`, unit).split(' ').filter(Boolean);

/** A service with `Restart=` does not count as failed while it waits for the next attempt. */
export const hasFailed = (unit: string): boolean =>
  /^(failed|auto-restart)/.test(unitProperty(unit, 'SubState')[0] ?? '');

/** Does not wait for them. An earlier failure no longer counts. */
export function startUnits(units: readonly string[]): void {
  for (const unit of units.filter(hasFailed)) {
    systemctl('stop', unit);
    if (hasFailed(unit)) systemctl('reset-failed', unit);
  }
  systemctl('start', '--no-block', ...units);
}

/** @returns the service that runs the process, itself or through a script. A daemon that a user started has none. */
export function serviceOf(pid: number): string | undefined {
  const unit = /^\d+:(?:name=systemd)?:.*\/([^/]+\.service)(?:\/[^.\n]*)?$/m.exec(processFile(pid, 'cgroup'))?.[1];
  if (unit === undefined || !hasSystemd()) return undefined;
  const main = Number(unitProperty(unit, 'MainPID')[0]);
  return main === pid || (main === parentOf(pid) && /docker|skein/.test(unit)) ? unit : undefined;
}
