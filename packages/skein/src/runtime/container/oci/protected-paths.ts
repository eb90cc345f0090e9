/** Paths of /proc and /sys that a container cannot read, or cannot write (moby daemon/pkg/oci defaults.go). */
import { existsSync, readdirSync } from 'node:fs';
import type { HostConfig } from '../types.ts';

export const maskedPaths: readonly string[] = [
  '/proc/acpi',
  '/proc/asound',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/sys/devices/virtual/powercap',
  '/sys/firmware',
  ...throttleCounters(),
];

export const readonlyPaths: readonly string[] = [
  '/proc/bus',
  '/proc/fs',
  '/proc/irq',
  '/proc/sys',
  '/proc/sysrq-trigger',
];

/** @returns the directories that count how often each processor overheated. They reveal the work of other containers. */
export function throttleCounters(processors = '/sys/devices/system/cpu'): string[] {
  // globSync would load a library that stays in the daemon's memory.
  const names = existsSync(processors) ? readdirSync(processors).filter((name) => /^cpu\d+$/.test(name)) : [];
  return names
    .map((name) => `${processors}/${name}/thermal_throttle`)
    .filter(existsSync)
    .sort();
}

/** @returns the paths that the container's next start protects. */
export function protectedPaths(host: HostConfig): { maskedPaths: string[]; readonlyPaths: string[] } {
  const choose = (own: string[] | undefined, defaults: readonly string[]): string[] => {
    if (host.Privileged) return [];
    return own && (own.length > 0 || host.keepsEmptyPaths) ? own : [...defaults];
  };
  return {
    maskedPaths: choose(host.MaskedPaths, maskedPaths),
    readonlyPaths: choose(host.ReadonlyPaths, readonlyPaths),
  };
}
