import type { Int64, Labels, Sparse } from './common.ts';
import type { ContainerSummary } from './containers.ts';
import type { ImageDeletion, ImageSummary } from './images.ts';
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

export type Info = Sparse<{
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
  Plugins: { Volume: string[]; Network: string[]; Log: string[] };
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
}>;

export type Version = Sparse<{
  Platform: { Name: string };
  Components: { Name: string; Version: string; Details: Labels }[];
  Version: string;
  ApiVersion: string;
  MinAPIVersion: string;
  Os: string;
  Arch: string;
}>;

export type EngineEvent = Sparse<{
  Type: string;
  Action: string;
  Actor: { ID: string; Attributes: Labels };
  time: number;
  timeNano: Int64;
}>;

export type DiskUsage = Sparse<{
  LayersSize: Int64;
  Images: ImageSummary[];
  Containers: ContainerSummary[];
  Volumes: Volume[];
  BuildCache: { Size: Int64; InUse: boolean; Shared: boolean }[];
}>;

/** Each route fills the list of its own kind. */
export type Pruned = Sparse<{
  ContainersDeleted: string[];
  ImagesDeleted: ImageDeletion[];
  NetworksDeleted: string[];
  VolumesDeleted: string[];
  SpaceReclaimed: Int64;
}>;
