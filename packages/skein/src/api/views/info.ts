/** GET /info and GET /version. */

import type * as api from '../../base/engine-api/index.ts';
import { openDescriptors } from '../../base/host/descriptor-limit.ts';
import { bpfRefusals, errorText } from '../../base/index.ts';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import { logDrivers } from '../../runtime/container/index.ts';
import { unlockKeyOf } from '../../swarm/manager/index.ts';
import { clusterInfo } from '../convert/cluster.ts';
import { apiVersion, minApiVersion } from '../router.ts';
import type { Call, Engine, EngineSettings } from '../types.ts';
import { encryptionOptions } from './encryption.ts';
import { readLimits, readMachine } from './host.ts';

/** Skein is not written in Go, so this field names its runtime. */
const goVersion = `none (Node.js ${process.version})`;
/** Docker Hub's index, the default registry of image references. */
const indexServer = 'https://index.docker.io/v1/';

/** The first Docker with our API. Tools allow exactly one x.y.z, and take a suffix with `-` for a pre-release. */
const dockerVersion = '29.0.0+skein';

/** A command of 0.5.0 deploys as that release does unless these name it. */
const defaultsRelease = { Host: '0.5.0', Swarm: '0.5.0' };

function defaultsInfo({ swarm }: Engine): NonNullable<api.Info['Defaults']> {
  const [cluster] = swarm.status().controlAvailable ? swarm.control().store.view((tx) => tx.list('cluster')) : [];
  const Values = cluster && [
    { Name: 'volumes', Value: cluster.waitsForVolumes ? 'wait' : 'follow' },
    { Name: 'remote-containers', Value: cluster.answersForTasks ? 'on' : 'off' },
  ];
  return { ...defaultsRelease, Values: Values ?? [] };
}

/** Skein's own command always gets Skein's version: `skein cluster` waits for it. */
export function reportedVersion({ host, version }: Engine, { headers }: Call): string {
  const isOwnClient = headers['user-agent'] === 'Skein-Client';
  return !isOwnClient && host.settings.reportsAsDocker ? dockerVersion : version.version;
}

export async function systemInfo(engine: Engine, eventListeners: number, reported: string): Promise<api.Info> {
  const { host, runtime, version } = engine;
  const { settings } = host;
  const facts = await runtime.info();
  const machine = readMachine();
  const ofKernel = bpfRefusals().map(({ consequence, reason }) => `WARNING: ${consequence}: ${reason}`);
  const warnings = [...engine.diagnosis.warnings(), ...lockWarnings(engine), ...ofKernel];
  const reportsAsDocker = settings.reportsAsDocker;
  const ownVersion: [string, string] = ['Skein', version.version];
  const commit = (id: string): api.Commit => ({ ID: id, Expected: id });
  return {
    ID: host.id,
    Containers: facts.containers.total,
    ContainersRunning: facts.containers.running,
    ContainersPaused: facts.containers.paused,
    ContainersStopped: facts.containers.stopped,
    Images: facts.images,
    // For `overlayfs`, cAdvisor would ask containerd about dockerd's containers.
    Driver: reportsAsDocker ? 'skein' : facts.snapshotter,
    DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1'], ...(reportsAsDocker ? [ownVersion] : [])],
    Plugins: {
      Volume: ['local', ...engine.runtime.volumes.pluginNames()],
      Network: ['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'],
      Authorization: null,
      Log: [...logDrivers],
    },
    ...readLimits(facts.cgroupVersion),
    Debug: host.debug,
    NFd: openDescriptors(),
    NGoroutines: 0,
    SystemTime: new Date().toISOString(),
    LoggingDriver: settings.logDriver,
    CgroupDriver: facts.cgroupDriver,
    CgroupVersion: facts.cgroupVersion,
    NEventsListener: eventListeners,
    KernelVersion: machine.kernelVersion,
    OperatingSystem: machine.operatingSystem,
    OSVersion: machine.osVersion,
    OSType: 'linux',
    Architecture: machine.architecture,
    IndexServerAddress: indexServer,
    RegistryConfig: registryConfig(settings),
    NCPU: machine.processors,
    MemTotal: machine.memory,
    GenericResources: null,
    DockerRootDir: host.dataRoot,
    HttpProxy: settings.httpProxy,
    HttpsProxy: settings.httpsProxy,
    NoProxy: settings.noProxy,
    Name: host.hostname,
    Labels: [...host.labels],
    ExperimentalBuild: false,
    ServerVersion: reported,
    Runtimes: {
      runc: { path: 'runc' },
      'io.containerd.runc.v2': { path: 'runc' },
      ...Object.fromEntries(Object.entries(settings.runtimes).map(([name, path]) => [name, { path }])),
    },
    DefaultRuntime: settings.defaultRuntime,
    Swarm: await swarmInfo(engine),
    // Containers keep running while the daemon is down.
    LiveRestoreEnabled: true,
    Isolation: '',
    InitBinary: '',
    ContainerdCommit: commit(facts.containerdCommit),
    RuncCommit: commit(facts.runcVersion),
    InitCommit: commit(''),
    SecurityOptions: [...facts.securityOptions, ...encryptionOptions(engine)],
    FirewallBackend: {
      Driver: 'nftables',
      Info: [
        ['Fast Path', engine.networking.fastPath],
        ['Flow Cache', engine.flowCache?.status ?? 'off'],
      ],
    },
    CDISpecDirs: [...(settings.cdiDirectories ?? [])],
    Defaults: defaultsInfo(engine),
    Warnings: warnings.length > 0 ? warnings : null,
  };
}

