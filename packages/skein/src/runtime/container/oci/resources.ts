/** Limits of a container's cgroup. */
import { invalid } from '../../../base/index.ts';
import type { HostConfig } from '../types.ts';
import { userFiles } from '../user-paths/index.ts';
import { majorOf, minorOf } from './devices.ts';
import type { KernelLimits } from './supported-limits.ts';
import type { OciBlockIo, OciResources } from './types.ts';

/** CFS period in microseconds for NanoCpus (moby daemon/daemon_unix.go: 100 ms). */
const cpuPeriod = 100_000;
const nanoCpusPerCpu = 1e9;

/**
 * @returns the limits that a running container can change as well, without those that the kernel does not support. Swap
 * defaults to twice the memory, as in Docker.
 */
export function resourcesOf(host: HostConfig, kernel: KernelLimits): OciResources {
  const memory = kernel.memory ? memoryOf(host, kernel) : {};
  const cpu = { ...(kernel.cpu && cpuTimeOf(host)), ...(kernel.cpuset && cpusetOf(host)) };
  return {
    ...(Object.keys(memory).length > 0 && { memory }),
    ...(Object.keys(cpu).length > 0 && { cpu }),
    ...(host.PidsLimit !== 0 && kernel.pids && { pids: { limit: host.PidsLimit } }),
    ...(host.BlkioWeight && { blockIO: { weight: host.BlkioWeight } }),
  };
}

function memoryOf(host: HostConfig, kernel: KernelLimits): NonNullable<OciResources['memory']> {
  const swap = host.MemorySwap === undefined || host.MemorySwap === 0 ? 2 * host.Memory : host.MemorySwap;
  const swappiness = host.MemorySwappiness ?? -1;
  return {
    ...(host.Memory > 0 && { limit: host.Memory, ...(kernel.swap && { swap }) }),
    ...(host.MemoryReservation > 0 && kernel.reservation && { reservation: host.MemoryReservation }),
    ...(swappiness >= 0 && kernel.swappiness && { swappiness }),
    ...(host.OomKillDisable && kernel.oomKillDisable && { disableOOMKiller: true }),
  };
}

function cpuTimeOf(host: HostConfig): NonNullable<OciResources['cpu']> {
  const nanoCpus = host.NanoCpus > 0;
  return {
    ...(nanoCpus && { period: cpuPeriod, quota: Math.floor((host.NanoCpus * cpuPeriod) / nanoCpusPerCpu) }),
    ...(!nanoCpus && host.CpuPeriod && { period: host.CpuPeriod }),
    ...(!nanoCpus && host.CpuQuota && { period: host.CpuPeriod || cpuPeriod, quota: host.CpuQuota }),
    ...(host.CpuShares && { shares: host.CpuShares }),
    ...(host.CpuRealtimeRuntime && { realtimeRuntime: host.CpuRealtimeRuntime }),
    ...(host.CpuRealtimePeriod && { realtimePeriod: host.CpuRealtimePeriod }),
  };
}

function cpusetOf(host: HostConfig): NonNullable<OciResources['cpu']> {
  return {
    ...(host.CpusetCpus && { cpus: host.CpusetCpus }),
    ...(host.CpusetMems && { mems: host.CpusetMems }),
  };
}

/** @returns whether the container's CPU time is limited. */
export function isThrottled(host: HostConfig): boolean {
  return host.NanoCpus > 0 || (host.CpuQuota ?? 0) > 0;
}

/** @returns limits of single block devices. @throws SkeinError InvalidArgument for a path without a device. */
export async function blockIoOf(host: HostConfig): Promise<OciBlockIo> {
  const rates = async (limits: HostConfig['BlkioDeviceReadBps']) =>
    await Promise.all((limits ?? []).map(async ({ Path, Rate }) => ({ ...(await numbersOf(Path)), rate: Rate })));
  const weights = (host.BlkioWeightDevice ?? []).map(async ({ Path, Weight }) => ({
    ...(await numbersOf(Path)),
    weight: Weight,
  }));
  return {
    ...(host.BlkioWeight && { weight: host.BlkioWeight }),
    ...(weights.length > 0 && { weightDevice: await Promise.all(weights) }),
    throttleReadBpsDevice: await rates(host.BlkioDeviceReadBps),
    throttleWriteBpsDevice: await rates(host.BlkioDeviceWriteBps),
    throttleReadIOPSDevice: await rates(host.BlkioDeviceReadIOps),
    throttleWriteIOPSDevice: await rates(host.BlkioDeviceWriteIOps),
  };
}

async function numbersOf(path: string): Promise<{ major: number; minor: number }> {
  const found = await userFiles.find(path);
  if (!found) throw invalid(`cannot limit block device "${path}": no such file or directory`);
  if (!found.isBlockDevice) throw invalid(`cannot limit "${path}": not a block device`);
  return { major: majorOf(found.rdev), minor: minorOf(found.rdev) };
}
