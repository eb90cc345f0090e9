/** Defaults of new containers: the daemon's settings, which can change while it runs. */
import type { LogConfig } from './process/log-config.ts';
import type { HostConfig } from './types.ts';

export interface ContainerDefaults {
  readonly logConfig: LogConfig;
  /** Whether a `json-file` log without `max-size` gets one. */
  readonly rotatesLogs?: boolean;
  readonly ulimits: HostConfig['Ulimits'];
  /** Bytes. */
  readonly shmSize: number;
  readonly init: boolean;
  readonly ipcMode: string;
  /** '' means private on cgroup v2, and the host's on version 1. */
  readonly cgroupnsMode: string;
  /** Added unless the container has an option of the same name, such as `seccomp=unconfined`. */
  readonly securityOptions: readonly string[];
  /** Seconds between the stop signal and SIGKILL. */
  readonly stopTimeout: number;
  /** OCI runtimes besides `runc`: name → program. */
  readonly runtimes: Readonly<Record<string, string>>;
  readonly runtime: string;
  /** Directories with descriptions of CDI devices. */
  readonly cdiDirectories: readonly string[];
  readonly hasDockerCgroups?: boolean;
}

export const stockRuntime = 'runc';

/** The same room as the driver `local` takes. */
const rotation = { 'max-file': '5', 'max-size': '20m' };

export const plainDefaults: ContainerDefaults = {
  logConfig: { Type: 'json-file', Config: {} },
  ulimits: [],
  // moby daemon/config: DefaultShmSize.
  shmSize: 64 * 1024 ** 2,
  init: false,
  ipcMode: 'private',
  cgroupnsMode: '',
  securityOptions: [],
  stopTimeout: 10,
  cdiDirectories: [],
  runtimes: {},
  runtime: stockRuntime,
};

/** @returns the host config with the defaults in place of what is missing. */
export function withDefaults(host: HostConfig, defaults: ContainerDefaults): HostConfig {
  const optionName = (option: string): string => option.replace(/[=:].*/s, '');
  const names = new Set(host.SecurityOpt.map(optionName));
  const limits = new Set(host.Ulimits.map(({ Name }) => Name));
  const securityOptions = defaults.securityOptions.filter(
    (option) => !host.Privileged || optionName(option) !== 'seccomp',
  );
  return {
    ...host,
    LogConfig: logConfigOf(host.LogConfig, defaults),
    Ulimits: [...host.Ulimits, ...defaults.ulimits.filter(({ Name }) => !limits.has(Name))],
    ShmSize: host.ShmSize || defaults.shmSize,
    ...(defaults.init && { Init: host.Init ?? true }),
    ...(defaults.ipcMode !== 'private' && { IpcMode: host.IpcMode || defaults.ipcMode }),
    ...(defaults.cgroupnsMode !== '' && { CgroupnsMode: host.CgroupnsMode || defaults.cgroupnsMode }),
    SecurityOpt: [...host.SecurityOpt, ...securityOptions.filter((option) => !names.has(optionName(option)))],
    ...((host.MaskedPaths?.length === 0 || host.ReadonlyPaths?.length === 0) && { keepsEmptyPaths: true }),
    ...(defaults.hasDockerCgroups && !host.CgroupParent && { hasDockerCgroup: true }),
    Runtime: host.Runtime || defaults.runtime,
  };
}

/** The daemon's options count for its own driver, except those that the container sets (moby: mergeAndVerifyLogConfig). */
function logConfigOf(
  { Type, Config }: LogConfig,
  { logConfig, rotatesLogs }: ContainerDefaults,
): HostConfig['LogConfig'] {
  const driver = Type || logConfig.Type;
  const options = { ...(driver === logConfig.Type && logConfig.Config), ...Config };
  const needsLimit = rotatesLogs && driver === 'json-file' && !('max-size' in options);
  return { Type: driver, Config: { ...(needsLimit && rotation), ...options } };
}

/** The settings that Docker's client sends for `docker run` without flags. */
export const defaultHostConfig: HostConfig = {
  Mounts: [],
  Memory: 0,
  MemoryReservation: 0,
  NanoCpus: 0,
  PidsLimit: 0,
  CapAdd: [],
  CapDrop: [],
  ReadonlyRootfs: false,
  Init: false,
  Sysctls: {},
  Ulimits: [],
  OomScoreAdj: 0,
  GroupAdd: [],
  ShmSize: 67108864,
  LogConfig: { Type: 'json-file', Config: {} },
  SecurityOpt: [],
};
