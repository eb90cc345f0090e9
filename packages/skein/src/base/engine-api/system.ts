import type { Int64, Labels, Sparse } from './common.ts';
import type { ContainerSummary } from './containers.ts';
import type { ImageDeletion, ImageSummary } from './images.ts';
import type { GenericResource } from './services.ts';
import type { Swarm } from './swarm.ts';
import type { Volume } from './volumes.ts';

export type SwarmInfo = Sparse<{
  NodeID: string;
  NodeAddr: string;
  LocalNodeState: string;
  ControlAvailable: boolean;
  Error: string;
  RemoteManagers: { NodeID: string; Addr: string }[];
  Nodes: number;
  Managers: number;
  Cluster: Swarm;
}>;

export type Commit = Sparse<{ ID: string; Expected: string }>;
export type RegistryIndex = Sparse<{ Name: string; Mirrors: string[]; Secure: boolean; Official: boolean }>;
export type RegistryConfig = Sparse<{
  AllowNondistributableArtifactsCIDRs: string[];
  AllowNondistributableArtifactsHostnames: string[];
  InsecureRegistryCIDRs: string[];
  IndexConfigs: Record<string, RegistryIndex>;
  Mirrors: string[];
}>;

type MemoryFeature = 'MemoryLimit' | 'SwapLimit' | 'KernelMemory' | 'KernelMemoryTCP' | 'OomKillDisable';
type ProcessFeature = 'CpuCfsPeriod' | 'CpuCfsQuota' | 'CPUShares' | 'CPUSet' | 'PidsLimit';
type NetworkFeature = 'IPv4Forwarding' | 'BridgeNfIptables' | 'BridgeNfIp6tables';
export type KernelFeatures = Sparse<Record<MemoryFeature | ProcessFeature | NetworkFeature, boolean>>;

export type Info = Sparse<
  KernelFeatures & {
    ID: string;
    Name: string;
    ServerVersion: string;
    Containers: number;
    ContainersRunning: number;
    ContainersPaused: number;
    ContainersStopped: number;
    Images: number;
    Driver: string;
    DriverStatus: string[][];
    LoggingDriver: string;
    CgroupDriver: string;
    CgroupVersion: string;
    Plugins: { Volume: string[]; Network: string[]; Authorization: string[]; Log: string[] };
    Swarm: SwarmInfo;
    DefaultRuntime: string;
    SecurityOptions: string[];
    KernelVersion: string;
    OperatingSystem: string;
    OSType: string;
    Architecture: string;
    NCPU: number;
    MemTotal: Int64;
    DockerRootDir: string;
    Debug: boolean;
    Labels: string[];
    LiveRestoreEnabled: boolean;
    Warnings: string[];
    NFd: number;
    NGoroutines: number;
    NEventsListener: number;
    SystemTime: string;
    OSVersion: string;
    IndexServerAddress: string;
    HttpProxy: string;
    HttpsProxy: string;
    NoProxy: string;
    Isolation: string;
    InitBinary: string;
    RegistryConfig: RegistryConfig;
    GenericResources: GenericResource[];
    ExperimentalBuild: boolean;
    Runtimes: Record<string, { path: string }>;
    ContainerdCommit: Commit;
    RuncCommit: Commit;
    InitCommit: Commit;
    FirewallBackend: { Driver: string; Info: string[][] };
    CDISpecDirs: string[];
    /** Skein's own. A manager's `Values` are the settings of `swarm update`. A client with a role gets only `Swarm`. */
    Defaults: { Host: string; Swarm: string; Values: { Name: string; Value: string }[] };
  }
>;

export type VersionDetails = Sparse<{
  ApiVersion: string;
  MinAPIVersion: string;
  Os: string;
  Arch: string;
  GitCommit: string;
  GoVersion: string;
  KernelVersion: string;
  BuildTime: string;
  Experimental: string | boolean;
}>;

export type Version = VersionDetails &
  Sparse<{
    Platform: { Name: string };
    Version: string;
    Components: { Name: string; Version: string; Details: Labels }[];
  }>;

export type EngineEvent = Sparse<{
  Type: string;
  Action: string;
  Actor: { ID: string; Attributes: Labels };
  time: number;
  timeNano: Int64;
  scope: string;
  /** These three are for clients before API 1.52. */
  status: string;
  id: string;
  from: string;
}>;

export type Usage<Item> = Sparse<Record<'ActiveCount' | 'TotalCount' | 'Reclaimable' | 'TotalSize', Int64>> & {
  Items?: Item[] | null;
};

export type DiskUsage = Sparse<{
  LayersSize: Int64;
  BuilderSize: Int64;
  Images: ImageSummary[];
  Containers: ContainerSummary[];
  Volumes: Volume[];
  BuildCache: { Size: Int64; InUse: boolean; Shared: boolean }[];
  /** Since API 1.52. */
  ImageUsage: Usage<ImageSummary>;
  ContainerUsage: Usage<ContainerSummary>;
  VolumeUsage: Usage<Volume>;
  BuildCacheUsage: Usage<never>;
}>;

/** Each route fills the list of its own kind. */
export type Pruned = Sparse<{
  ContainersDeleted: string[];
  ImagesDeleted: ImageDeletion[];
  NetworksDeleted: string[];
  VolumesDeleted: string[];
  SpaceReclaimed: Int64;
  /** Skein's own. */
  Failures: string[];
}>;

/** Bytes on one node. `Size` and `Free` are those of the data root's file system. */
export type DiskSizes = Record<'Images' | 'Containers' | 'Volumes' | 'Logs' | 'BuildCache' | 'Size' | 'Free', number>;

export interface ClusterDisks {
  Nodes: ({ Node: string; NodeID: string } & DiskSizes)[];
  /** Names each node that could not be asked. */
  Failures: string[];
}

export interface ClusterPrune {
  Nodes: ({ Node: string; NodeID: string } & Pruned)[];
  /** Those of the swarm. */
  NetworksDeleted: string[];
  /** Names each node that could not be asked, and each object that could not be removed. */
  Failures: string[];
}
