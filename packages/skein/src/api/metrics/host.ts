/** Metrics of the host's processors, memory and disks. */
import { type DiskSpace, lackOf } from '../../base/host/disk-space.ts';
import type { Engine } from '../types.ts';
import { gauge, gaugeBy, type Metric } from './exposition.ts';

export async function hostMetrics({ usage }: Engine): Promise<Metric[]> {
  const { cpu, memory } = await usage.own();
  return [
    {
      ...gauge('skein_host_cpu_seconds_total', 'CPU time of all processes of the host.', cpu.seconds),
      kind: 'counter',
    },
    gauge('skein_host_cpus', 'Processors of the host.', cpu.count),
    gauge('skein_host_memory_size_bytes', 'Memory of the host.', memory.total),
    gauge('skein_host_memory_available_bytes', 'Free memory, and caches that the kernel can drop.', memory.available),
  ];
}

/** @throws if the disk of the data root is missing. */
export async function diskMetrics({ usage }: Engine): Promise<Metric[]> {
  const { disks, dataRoot } = await usage.own();
  if (!disks.some(({ path }) => path === dataRoot)) throw new Error(`the disk of ${dataRoot} fails or does not answer`);
  const byDisk = (name: string, help: string, key: keyof DiskSpace): Metric =>
    gaugeBy(name, help, 'path', Object.fromEntries(disks.map((disk) => [disk.path, disk[key]])));
  return [
    byDisk('skein_host_disk_size_bytes', 'Size of a file system that the daemon writes to.', 'size'),
    byDisk('skein_host_disk_free_bytes', 'Its free space, for users other than root.', 'free'),
    byDisk('skein_host_disk_inodes', 'Its inodes; 0 if it has no such limit.', 'inodes'),
    byDisk('skein_host_disk_free_inodes', 'Its free inodes.', 'freeInodes'),
    {
      name: 'skein_host_disk_pressure',
      help: 'Whether its free space or inodes are below the threshold of that level.',
      kind: 'gauge',
      samples: disks.flatMap((disk) =>
        (['low', 'full'] as const).map((level) => [{ path: disk.path, level }, lackOf(disk, level) ? 1 : 0] as const),
      ),
    },
  ];
}
