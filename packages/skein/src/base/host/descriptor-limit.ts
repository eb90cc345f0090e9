import { readdirSync, readFileSync } from 'node:fs';

/** @returns the soft limit of open files (proc(5), /proc/pid/limits). Node.js raises it to the hard limit at start. */
export function descriptorLimit(): number {
  const soft = /^Max open files\s+(\S+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
  return soft === undefined || soft === 'unlimited' ? Number.POSITIVE_INFINITY : Number(soft);
}

export const openDescriptors = (): number => readdirSync('/proc/self/fd').length;
