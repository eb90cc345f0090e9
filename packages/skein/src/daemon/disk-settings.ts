/** The settings that keep the disk from filling. Their default depends on the age of the installation. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { type Layout, writeDurablySync } from '../base/state/index.ts';
import type { Settings } from './configuration/index.ts';

/** Call it before the daemon stores anything else. `skein migrate` removes the mark `newInstallation`. */
export function markIfNew(layout: Layout): void {
  const stored = [layout.format, layout.engineId, layout.containers, layout.containerd, layout.swarm, layout.volumes];
  if (stored.some(hasContent)) return;
  for (const mark of [layout.newInstallation, layout.toolDefaults]) writeDurablySync(mark, '', 0o600);
}

/** An empty directory may be a mount point that was prepared for the first start. */
function hasContent(path: string): boolean {
  if (!existsSync(path)) return false;
  return !statSync(path).isDirectory() || readdirSync(path).some((name) => name !== 'lost+found');
}

export class DiskSettings {
  readonly #layout: Layout;
  readonly #live: { readonly current: Settings };

  constructor(layout: Layout, live: { readonly current: Settings }) {
    this.#layout = layout;
    this.#live = live;
  }

  get isNewInstallation(): boolean {
    return existsSync(this.#layout.newInstallation);
  }

  isOn(key: 'disk-cleanup' | 'log-rotation'): boolean {
    return this.#live.current[key] ?? this.isNewInstallation;
  }

  /** @returns advice for an installation that has not chosen yet. */
  warnings(): string[] {
    if (this.isNewInstallation) return [];
    const settings = this.#live.current;
    const limitsLogs = settings['log-driver'] !== 'json-file' || 'max-size' in settings['log-opts'];
    const advice = (risk: string, key: string): string =>
      `${risk} can fill the disk: set "${key}" to true in daemon.json, or to false to end this warning`;
    return [
      ...(settings['disk-cleanup'] === undefined ? [advice('unused images', 'disk-cleanup')] : []),
      ...(settings['log-rotation'] === undefined && !limitsLogs ? [advice("containers' logs", 'log-rotation')] : []),
    ];
  }
}
