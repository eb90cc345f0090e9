import type { Driver, Empty, Int64, Labels, Sparse } from './common.ts';
import type { EndpointAddresses, EndpointSettings } from './networks.ts';

export type Healthcheck = Sparse<{
  Test: string[];
  Interval: Int64;
  Timeout: Int64;
  Retries: number;
  StartPeriod: Int64;
  StartInterval: Int64;
}>;

export type Mount = Sparse<{
  Type: string;
  Source: string;
  Target: string;
  ReadOnly: boolean;
  Consistency: string;
  BindOptions: {
    Propagation: string;
    NonRecursive: boolean;
    CreateMountpoint: boolean;
    ReadOnlyNonRecursive: boolean;
    ReadOnlyForceRecursive: boolean;
  };
  VolumeOptions: { NoCopy: boolean; Labels: Labels; Subpath: string; DriverConfig: Driver };
  TmpfsOptions: { SizeBytes: Int64; Mode: number; Options: string[][] };
  ImageOptions: { Subpath: string };
  ClusterOptions: Empty;
}>;

export type Ulimit = Sparse<{ Name: string; Soft: Int64; Hard: Int64 }>;
export type Device = Sparse<{ PathOnHost: string; PathInContainer: string; CgroupPermissions: string }>;
type DeviceRate = { Path: string; Rate: Int64 };
export type RestartPolicy = Sparse<{ Name: string; MaximumRetryCount: number }>;
export type PortBinding = Sparse<{ HostIp: string; HostPort: string }>;
/** By `PORT/PROTOCOL`. */
export type PortMap = Record<string, PortBinding[] | null>;

export type ContainerConfig = Sparse<{
  Hostname: string;
  Domainname: string;
  User: string;
  AttachStdin: boolean;
  AttachStdout: boolean;
  AttachStderr: boolean;
  ExposedPorts: Record<string, Empty>;
  Tty: boolean;
  OpenStdin: boolean;
  StdinOnce: boolean;
  Env: string[];
  Cmd: string[];
  Healthcheck: Healthcheck;
  Image: string;
  Volumes: Record<string, Empty>;
  WorkingDir: string;
  Entrypoint: string[];
  Labels: Labels;
  StopSignal: string;
  StopTimeout: number;
  MacAddress: string;
}>;

/** The part of a `HostConfig` that can be changed later. */
export type ContainerUpdate = Sparse<{
  RestartPolicy: RestartPolicy;
  Memory: Int64;
  MemoryReservation: Int64;
  MemorySwap: Int64;
  NanoCpus: Int64;
  CpuShares: Int64;
  CpuPeriod: Int64;
  CpuQuota: Int64;
  CpusetCpus: string;
  CpusetMems: string;
  PidsLimit: Int64;
  BlkioWeight: number;
}>;

export type HostConfig = ContainerUpdate &
  Sparse<{
    Binds: string[];
    Mounts: Mount[];
    Tmpfs: Labels;
    LogConfig: { Type: string; Config: Labels };
    NetworkMode: string;
    PidMode: string;
    IpcMode: string;
    UTSMode: string;
    Links: string[];
    VolumesFrom: string[];
    PortBindings: PortMap;
    PublishAllPorts: boolean;
    AutoRemove: boolean;
    CapAdd: string[];
    CapDrop: string[];
    Dns: string[];
    DnsOptions: string[];
    DnsSearch: string[];
    ExtraHosts: string[];
    GroupAdd: string[];
    Privileged: boolean;
    ReadonlyRootfs: boolean;
    SecurityOpt: string[];
    Sysctls: Labels;
    Ulimits: Ulimit[];
    Init: boolean;
    Annotations: Labels;
    BlkioWeightDevice: { Path: string; Weight: number }[];
    BlkioDeviceReadBps: DeviceRate[];
    BlkioDeviceWriteBps: DeviceRate[];
    BlkioDeviceReadIOps: DeviceRate[];
    BlkioDeviceWriteIOps: DeviceRate[];
    CgroupParent: string;
    CgroupnsMode: string;
    CpuRealtimePeriod: Int64;
    CpuRealtimeRuntime: Int64;
    DeviceCgroupRules: string[];
    Devices: Device[];
    MaskedPaths: string[];
    ReadonlyPaths: string[];
    ShmSize: Int64;
    MemorySwappiness: Int64;
    OomKillDisable: boolean;
    OomScoreAdj: number;
    VolumeDriver: string;
  }>;

