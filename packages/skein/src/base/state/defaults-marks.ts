/** Stores the release whose defaults a host has, in the two files that 0.3.0 and 0.4.0 look for. So a downgrade keeps the values. */
import { existsSync, readFileSync } from 'node:fs';
import { migrated, releaseHas } from '../defaults.ts';
import type { Layout } from './layout.ts';
import { removeDurably, writeDurablySync } from './writer.ts';

export function readDefaults({ newInstallation, toolDefaults }: Layout): string {
  if (!existsSync(toolDefaults)) return existsSync(newInstallation) ? '0.3.0' : '0.2.0';
  if (!existsSync(newInstallation)) return migrated;
  // 0.4.0 has left the file empty.
  return /^\d+\.\d+\.\d+$/.exec(readFileSync(toolDefaults, 'utf8').trim())?.[0] ?? '0.4.0';
}

/** After a crash, each default has its old value or its new one. */
export function writeDefaults({ newInstallation, toolDefaults }: Layout, release: string): void {
  if (releaseHas(release, 'disk-cleanup')) writeDurablySync(newInstallation, '');
  else removeDurably(newInstallation);
  if (releaseHas(release, 'report-as-docker')) writeDurablySync(toolDefaults, `${release}\n`);
  else removeDurably(toolDefaults);
}
