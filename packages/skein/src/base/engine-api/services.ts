import type { Annotations, Driver, Empty, Int64, Labels, Meta, Platform, Sparse } from './common.ts';
import type { Healthcheck, Mount, Ulimit } from './containers.ts';
import type { Network } from './networks.ts';

export type FileTarget = Sparse<{ Name: string; UID: string; GID: string; Mode: number }>;
export type SecretReference = Sparse<{ File: FileTarget; SecretID: string; SecretName: string }>;
export type ConfigReference = Sparse<{ File: FileTarget; Runtime: Empty; ConfigID: string; ConfigName: string }>;

export type Privileges = Sparse<{
  CredentialSpec: { Config: string; File: string; Registry: string };
  SELinuxContext: { Disable: boolean; User: string; Role: string; Type: string; Level: string };
  Seccomp: { Mode: string; Profile: string };
  AppArmor: { Mode: string };
  NoNewPrivileges: boolean;
}>;

export type ContainerSpec = Sparse<{
  Image: string;
  Labels: Labels;
  Command: string[];
  Args: string[];
  Hostname: string;
  Env: string[];
  Dir: string;
  User: string;
  Groups: string[];
  Privileges: Privileges;
  Init: boolean;
  StopSignal: string;
  TTY: boolean;
  OpenStdin: boolean;
  ReadOnly: boolean;
  Mounts: Mount[];
  StopGracePeriod: Int64;
  Healthcheck: Healthcheck;
  Hosts: string[];
  DNSConfig: { Nameservers: string[]; Search: string[]; Options: string[] };
  Secrets: SecretReference[];
  Configs: ConfigReference[];
  Isolation: string;
  Sysctls: Labels;
  CapabilityAdd: string[];
  CapabilityDrop: string[];
  Ulimits: Ulimit[];
  OomScoreAdj: Int64;
}>;

export type GenericResource = Sparse<{
  NamedResourceSpec: { Kind: string; Value: string };
  DiscreteResourceSpec: { Kind: string; Value: Int64 };
}>;
export type Resources = Sparse<{ NanoCPUs: Int64; MemoryBytes: Int64; GenericResources: GenericResource[] }>;
export type NetworkAttachment = Sparse<{ Target: string; Aliases: string[]; DriverOpts: Labels }>;

export type PlacementPreference = Sparse<{ Spread: { SpreadDescriptor: string } }>;

export type TaskSpec = Sparse<{
  ContainerSpec: ContainerSpec;
  NetworkAttachmentSpec: { ContainerID: string };
  Resources: {
    Limits: { NanoCPUs: Int64; MemoryBytes: Int64; Pids: Int64 };
    Reservations: Resources;
    SwapBytes: Int64;
    MemorySwappiness: Int64;
  };
  RestartPolicy: { Condition: string; Delay: Int64; MaxAttempts: Int64; Window: Int64 };
  Placement: {
    Constraints: string[];
    Preferences: PlacementPreference[];
    MaxReplicas: Int64;
    Platforms: Platform[];
  };
  Networks: NetworkAttachment[];
  LogDriver: Driver;
  ForceUpdate: Int64;
  Runtime: string;
}>;

export type UpdateConfig = Sparse<{
  Parallelism: Int64;
  Delay: Int64;
  FailureAction: string;
  Monitor: Int64;
  MaxFailureRatio: number;
  Order: string;
}>;

export type PortConfig = Sparse<{
  Name: string;
  Protocol: string;
  TargetPort: number;
  PublishedPort: number;
  PublishMode: string;
}>;

export type ServiceMode = Sparse<{
  Replicated: { Replicas: Int64 };
  Global: Empty;
  ReplicatedJob: { MaxConcurrent: Int64; TotalCompletions: Int64 };
  GlobalJob: Empty;
}>;

export type EndpointSpec = Sparse<{ Mode: string; Ports: PortConfig[] }>;

export type ServiceSpec = Annotations &
  Sparse<{
    TaskTemplate: TaskSpec;
    Mode: ServiceMode;
    UpdateConfig: UpdateConfig;
    RollbackConfig: UpdateConfig;
    /** Before API 1.44; its successor is in `TaskTemplate`. */
    Networks: NetworkAttachment[];
    EndpointSpec: EndpointSpec;
  }>;

export type Service = Meta &
  Sparse<{
    Spec: ServiceSpec;
    PreviousSpec: ServiceSpec;
    Endpoint: { Spec: EndpointSpec; Ports: PortConfig[]; VirtualIPs: { NetworkID: string; Addr: string }[] };
    UpdateStatus: {
      State: string;
      StartedAt: string;
      CompletedAt: string;
      Message: string;
      /** Skein's own: why the manager has rolled back by itself. */
      RollbackCause: string;
      /** Skein's own: the update has ended because a successor could not start, so no failed task tells why. */
      LackedSuccessor: boolean;
    };
    ServiceStatus: { RunningTasks: Int64; DesiredTasks: Int64; CompletedTasks: Int64 };
    JobStatus: { JobIteration: { Index: Int64 }; LastExecution: string };
    /** Skein's own, in a list with `history=true`: the latest change of the spec, and the updates without one since. */
    SpecHistory: { ChangedAt: string; Repeats: number; IsRolledBack: boolean };
    /** Skein's own, for a job with the label `skein.schedule`. `JobStatus` has the start of the last run. */
    ScheduleStatus: { Expression: string; TimeZone: string; NextRun: string; LastRunState: string; Error: string };
  }>;

type SwarmIpam = { Driver: Driver; Configs: { Subnet: string; Range: string; Gateway: string }[] };
/** A network in swarmkit's form. */
type TaskNetwork = Meta & {
  Spec: Annotations &
    Pick<Network, 'Scope' | 'Internal' | 'Attachable' | 'Ingress' | 'ConfigFrom'> & {
      DriverConfiguration: Driver;
      IPv6Enabled: boolean;
      IPAMOptions: SwarmIpam;
    };
  DriverState: Driver;
  IPAMOptions: SwarmIpam;
};

export type Task = Meta &
  Annotations &
  Sparse<{
    Spec: TaskSpec;
    ServiceID: string;
    Slot: Int64;
    NodeID: string;
    Status: {
      Timestamp: string;
      State: string;
      Message: string;
      /** For a container that has failed: dockerd's words, then the reason and its last output. One line. */
      Err: string;
      /** Skein's own: the reasons that `Err` and `Message` put into words. */
      Waits: {
        Kind: string;
        Detail: string;
        Service: string;
        Refusals: { Filter: string; Count: number; Subject: string; Detail: string }[];
      }[];
      ContainerStatus: { ContainerID: string; PID: number; ExitCode: number };
      PortStatus: { Ports: PortConfig[] };
    };
    DesiredState: string;
    NetworksAttachments: { Network: TaskNetwork; Addresses: string[]; IPv6Addresses: string[] }[];
    GenericResources: GenericResource[];
    Volumes: { ID: string; Source: string; Target: string }[];
    JobIteration: { Index: Int64 };
  }>;

/** Skein's own: the requests of a deployment, by their keys in the stack's file. */
export interface StackObjects {
  Networks: Record<string, object>;
  Services: Record<string, object>;
  /** The IDs of the services that it updates or removes. */
  Replaced: string[];
}

export interface StackCheck {
  /** The first refusal of each object. */
  Errors: string[];
}
