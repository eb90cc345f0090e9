import type { Info, RegistryConfig, Swarm, SwarmInfo } from '../../base/engine-api/index.ts';
import { humanDuration } from '../../base/time/duration.ts';
import { bytesSize } from '../output/index.ts';

const nanosPerMs = 1e6;

/** `info`: formats the daemon's system information as docker does. */
export function infoText(info: Info): string {
  return [
    ` Containers: ${info.Containers ?? 0}`,
    `  Running: ${info.ContainersRunning ?? 0}`,
    `  Paused: ${info.ContainersPaused ?? 0}`,
    `  Stopped: ${info.ContainersStopped ?? 0}`,
    ` Images: ${info.Images ?? 0}`,
    ...optional(' Server Version', info.ServerVersion),
    ...optional(' Storage Driver', info.Driver),
    ...(info.DriverStatus ?? []).map(pairText),
    ...optional(' Logging Driver', info.LoggingDriver),
    ...optional(' Cgroup Driver', info.CgroupDriver),
    ...optional(' Cgroup Version', info.CgroupVersion),
    ' Plugins:',
    `  Volume: ${info.Plugins?.Volume?.join(' ') ?? ''}`,
    `  Network: ${info.Plugins?.Network?.join(' ') ?? ''}`,
    ...optional('  Log', info.Plugins?.Log?.join(' ')),
    ...swarmLines(info.Swarm ?? {}),
    ...optional(' Runtimes', Object.keys(info.Runtimes ?? {}).join(' ')),
    ...optional(' Default Runtime', info.DefaultRuntime),
    ` Init Binary: ${info.InitBinary ?? ''}`,
    ` containerd version: ${info.ContainerdCommit?.ID ?? ''}`,
    ` runc version: ${info.RuncCommit?.ID ?? ''}`,
    ` init version: ${info.InitCommit?.ID ?? ''}`,
    ...securityLines(info.SecurityOptions ?? []),
    ...optional(' Kernel Version', info.KernelVersion),
    ...optional(' Operating System', info.OperatingSystem),
    ...optional(' OSType', info.OSType),
    ...optional(' Architecture', info.Architecture),
    ` CPUs: ${info.NCPU ?? 0}`,
    ` Total Memory: ${bytesSize(Number(info.MemTotal ?? 0))}`,
    ...optional(' Name', info.Name),
    ...optional(' ID', info.ID),
    ` Docker Root Dir: ${info.DockerRootDir ?? ''}`,
    ` Debug Mode: ${info.Debug === true}`,
    ...section(' Labels:', info.Labels ?? []),
    ` Experimental: ${info.ExperimentalBuild === true}`,
    ...registryLines(info.RegistryConfig ?? {}),
    ...optional(' Firewall Backend', info.FirewallBackend?.Driver),
    ...(info.FirewallBackend?.Info ?? []).map(pairText),
    ...section(' Defaults:', info.Defaults?.Values?.map(({ Name, Value }) => `${Name}: ${Value}`) ?? []),
    ` Live Restore Enabled: ${info.LiveRestoreEnabled === true}`,
    '',
  ].join('\n');
}

function optional(name: string, value: string | null | undefined): string[] {
  return value ? [`${name}: ${value}`] : [];
}

const section = (heading: string, items: readonly string[]): string[] =>
  items.length > 0 ? [heading, ...items.map((item) => `  ${item}`)] : [];

const pairText = ([name = '', value = '']: string[]): string => `  ${name}: ${value}`;

function swarmLines(swarm: SwarmInfo): string[] {
  const state = swarm.LocalNodeState ?? '';
  const lines = [` Swarm: ${state}`];
  if (state === 'inactive' || state === 'locked' || state === '') return lines;
  lines.push(`  NodeID: ${swarm.NodeID ?? ''}`);
  if (swarm.Error) lines.push(`  Error: ${swarm.Error}`);
  lines.push(`  Is Manager: ${swarm.ControlAvailable === true}`);
  const cluster = swarm.Cluster ?? {};
  if (swarm.ControlAvailable && cluster.ID && !swarm.Error) lines.push(...clusterLines(swarm, cluster));
  lines.push(`  Node Address: ${swarm.NodeAddr ?? ''}`);
  const managers = (swarm.RemoteManagers ?? []).map((manager) => manager.Addr ?? '');
  if (managers.length > 0) lines.push('  Manager Addresses:', ...managers.sort().map((address) => `   ${address}`));
  return lines;
}

function clusterLines(swarm: SwarmInfo, cluster: Swarm): string[] {
  const spec = cluster.Spec ?? {};
  const pools = cluster.DefaultAddrPool ?? [];
  const words = (nanos: number) => humanDuration(nanos / nanosPerMs);
  const lines = [
    `  ClusterID: ${cluster.ID ?? ''}`,
    `  Managers: ${swarm.Managers ?? 0}`,
    `  Nodes: ${swarm.Nodes ?? 0}`,
  ];
  if (pools.length > 0)
    lines.push(`  Default Address Pool: ${pools.join('  ')}  `, `  SubnetSize: ${cluster.SubnetSize ?? 0}`);
  if (cluster.DataPath) lines.push(`  Data Path: ${cluster.DataPath}`);
  if ((cluster.DataPathPort ?? 0) > 0) lines.push(`  Data Path Port: ${cluster.DataPathPort ?? 0}`);
  return [
    ...lines,
    '  Orchestration:',
    `   Task History Retention Limit: ${spec.Orchestration?.TaskHistoryRetentionLimit ?? 0}`,
    '  Raft:',
    `   Snapshot Interval: ${spec.Raft?.SnapshotInterval ?? 0}`,
    `   Number of Old Snapshots to Retain: ${spec.Raft?.KeepOldSnapshots ?? 0}`,
    `   Heartbeat Tick: ${spec.Raft?.HeartbeatTick ?? 0}`,
    `   Election Tick: ${spec.Raft?.ElectionTick ?? 0}`,
    '  Dispatcher:',
    `   Heartbeat Period: ${words(Number(spec.Dispatcher?.HeartbeatPeriod ?? 0))}`,
    '  CA Configuration:',
    `   Expiry Duration: ${words(Number(spec.CAConfig?.NodeCertExpiry ?? 0))}`,
    `   Force Rotate: ${spec.CAConfig?.ForceRotate ?? 0}`,
    `  Autolock Managers: ${spec.EncryptionConfig?.AutoLockManagers === true}`,
    `  Root Rotation In Progress: ${cluster.RootRotationInProgress === true}`,
  ];
}

/** `name=seccomp,profile=default` → the name, with its settings indented below. */
function securityLines(options: readonly string[]): string[] {
  if (options.length === 0) return [];
  const lines = options.flatMap((option) => {
    const pairs = option.split(',').map((part) => part.split('='));
    const name = pairs.find(([key]) => key === 'name')?.[1] ?? option;
    const rest = pairs
      .filter(([key]) => key !== 'name')
      .map(([key = '', value]) => `   ${key.charAt(0).toUpperCase()}${key.slice(1)}: ${value}`);
    return [`  ${name}`, ...rest];
  });
  return [' Security Options:', ...lines];
}

function registryLines(registry: RegistryConfig): string[] {
  const insecure = [
    ...Object.entries(registry.IndexConfigs ?? {})
      .filter(([, index]) => index.Secure === false)
      .map(([name]) => name),
    ...(registry.InsecureRegistryCIDRs ?? []),
  ];
  return [...section(' Insecure Registries:', insecure), ...section(' Registry Mirrors:', registry.Mirrors ?? [])];
}
