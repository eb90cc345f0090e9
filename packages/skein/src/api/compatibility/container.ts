/** Fields of the requests that create and update standalone containers and start processes in them. */
import { type Field, type Fields, harmless, rejected, supported, within } from './field.ts';

const windows = 'for Windows containers';
const computed = 'computed by the daemon; clients send it back from an earlier inspect';

const blockWeights = 'rejected if the kernel has neither BFQ nor, for cgroups of version 2, iocost';
const realtime = 'rejected if the kernel has no real-time groups; most have none';

/** A container's own configuration, which an image has as well. */
export const containerConfig: Fields = {
  Hostname: supported('--hostname'),
  Domainname: supported('--domainname'),
  User: supported('--user'),
  AttachStdin: harmless('a record of what the client attached to; attaching is a request of its own', '--attach'),
  AttachStdout: harmless('as AttachStdin'),
  AttachStderr: harmless('as AttachStdin'),
  ExposedPorts: supported('--expose'),
  Tty: supported('--tty'),
  OpenStdin: supported('--interactive'),
  StdinOnce: supported(),
  Env: supported('--env'),
  Cmd: supported(),
  'Healthcheck.Test': supported('--health-cmd'),
  'Healthcheck.Interval': supported('--health-interval'),
  'Healthcheck.Timeout': supported('--health-timeout'),
  'Healthcheck.Retries': supported('--health-retries'),
  'Healthcheck.StartPeriod': supported('--health-start-period'),
  'Healthcheck.StartInterval': supported('--health-start-interval'),
  ArgsEscaped: harmless(windows),
  Image: supported(),
  Volumes: supported('--volume'),
  WorkingDir: supported('--workdir'),
  Entrypoint: supported('--entrypoint'),
  NetworkDisabled: supported(),
  MacAddress: supported('--mac-address'),
  OnBuild: harmless('only builds read it'),
  Labels: supported('--label'),
  StopSignal: supported('--stop-signal'),
  StopTimeout: supported('--stop-timeout'),
  Shell: supported(),
};

/** Limits that `docker update` changes as well. */
const resources: Fields = {
  CpuShares: supported('--cpu-shares'),
  Memory: supported('--memory'),
  CpuPeriod: supported('--cpu-period'),
  CpuQuota: supported('--cpu-quota'),
  CpusetCpus: supported('--cpuset-cpus'),
  CpusetMems: supported('--cpuset-mems'),
  MemoryReservation: supported(
    '--memory-reservation',
    'no effect, with a warning, on Linux 7 with cgroups of version 1',
  ),
  MemorySwap: supported('--memory-swap'),
  NanoCpus: supported('--cpus'),
  PidsLimit: supported('--pids-limit'),
  BlkioWeight: supported('--blkio-weight', blockWeights),
  CpuRealtimePeriod: supported('--cpu-rt-period', realtime),
  CpuRealtimeRuntime: supported('--cpu-rt-runtime', realtime),
  'RestartPolicy.Name': supported('--restart'),
  'RestartPolicy.MaximumRetryCount': supported('--restart'),
};