/** The swarm's spec says that autolock is on even while its key is not in use. */
function lockWarnings({ swarm }: Engine): string[] {
  if (!swarm.status().controlAvailable) return [];
  const [lock] = swarm.control().store.view((transaction) => transaction.list('cluster').map(unlockKeyOf));
  return lock?.isKnown === false
    ? ['WARNING: the managers are not locked with the current unlock key: run "docker swarm unlock-key", and save it']
    : [];
}

/** Registries on loopback may do without TLS. */
function registryConfig({ mirrors, insecureRegistries }: EngineSettings): api.RegistryConfig {
  const hosts = insecureRegistries.filter((entry) => !entry.includes('/'));
  const insecure = hosts.map((Name): [string, api.RegistryIndex] => [
    Name,
    { Name, Mirrors: [], Secure: false, Official: false },
  ]);
  return {
    AllowNondistributableArtifactsCIDRs: [],
    AllowNondistributableArtifactsHostnames: [],
    InsecureRegistryCIDRs: ['::1/128', '127.0.0.0/8', ...insecureRegistries.filter((entry) => entry.includes('/'))],
    IndexConfigs: {
      'docker.io': { Name: 'docker.io', Mirrors: [...mirrors], Secure: true, Official: true },
      ...Object.fromEntries(insecure),
    },
    Mirrors: [...mirrors],
  };
}

/** The `Swarm` member of /info: this node's state, and on a manager the cluster. */
export async function swarmInfo(engine: Engine): Promise<api.SwarmInfo> {
  const group = engine.swarm.managerGroup();
  const failure = await group?.current(new AbortController().signal, { isOptional: true }).catch(errorText);
  // The role may have changed meanwhile, so everything is read from here on.
  if (engine.swarm.managerGroup() !== group) return swarmInfo(engine);
  const status = engine.swarm.status();
  const info: api.SwarmInfo = {
    NodeID: status.nodeId,
    NodeAddr: status.nodeAddress,
    LocalNodeState: status.localNodeState,
    ControlAvailable: status.controlAvailable,
    Error: status.error,
    RemoteManagers:
      status.remoteManagers.length === 0
        ? null
        : status.remoteManagers.map(({ nodeId, address }) => ({ NodeID: nodeId, Addr: address })),
  };
  if (!status.controlAvailable) return info;
  if (failure) return { ...info, Error: failure };
  const control = engine.swarm.control();
  const nodes = control.store.view((transaction) => transaction.list('node'));
  const managers = nodes.filter((node) => node.managerStatus !== undefined || node.role === NodeRole.MANAGER);
  return { ...info, Nodes: nodes.length, Managers: managers.length, Cluster: clusterInfo(control.cluster()) };
}

/** The value of the `Swarm` header of /_ping: `inactive`, `active/manager`, … */
export function swarmHeader(engine: Engine): string {
  const { localNodeState, controlAvailable } = engine.swarm.status();
  return localNodeState === 'active' ? `active/${controlAvailable ? 'manager' : 'worker'}` : localNodeState;
}

export async function systemVersion(engine: Engine, reported: string): Promise<api.Version> {
  const { version, gitCommit, buildTime } = engine.version;
  const facts = await engine.runtime.info();
  const machine = readMachine();
  return {
    Platform: { Name: `Skein ${version}` },
    Components: [
      {
        // The CLI looks for the server's component under this name.
        Name: 'Engine',
        Version: reported,
        Details: {
          ApiVersion: apiVersion,
          Arch: machine.goArchitecture,
          BuildTime: buildTime,
          Experimental: 'false',
          GitCommit: gitCommit,
          GoVersion: goVersion,
          KernelVersion: machine.kernelVersion,
          MinAPIVersion: minApiVersion,
          Os: 'linux',
        },
      },
      { Name: 'containerd', Version: facts.containerdVersion, Details: { GitCommit: facts.containerdCommit } },
      { Name: 'runc', Version: facts.runcVersion, Details: { GitCommit: '' } },
      ...(reported === version ? [] : [{ Name: 'Skein', Version: version, Details: { GitCommit: gitCommit } }]),
    ],
    Version: reported,
    ApiVersion: apiVersion,
    MinAPIVersion: minApiVersion,
    GitCommit: gitCommit,
    GoVersion: goVersion,
    Os: 'linux',
    Arch: machine.goArchitecture,
    KernelVersion: machine.kernelVersion,
    BuildTime: buildTime,
  };
}