export type ContainerCreate = ContainerConfig &
  Sparse<{ HostConfig: HostConfig; NetworkingConfig: { EndpointsConfig: Record<string, EndpointSettings> } }>;

export type MountPoint = Sparse<{
  Type: string;
  Name: string;
  Source: string;
  Destination: string;
  Driver: string;
  RW: boolean;
}>;

export type NetworkSettings = Sparse<{
  SandboxID: string;
  SandboxKey: string;
  Ports: PortMap;
  Networks: Record<string, EndpointSettings>;
  /** Before API 1.52, as are the members of the default network's endpoint. */
  Bridge: string;
  HairpinMode: boolean;
  LinkLocalIPv6Address: string;
  LinkLocalIPv6PrefixLen: number;
  SecondaryIPAddresses: never;
  SecondaryIPv6Addresses: never;
}> &
  EndpointAddresses;

export type Container = Sparse<{
  Id: string;
  Created: string;
  SizeRw: Int64;
  Name: string;
  Image: string;
  State: {
    Status: string;
    Running: boolean;
    Paused: boolean;
    Restarting: boolean;
    ExitCode: number;
    Error: string;
    StartedAt: string;
  };
  Config: ContainerConfig;
  HostConfig: HostConfig;
  Mounts: MountPoint[];
  NetworkSettings: NetworkSettings;
  /** Since API 1.48. */
  ImageManifestDescriptor: { platform: { os: string; architecture: string; variant: string } };
}>;

export type ListedPort = Sparse<{ IP: string; PrivatePort: number; PublicPort: number; Type: string }>;

export type ContainerSummary = Sparse<{
  Id: string;
  Names: string[];
  Image: string;
  ImageID: string;
  Command: string;
  Created: number;
  Ports: ListedPort[];
  SizeRw: Int64;
  SizeRootFs: Int64;
  Labels: Labels;
  State: string;
  Status: string;
  Health: { Status: string; FailingStreak: number };
  HostConfig: Pick<HostConfig, 'NetworkMode' | 'Annotations'>;
  Mounts: MountPoint[];
  NetworkSettings: { Networks: Record<string, EndpointSettings> };
}>;

type CpuStats = Sparse<{
  cpu_usage: { total_usage: Int64; percpu_usage: Int64[]; usage_in_kernelmode: Int64; usage_in_usermode: Int64 };
  system_cpu_usage: Int64;
  online_cpus: number;
  throttling_data: { periods: Int64; throttled_periods: Int64; throttled_time: Int64 };
}>;

type BlockCounter =
  `io_${'service_bytes' | 'serviced' | 'queue' | 'service_time' | 'wait_time' | 'merged' | 'time'}` | 'sectors';

export type ContainerStats = Sparse<{
  id: string;
  name: string;
  read: string;
  preread: string;
  os_type: string;
  num_procs: number;
  storage_stats: Empty;
  cpu_stats: CpuStats;
  precpu_stats: CpuStats;
  memory_stats: { usage: Int64; max_usage: Int64; limit: Int64; stats: Record<string, Int64> };
  blkio_stats: Record<`${BlockCounter}_recursive`, { op: string; value: Int64 }[]>;
  pids_stats: { current: Int64 };
  networks: Record<string, { rx_bytes: Int64; tx_bytes: Int64 }>;
}>;

/** The header `X-Docker-Container-Path-Stat`. `mode` is Go's `fs.FileMode`. */
export type PathStat = Sparse<{ mode: number; linkTarget: string }>;

export type ContainerExit = Sparse<{ StatusCode: number; Error: { Message: string } }>;

export type Exec = Sparse<
  {
    ID: string;
    ContainerID: string;
    Running: boolean;
    ExitCode: number;
    Pid: number;
    DetachKeys: string;
    ProcessConfig: { tty: boolean; entrypoint: string; arguments: string[]; privileged: boolean; user: string };
  } & Record<'OpenStdin' | 'OpenStdout' | 'OpenStderr' | 'CanRemove', boolean>
>;

export type ExecCreate = Pick<
  ContainerConfig,
  'User' | 'Tty' | 'AttachStdin' | 'AttachStdout' | 'AttachStderr' | 'Env' | 'WorkingDir' | 'Cmd'
> &
  Sparse<{ Privileged: boolean; DetachKeys: string; ConsoleSize: number[] }>;
