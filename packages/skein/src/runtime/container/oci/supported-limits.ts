/** Which limits the kernel's cgroups support. The others are discarded with dockerd's warnings. */
import { access, mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { HostConfig } from '../types.ts';

const cgroupRoot = '/sys/fs/cgroup';
/** Any size will do. */
const probedBytes = 64 * 1024 * 1024;

export interface KernelLimits {
  readonly memory: boolean;
  readonly swap: boolean;
  readonly reservation: boolean;
  readonly swappiness: boolean;
  readonly oomKillDisable: boolean;
  readonly pids: boolean;
  readonly cpu: boolean;
  readonly cpuset: boolean;
}

/** @param version of the control groups. */
export async function readKernelLimits(version: '1' | '2'): Promise<KernelLimits> {
  return version === '2' ? await unifiedLimits() : await legacyLimits();
}

/** Version 2 has neither swappiness nor a way to disable the OOM killer (kernel Documentation/admin-guide/cgroup-v2.rst). */
async function unifiedLimits(): Promise<KernelLimits> {
  const controllers = (await readFile(join(cgroupRoot, 'cgroup.controllers'), 'utf8')).trim().split(' ');
  const has = (name: string): boolean => controllers.includes(name);
  const memory = has('memory');
  const none = { swappiness: false, oomKillDisable: false };
  return {
    ...none,
    memory,
    swap: memory,
    reservation: memory,
    pids: has('pids'),
    cpu: has('cpu'),
    cpuset: has('cpuset'),
  };
}

/** Version 1 counts swap only if the kernel was booted with that option (kernel Documentation/admin-guide/cgroup-v1/memory.rst). */
async function legacyLimits(): Promise<KernelLimits> {
  const has = (file: string): Promise<boolean> =>
    access(join(cgroupRoot, file)).then(
      () => true,
      () => false,
    );
  return {
    memory: await has('memory/memory.limit_in_bytes'),
    swap: await has('memory/memory.memsw.limit_in_bytes'),
    reservation: await keepsReservations(),
    swappiness: await has('memory/memory.swappiness'),
    oomKillDisable: await has('memory/memory.oom_control'),
    pids: await has('pids/cgroup.procs'),
    cpu: await has('cpu/cpu.cfs_quota_us'),
    cpuset: await has('cpuset/cpuset.cpus'),
  };
}

/** Linux 7 accepts reservations in groups of version 1, but ignores them. */
async function keepsReservations(): Promise<boolean> {
  const group = join(cgroupRoot, 'memory', `skein-probe-${process.pid}`);
  const file = join(group, 'memory.soft_limit_in_bytes');
  try {
    await mkdir(group);
    await writeFile(file, String(probedBytes));
    return Number(await readFile(file, 'utf8')) === probedBytes;
  } catch {
    return false;
  } finally {
    await rmdir(group).catch(() => undefined);
  }
}

const isMissing = 'or the cgroup is not mounted';

/** @returns a line for each limit that has no effect (moby daemon/daemon_unix.go: verifyPlatformContainerResources). */
export function limitWarnings(limits: Partial<HostConfig>, kernel: KernelLimits): string[] {
  const { Memory = 0, MemorySwappiness = -1, MemoryReservation = 0, PidsLimit = 0, CpuShares = 0 } = limits;
  const discarded: [isDiscarded: boolean, what: string][] = [
    [Memory > 0 && !kernel.memory, `memory limit capabilities ${isMissing}. Limitation discarded.`],
    [
      Memory > 0 && kernel.memory && limits.MemorySwap !== -1 && !kernel.swap,
      `swap limit capabilities ${isMissing}. Memory limited without swap.`,
    ],
    [
      MemorySwappiness >= 0 && !kernel.swappiness,
      `memory swappiness capabilities ${isMissing}. Memory swappiness discarded.`,
    ],
    [
      MemoryReservation > 0 && !kernel.reservation,
      `memory soft limit capabilities ${isMissing}. Limitation discarded.`,
    ],
    [limits.OomKillDisable === true && !kernel.oomKillDisable, 'OomKillDisable. OomKillDisable discarded.'],
    [PidsLimit > 0 && !kernel.pids, `PIDs limit capabilities ${isMissing}. PIDs limit discarded.`],
    [CpuShares > 0 && !kernel.cpu, `CPU shares ${isMissing}. Shares discarded.`],
    [
      Boolean(limits.NanoCpus || limits.CpuPeriod || limits.CpuQuota) && !kernel.cpu,
      'CPU CFS scheduler. CPU period/quota discarded.',
    ],
    [Boolean(limits.CpusetCpus || limits.CpusetMems) && !kernel.cpuset, `cpuset ${isMissing}. Cpuset discarded.`],
  ];
  return discarded.flatMap(([isDiscarded, what]) => (isDiscarded ? [`Your kernel does not support ${what}`] : []));
}
