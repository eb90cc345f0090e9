/**
 * Computes a container's resource usage from a sample of the daemon's counters (docker/cli container/stats_helpers.go).
 */
import type { ContainerStats } from '../../../base/engine-api/index.ts';

export interface Usage {
  readonly id: string;
  readonly name: string;
  readonly cpuPercent: number;
  readonly memory: number;
  readonly memoryLimit: number;
  readonly received: number;
  readonly sent: number;
  readonly blockRead: number;
  readonly blockWritten: number;
  readonly processes: number;
}

export function usageOf(sample: ContainerStats): Usage {
  const networks = Object.values(sample.networks ?? {});
  const sum = (field: 'rx_bytes' | 'tx_bytes') => networks.reduce((total, each) => total + Number(each[field] ?? 0), 0);
  return {
    id: sample.id ?? '',
    name: (sample.name ?? '').replace(/^\//, ''),
    cpuPercent: cpuPercent(sample),
    memory: memoryOf(sample),
    memoryLimit: Number(sample.memory_stats?.limit ?? 0),
    received: sum('rx_bytes'),
    sent: sum('tx_bytes'),
    blockRead: blockBytes(sample, 'r'),
    blockWritten: blockBytes(sample, 'w'),
    processes: Number(sample.pids_stats?.current ?? 0),
  };
}

/** Percentage of one CPU since the previous sample. */
function cpuPercent({ cpu_stats: now, precpu_stats: before }: ContainerStats): number {
  const own = Number(now?.cpu_usage?.total_usage ?? 0) - Number(before?.cpu_usage?.total_usage ?? 0);
  const whole = Number(now?.system_cpu_usage ?? 0) - Number(before?.system_cpu_usage ?? 0);
  const processors = now?.online_cpus || (now?.cpu_usage?.percpu_usage?.length ?? 0);
  return own > 0 && whole > 0 ? (own / whole) * processors * 100 : 0;
}

/** Memory without reclaimable cache, whose name differs between cgroup v1 and v2. */
function memoryOf({ memory_stats: memory }: ContainerStats): number {
  const usage = Number(memory?.usage ?? 0);
  const inactive = Number(memory?.stats?.total_inactive_file ?? memory?.stats?.inactive_file ?? 0);
  return inactive < usage ? usage - inactive : usage;
}

function blockBytes(sample: ContainerStats, operation: 'r' | 'w'): number {
  return (sample.blkio_stats?.io_service_bytes_recursive ?? [])
    .filter((entry) => entry.op?.toLowerCase().startsWith(operation))
    .reduce((total, entry) => total + Number(entry.value ?? 0), 0);
}
