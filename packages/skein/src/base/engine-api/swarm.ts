import type { Annotations, Driver, Int64, Labels, Meta, Platform, Sparse } from './common.ts';
import type { Resources } from './services.ts';

export type TlsInfo = Sparse<{ TrustRoot: string; CertIssuerSubject: string; CertIssuerPublicKey: string }>;
export type NodeSpec = Annotations & Sparse<{ Role: string; Availability: string }>;

export type SwarmNode = Meta &
  Sparse<{
    Spec: NodeSpec;
    Description: {
      Hostname: string;
      Platform: Platform;
      Resources: Resources;
      Engine: { EngineVersion: string; Labels: Labels; Plugins: { Type: string; Name: string }[] };
      TLSInfo: TlsInfo;
      CSIInfo: {
        PluginName: string;
        NodeID: string;
        MaxVolumesPerNode: Int64;
        AccessibleTopology: { Segments: Labels };
      }[];
    };
    /** `Unfit` is Skein's own: why a node that is ready cannot start tasks. */
    Status: { State: string; Message: string; Addr: string; Unfit: string };
    ManagerStatus: { Leader: boolean; Reachability: string; Addr: string };
  }>;

export type ExternalCa = Sparse<{ Protocol: string; URL: string; Options: Labels; CACert: string }>;

export type CaConfig = Sparse<{
  NodeCertExpiry: Int64;
  ExternalCAs: ExternalCa[];
  SigningCACert: string;
  SigningCAKey: string;
  ForceRotate: Int64;
}>;

export type SwarmSpec = Annotations &
  Sparse<{
    Orchestration: { TaskHistoryRetentionLimit: Int64 };
    Raft: {
      SnapshotInterval: Int64;
      KeepOldSnapshots: Int64;
      LogEntriesForSlowFollowers: Int64;
      ElectionTick: number;
      HeartbeatTick: number;
    };
    Dispatcher: { HeartbeatPeriod: Int64 };
    CAConfig: CaConfig;
    TaskDefaults: { LogDriver: Driver };
    EncryptionConfig: { AutoLockManagers: boolean };
  }>;

/** `DataPath` is Skein's own. Answers lack it if the swarm has VXLAN without having asked for it. */
type SwarmNetworking = Sparse<{
  DefaultAddrPool: string[];
  SubnetSize: number;
  DataPathPort: number;
  DataPath: string;
}>;
type NodeSetup = Sparse<{ ListenAddr: string; AdvertiseAddr: string; DataPathAddr: string; Availability: string }>;

export type Swarm = Meta &
  SwarmNetworking &
  Sparse<{
    Spec: SwarmSpec;
    TLSInfo: TlsInfo;
    RootRotationInProgress: boolean;
    JoinTokens: { Worker: string; Manager: string };
  }>;

export type SwarmInit = NodeSetup &
  SwarmNetworking &
  Sparse<{ ForceNewCluster: boolean; Spec: SwarmSpec; AutoLockManagers: boolean }>;
/** Skein's own: the last change of the data path. All members are empty if there was none. */
export interface DataPathChange {
  ID: string;
  /** Where it leads: `vxlan` or `wireguard`. */
  DataPath: string;
  DataPathPort: number;
  /** `offer`, `prove`, `accept`, `send`, `commit`, `close` and `done`; or `undo` and `failed`. */
  Phase: string;
  /** A line about each node that has not finished the phase. */
  Awaited: string[];
  /** Why it has failed. */
  Error: string;
}
export type SwarmJoin = NodeSetup & Sparse<{ RemoteAddrs: string[]; JoinToken: string }>;

/** Of a secret or a config. `Data` is base64; a secret's is never returned, and a config has no `Driver`. */
export type DataSpec = Annotations & Sparse<{ Data: string; Driver: Driver; Templating: Driver }>;
/** A secret or a config. */
export type DataObject = Meta & Sparse<{ Spec: DataSpec }>;