/** Resources that are fixed when the container is created. */
const fixedResources: Fields = {
  CgroupParent: supported('--cgroup-parent'),
  'BlkioWeightDevice[].Path': supported('--blkio-weight-device', blockWeights),
  'BlkioWeightDevice[].Weight': supported('--blkio-weight-device', blockWeights),
  'BlkioDeviceReadBps[].Path': supported('--device-read-bps'),
  'BlkioDeviceReadBps[].Rate': supported('--device-read-bps'),
  'BlkioDeviceWriteBps[].Path': supported('--device-write-bps'),
  'BlkioDeviceWriteBps[].Rate': supported('--device-write-bps'),
  'BlkioDeviceReadIOps[].Path': supported('--device-read-iops'),
  'BlkioDeviceReadIOps[].Rate': supported('--device-read-iops'),
  'BlkioDeviceWriteIOps[].Path': supported('--device-write-iops'),
  'BlkioDeviceWriteIOps[].Rate': supported('--device-write-iops'),
  'Devices[].PathOnHost': supported('--device'),
  'Devices[].PathInContainer': supported('--device'),
  'Devices[].CgroupPermissions': supported('--device'),
  DeviceCgroupRules: supported('--device-cgroup-rule'),
  'DeviceRequests[].Driver': supported('--gpus', '`cdi`, `nvidia` or `amd`; GPUs need a CDI file'),
  'DeviceRequests[].Count': supported('--gpus'),
  'DeviceRequests[].DeviceIDs': supported('--gpus'),
  'DeviceRequests[].Capabilities': harmless('a CDI device comes with all its capabilities', '--gpus'),
  'DeviceRequests[].Options': rejected({ a: 'b' }, 'leave out its `options`, which CDI devices do not have', '--gpus'),
  KernelMemoryTCP: rejected(1_000_000, 'use --memory'),
  MemorySwappiness: supported('--memory-swappiness'),
  OomKillDisable: supported('--oom-kill-disable'),
  Init: supported('--init'),
  'Ulimits[].Name': supported('--ulimit'),
  'Ulimits[].Soft': supported('--ulimit'),
  'Ulimits[].Hard': supported('--ulimit'),
  CpuCount: harmless(windows, '--cpu-count'),
  CpuPercent: harmless(windows, '--cpu-percent'),
  IOMaximumIOps: rejected(10, windows, '--io-maxiops'),
  IOMaximumBandwidth: rejected(1000, windows, '--io-maxbandwidth'),
};

export const mountFields: Fields = {
  Target: supported('--mount'),
  Source: supported('--mount'),
  Type: supported('--mount', '`bind`, `volume`, `tmpfs`, `image`; `npipe` and `cluster` are rejected'),
  ReadOnly: supported('--mount'),
  Consistency: harmless('only Docker Desktop on macOS reads it', '--mount'),
  'BindOptions.Propagation': supported('--mount'),
  'BindOptions.NonRecursive': supported('--mount'),
  'BindOptions.CreateMountpoint': supported(),
  'BindOptions.ReadOnlyNonRecursive': supported('--mount'),
  'BindOptions.ReadOnlyForceRecursive': supported('--mount'),
  'VolumeOptions.NoCopy': supported('--mount'),
  'VolumeOptions.Labels': supported('--mount'),
  'VolumeOptions.DriverConfig.Name': supported(
    '--mount',
    'the volume driver is `local` or a [plugin](../guides/plugins.md)',
  ),
  'VolumeOptions.DriverConfig.Options': supported('--mount'),
  'VolumeOptions.Subpath': supported('--mount'),
  'ImageOptions.Subpath': supported('--mount'),
  'TmpfsOptions.SizeBytes': supported('--mount'),
  'TmpfsOptions.Mode': supported('--mount'),
  'TmpfsOptions.Options': supported('--mount'),
};

/** Driver options of an endpoint. All others are rejected. */
export const endpointOptions = '`com.docker.network.endpoint.sysctls` and `com.docker.network.endpoint.ifname`';

export const endpointFields: Fields = {
  'IPAMConfig.IPv4Address': supported('--ip'),
  'IPAMConfig.IPv6Address': supported('--ip6'),
  'IPAMConfig.LinkLocalIPs': supported('--link-local-ip'),
  Links: supported('--link'),
  MacAddress: supported('--mac-address'),
  Aliases: supported('--network-alias'),
  DriverOpts: supported('--network', `driver options of endpoints: ${endpointOptions}`),
  GwPriority: supported(
    '--network',
    'priority and name decide [the order of networks](network-options.md#the-order-of-networks)',
  ),
  NetworkID: harmless(computed),
  EndpointID: harmless(computed),
  Gateway: harmless(computed),
  IPAddress: harmless(computed),
  IPPrefixLen: harmless(computed),
  IPv6Gateway: harmless(computed),
  GlobalIPv6Address: harmless(computed),
  GlobalIPv6PrefixLen: harmless(computed),
  DNSNames: harmless(computed),
};

