/** The arguments of `buildah build` (buildah-build(1)) for a request. */
import { invalid } from '../../base/index.ts';
import { defaultCapabilities } from '../container/index.ts';
import type { BuildRequest } from './types.ts';

/** @returns buildah's flags, except those for files, networks and the runtime. @throws SkeinError InvalidArgument. */
export function buildFlags(request: BuildRequest): string[] {
  const { buildArguments, labels, extraHosts, ulimits } = request;
  const settings: readonly (readonly [flag: string, value: string | number])[] = [
    ['--target', request.target],
    ['--platform', request.platform],
    ['--memory', request.memory],
    ['--memory-swap', request.memorySwap],
    ['--shm-size', request.shmSize],
    ['--cpu-shares', request.cpuShares],
    ['--cpu-period', request.cpuPeriod],
    ['--cpu-quota', request.cpuQuota],
    ['--cpuset-cpus', request.cpusetCpus],
    ['--cpuset-mems', request.cpusetMems],
    ['--cgroup-parent', request.cgroupParent],
  ];
  return [
    // Docker's format has health checks and triggers, which OCI's does not.
    ...['--format', 'docker', '--identity-label=false', '--http-proxy=false', '--isolation', 'oci'],
    // buildah's own set lacks some of Docker's, such as NET_RAW for ping.
    `--cap-add=${defaultCapabilities.join(',')}`,
    // Buildah may have stored an older version of this host's image. It copies only layers that changed.
    '--pull=always',
    request.useCache ? '--layers' : '--no-cache',
    // Also after a failed or aborted build.
    '--force-rm',
    ...(request.squash ? ['--squash'] : []),
    ...settings.flatMap(([flag, value]) => (value === '' || value === 0 ? [] : [flag, String(value)])),
    ...Object.entries(buildArguments).flatMap(([name, value]) =>
      value === null ? [] : ['--build-arg', `${named(name)}=${value}`],
    ),
    ...Object.entries(labels).flatMap(([name, value]) => ['--label', `${named(name)}=${value}`]),
    ...extraHosts.flatMap((host) => ['--add-host', host]),
    ...ulimits.flatMap(({ Name, Soft, Hard }) => ['--ulimit', `${Name}=${Soft}:${Hard}`]),
  ];
}

function named(name: string): string {
  if (name !== '' && !name.includes('=')) return name;
  throw invalid(`invalid name of a build argument or label: "${name}"`);
}
