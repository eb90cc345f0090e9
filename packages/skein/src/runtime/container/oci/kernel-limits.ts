/** Limits that only some kernels have: weights for block I/O, and real-time CPU time. */
import { access, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SkeinError } from '../../../base/index.ts';
import type { HostConfig } from '../types.ts';

const cgroupRoot = '/sys/fs/cgroup';
const realtimeRoot = join(cgroupRoot, 'cpu');
const runtimeFile = 'cpu.rt_runtime_us';
/** The kernel's default real-time period, in microseconds. */
const defaultPeriod = 1_000_000;

const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  );

/** @throws SkeinError FailedPrecondition for a limit that this host's kernel does not have. */
export async function checkKernelLimits(host: HostConfig, version: '1' | '2'): Promise<void> {
  const devices = host.BlkioWeightDevice ?? [];
  const hasBfq = (): Promise<boolean> => usesScheduler('bfq');
  if (devices.length > 0 && !(await hasBfq()))
    throw missing('--blkio-weight-device needs the I/O scheduler BFQ on a device (modprobe bfq)');
  // Version 2 has weights with either BFQ or the controller iocost (kernel Documentation/admin-guide/cgroup-v2.rst).
  const weights = join(cgroupRoot, version === '2' ? 'io.cost.qos' : 'blkio/blkio.weight');
  if ((host.BlkioWeight ?? 0) > 0 && !(await exists(weights)) && !(await hasBfq()))
    throw missing('--blkio-weight needs the I/O scheduler BFQ (modprobe bfq), or cgroups of version 2');
  const isRealtime = (host.CpuRealtimeRuntime ?? 0) !== 0 || (host.CpuRealtimePeriod ?? 0) !== 0;
  if (isRealtime && !(await exists(join(realtimeRoot, runtimeFile))))
    throw missing('--cpu-rt-runtime needs cgroups of version 1 and a kernel with CONFIG_RT_GROUP_SCHED');
}

const missing = (what: string): SkeinError =>
  new SkeinError('FailedPrecondition', `this host's kernel does not support the option: ${what}`);

async function usesScheduler(name: string): Promise<boolean> {
  const devices = await readdir('/sys/block').catch(() => []);
  const texts = await Promise.all(
    devices.map((device) => readFile(`/sys/block/${device}/queue/scheduler`, 'utf8').catch(() => '')),
  );
  return texts.some((text) => text.includes(`[${name}]`));
}

/**
 * Gives real-time CPU time to the parents of a container's cgroup. The kernel requires each group to have at least as much as
 * its members together (kernel Documentation/scheduler/sched-rt-group.rst).
 * @param cgroup of the container, which may not exist yet.
 */
export async function grantRealtime(cgroup: string, host: HostConfig): Promise<void> {
  const { CpuRealtimeRuntime: runtime = 0, CpuRealtimePeriod: period = 0 } = host;
  if (runtime <= 0) return;
  const [child = '', ...parents] = cgroup.split('/').filter(Boolean).reverse();
  const path = join(realtimeRoot, ...parents.toReversed());
  await mkdir(path, { recursive: true });
  const grants: [directory: string, microseconds: number][] = [];
  let needed = Math.ceil((runtime * defaultPeriod) / (period || defaultPeriod));
  let member = child;
  let directory = path;
  for (const name of parents) {
    for (const other of await readdir(directory, { withFileTypes: true }))
      if (other.isDirectory() && other.name !== member) needed += await runtimeOf(join(directory, other.name));
    grants.unshift([directory, needed]);
    member = name;
    directory = join(directory, '..');
  }
  for (const [group, microseconds] of grants) {
    if ((await runtimeOf(group)) >= microseconds) continue;
    await writeFile(join(group, runtimeFile), String(microseconds)).catch((cause: unknown) => {
      const free = 'the host has no more real-time CPU time for containers';
      throw new SkeinError('ResourceExhausted', `--cpu-rt-runtime ${runtime}: ${free}`, { cause });
    });
  }
}

async function runtimeOf(directory: string): Promise<number> {
  return Number(await readFile(join(directory, runtimeFile), 'utf8').catch(() => '0'));
}