const hostConfig: Fields = {
  ...resources,
  ...fixedResources,
  Binds: supported('--volume'),
  ContainerIDFile: harmless('the client writes this file', '--cidfile'),
  'LogConfig.Type': supported('--log-driver', '`json-file`, `local`, `journald`, `syslog`, `gelf`, `fluentd`, `none`'),
  'LogConfig.Config': supported('--log-opt', '`tag` has all fields except `.LogPath` and `.ExtraAttributes`'),
  NetworkMode: supported('--network'),
  'PortBindings.*[].HostIp': supported('--publish'),
  'PortBindings.*[].HostPort': supported('--publish', 'the error for a used port names its owner'),
  AutoRemove: supported('--rm'),
  VolumeDriver: supported('--volume-driver', '`local`, or a [plugin](../guides/plugins.md)'),
  VolumesFrom: supported('--volumes-from'),
  ...within('Mounts[].', mountFields),
  ConsoleSize: supported(),
  Annotations: supported('--annotation'),
  CapAdd: supported('--cap-add'),
  CapDrop: supported('--cap-drop'),
  CgroupnsMode: supported('--cgroupns'),
  Dns: supported('--dns'),
  DnsOptions: supported('--dns-option'),
  DnsSearch: supported('--dns-search'),
  ExtraHosts: supported('--add-host'),
  GroupAdd: supported('--group-add'),
  IpcMode: supported('--ipc'),
  Cgroup: harmless('dockerd only checks its form'),
  Links: supported('--link', 'DNS aliases, without the environment variables of the other container'),
  OomScoreAdj: supported('--oom-score-adj'),
  PidMode: supported('--pid'),
  Privileged: supported('--privileged'),
  PublishAllPorts: supported('--publish-all'),
  ReadonlyRootfs: supported('--read-only'),
  SecurityOpt: supported(
    '--security-opt',
    '`label` has no effect, as in a dockerd without `selinux-enabled`; see also [AppArmor](threats.md#apparmor)',
  ),
  StorageOpt: rejected({ size: '1G' }, 'limit the size of a volume instead', '--storage-opt'),
  Tmpfs: supported('--tmpfs'),
  UTSMode: supported('--uts'),
  UsernsMode: supported('--userns', '`host` only: Skein has no user namespaces'),
  ShmSize: supported('--shm-size'),
  Sysctls: supported('--sysctl'),
  Runtime: supported('--runtime', '`runc`, and those in `daemon.json`'),
  Isolation: supported('--isolation', '`default` only; others are for Windows containers'),
  MaskedPaths: supported(),
  ReadonlyPaths: supported(),
};

export const containerCreate: Fields = {
  ...containerConfig,
  ...within('HostConfig.', hostConfig),
  ...within('NetworkingConfig.EndpointsConfig.*.', endpointFields),
};

/** Rejects what is fixed, with a value of the same kind as `sample`. */
const fixed = (sample: unknown): Field => rejected(sample, 'it is fixed when the container is created');

export const containerUpdate: Fields = {
  ...resources,
  ...Object.fromEntries(Object.keys(fixedResources).map((path) => [path, fixed(path === 'Init' ? true : 'x')])),
};

export const execCreate: Fields = {
  AttachStdin: supported('--interactive'),
  AttachStdout: supported(),
  AttachStderr: supported(),
  ConsoleSize: supported(),
  DetachKeys: supported('--detach-keys'),
  Tty: supported('--tty'),
  Env: supported('--env'),
  Cmd: supported(),
  Privileged: supported('--privileged'),
  User: supported('--user'),
  WorkingDir: supported('--workdir'),
};

export const execStart: Fields = { Detach: supported('--detach'), Tty: supported('--tty'), ConsoleSize: supported() };

const notInImages = harmless('images do not have it');

/** The config of the new image. */
export const commit: Fields = {
  ...containerConfig,
  ...Object.fromEntries(
    [
      'Hostname',
      'Domainname',
      'Tty',
      'OpenStdin',
      'StdinOnce',
      'Image',
      'NetworkDisabled',
      'MacAddress',
      'StopTimeout',
    ].map((field) => [field, notInImages]),
  ),
  OnBuild: supported(),
};
