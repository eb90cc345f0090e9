/** Formats the usage of a host or a service. Pure. */
import type { ClusterState, NodeUsage, RatedDisk, UsageReport } from '../api/types.ts';
import { bytes, memory, plural } from './format.ts';

export interface Reading {
  /** The part in use, from 0 to 1. Undefined if it is unknown. */
  readonly used: number | undefined;
  readonly detail: string;
  readonly level?: RatedDisk['level'];
}

export const resources = ['CPU', 'Memory', 'Disk'] as const;

export function readingsOf(usage: NonNullable<NodeUsage['usage']>): Record<(typeof resources)[number], Reading> {
  const { cpu, disks, dataRoot } = usage;
  const { total, available } = usage.memory;
  const main = disks.find(({ path }) => path === dataRoot);
  // The disk in the worst state, or else that of the data root.
  const disk = main && (disks.find(({ level }) => level === 'full') ?? disks.find(({ level }) => level) ?? main);
  return {
    CPU: { used: cpu.busy ?? undefined, detail: plural(cpu.count, 'CPU') },
    Memory: { used: usedOf(available, total), detail: `${memory(available)} free of ${memory(total)}` },
    Disk: disk === undefined ? { used: undefined, detail: 'fails or hangs' } : diskReading(disk, disk !== main),
  };
}

/** A disk runs out of space or of inodes. The reading is about the scarcer one. */
function diskReading({ path, size, free, inodes, freeInodes, level }: RatedDisk, hasPath: boolean): Reading {
  const [space, files] = [usedOf(free, size), usedOf(freeInodes, inodes)];
  const [used, detail] =
    (files ?? 0) > (space ?? 0)
      ? [files, `${plural(freeInodes, 'inode')} free`]
      : [space, `${bytes(free)} free of ${bytes(size)}`];
  return { used, detail: hasPath ? `${path}: ${detail}` : detail, level };
}

const usedOf = (free: number, total: number): number | undefined => (total > 0 ? 1 - free / total : undefined);

export const usedText = (used: number | undefined): string =>
  used === undefined ? 'unknown' : `${Math.round(used * 100)}%`;

/** `0.25 CPUs` */
const processors = (cpus: number): string => `${Number(cpus.toFixed(2))} ${cpus === 1 ? 'CPU' : 'CPUs'}`;

/** @returns the sums over the tasks that were measured. The texts say if that is not all of them. */
export function serviceReadings(
  { running, limits = {} }: Pick<ClusterState['services'][number], 'running' | 'limits'>,
  { nodes }: UsageReport,
): { readonly memory: string; readonly cpu: string; readonly gap: string } {
  const tasks = nodes.flatMap(({ usage }) => usage?.tasks ?? []);
  const reasons = nodes
    .filter(({ usage }) => usage?.tasks === undefined)
    .map(({ hostname, problem = 'it has measured no task' }) => `${hostname}: ${problem}`);
  const textOf = (key: 'memoryBytes' | 'cpus', format: (amount: number) => string): string => {
    const limit = limits[key];
    const sum = tasks.reduce((total, task) => total + task[key], 0);
    const used = tasks.length === 0 ? 'unknown' : format(sum);
    if (limit === undefined) return `${used}, no limit`;
    return `${used}, limit ${format(limit)}${running > 1 ? ' for each task' : ''}`;
  };
  const measured = `Measured ${tasks.length} of ${plural(running, 'task')}`;
  return {
    memory: textOf('memoryBytes', memory),
    cpu: textOf('cpus', (cpus) => (cpus > 0 && cpus < 0.01 ? 'under 0.01 CPUs' : processors(cpus))),
    gap: tasks.length < running ? `${[measured, ...reasons.slice(0, 3)].join('. ')}.` : '',
  };
}
