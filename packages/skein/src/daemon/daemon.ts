import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, relative } from 'node:path';
import { NetworkNamespace, UnixDatagramClient } from '@skein/netlink';
import { createLoadBalancer, type LoadBalancer, releasePrograms } from '../balancer/index.ts';
import { ImageBuilder } from '../build/index.ts';
import {
  allowancePlugins,
  createAdjustableLogger,
  createLogger,
  EventBus,
  explainFullDisks,
  type Logger,
} from '../common/index.ts';
import { type ConfigurationSource, readSettings, type Settings } from '../configuration/index.ts';
import {
  type ContainerInspect,
  type ContainerRuntime,
  defaultCgroupParent,
  openContainerRuntime,
  stopManagedContainerd,
  unifiedCgroup,
} from '../container/index.ts';
import { createDiscovery, type Discovery, parseResolvConf, type ResolvConf } from '../discovery/index.ts';
import { claimSocket, type LabControls, predefinedId, startEngine } from '../engine/index.ts';
import {
  Attachments,
  ContainerExecutor,
  type ContainerExecutorOptions,
  type NodePolicy,
  parseGenericResource,
} from '../executor/index.ts';
import { ImageDownloads, ImagePins, serveImages } from '../image-sharing/index.ts';
import { Keeper, keeperFiles, renewSocketMounts } from '../keeper/index.ts';

import { createOverlayDriver, HostGuard, hostRoutes, NodeNetworks, type OverlayDriver } from '../network/index.ts';
import {
  ClusterNetwork,
  ContainerNamespaces,
  ContainerNetwork,
  defaultDataPathPort,
  ingressSandboxId,
} from '../sandbox/index.ts';

import { openStandalone, type StandaloneContainers } from '../standalone/index.ts';
import { layoutOf, lockDataRoot } from '../state/index.ts';
import { managerPlugins } from '../swarm/manager/index.ts';
import { type HostExecutorFactory, openSwarmNode } from '../swarm/node/index.ts';
import { serveExecs, TaskExecs } from '../task-exec/index.ts';
import type { Verdicts } from '../traffic/index.ts';
import { preferDaemon } from './cpu-share.ts';
import { DaemonDiagnosis } from './diagnosis.ts';
import { dockerSocketPath, linkDockerSocket } from './docker-socket.ts';
import { drainWithHost, mayRestart, stopWithHost } from './host-shutdown.ts';
import { IdleCollector } from './idle-collector.ts';
import { defaultSocketPath, listenAddresses, metricsAddress } from './listen.ts';
import { LiveSettings } from './live-settings.ts';
import { LoopMonitor } from './loop-monitor.ts';
import { hostNameservers } from './nameservers.ts';
import { systemdNotifier } from './notify.ts';
import { managedContainerd, type Paths, pathsOf, protectDirectories } from './paths.ts';
import { egressPlugins, openEgress, openPolicy, openVerdicts, policyFacts } from './policy.ts';
import { removeDirectories, removeObjects } from './removal.ts';
import { openStoredState } from './stored-state/index.ts';
import { createTracer } from './tracer.ts';
import { openTraffic } from './traffic.ts';
import { checkSettings, engineSettings, labelsOf, logLevelOf, registrySettings } from './translate.ts';
import { productVersion } from './version.ts';

/** Checks the configuration as the daemon does when it starts. @throws SkeinError InvalidArgument. */
export function checkConfiguration(source: ConfigurationSource): void {
  checkSettings(readSettings(source));
}

/** Time for the event loop to run dry after all parts have stopped. */
const exitTimeoutMs = 5_000;

/** Runs the daemon until SIGTERM or SIGINT. @throws Error if a component does not start, after stopping the others. */
export async function runDaemon(source: ConfigurationSource): Promise<void> {
  using end = new DisposableStack();
  end.defer(limitExit);
  await runParts(source, async ({ network, keeper, stop, logger }) => {
    const signal = await untilSignal();
    stop.isRestart = signal === 'SIGTERM' && (await mayRestart(logger));
    await Promise.all([keeper.wake(stop), drainWithHost(network, logger)]);
    return signal;
  });
}

/** A timer or socket that a part has left open must not make systemd or dpkg wait. */
function limitExit(): void {
  setTimeout(() => {
    const resources = process.getActiveResourcesInfo();
    createLogger('error').error({ resources }, 'skeind has stopped, but something still runs');
    process.exit();
  }, exitTimeoutMs).unref();
}

/** Removes all containers, networks, images and volumes of the daemon, and its directories. Another one must not run. */
export async function removeEverything(source: ConfigurationSource): Promise<void> {
  using end = new DisposableStack();
  end.defer(limitExit);
  const settings = readSettings(source);
  const { dataRoot, execRoot } = pathsOf(settings);
  await runParts(source, removeObjects, { isPurge: true });
  await stopManagedContainerd(managedContainerd({ dataRoot, execRoot }));
  await removeDirectories({ dataRoot, execRoot });
  // Last, because it fails on hosts that do not permit BPF.
  const cgroup = await unifiedCgroup(settings['host-cgroup']);
  if (cgroup !== undefined) releasePrograms(cgroup);
}

/** @param work ends the daemon when it is done. */
async function runParts(
  source: ConfigurationSource,
  work: (
    parts: Parameters<typeof removeObjects>[0] & { readonly keeper: Keeper; readonly stop: { isRestart: boolean } },
  ) => Promise<unknown>,
  { isPurge = false } = {},
): Promise<void> {
  const settings = readSettings(source);
  checkSettings(settings);
  const options = pathsOf(settings);
  const { logger, setLevel } = createAdjustableLogger(logLevelOf(settings));
  const reportReady = systemdNotifier(logger);
  await using parts = new AsyncDisposableStack();
  const { socketPath, tcp } = listenAddresses(settings);
  protectDirectories(options, socketPath);
  explainFullDisks([options.dataRoot, options.execRoot]);
  const keeper = parts.use(
    await Keeper.contact({
      ...options,
      socketPath,
      links: [dockerSocketPath],
      logger: logger.child({ component: 'keeper' }),
    }),
  );
  parts.use(lockDataRoot(options.dataRoot, options.execRoot));
  const layout = layoutOf(options.dataRoot);
  const stored = await openStoredState(options, logger.child({ component: 'state' }), isPurge);
  await preferDaemon(settings['cgroup-parent'], logger.child({ component: 'daemon' }));
  parts.use(new IdleCollector());
  const loop = parts.use(new LoopMonitor(logger.child({ component: 'daemon' })));
  const { pidfile } = settings;
  if (pidfile !== undefined) {
    writeFileSync(pidfile, `${process.pid}\n`);
    parts.defer(() => rmSync(pidfile, { force: true }));
  }

  const events = new EventBus();
  const id = stored.engineId;
  const live = parts.use(
    new LiveSettings({
      source,
      settings,
      events,
      logger: logger.child({ component: 'daemon' }),
      engine: { id, name: hostname() },
      changed: (fresh) => setLevel(logLevelOf(fresh)),
    }),
  );
  await (isPurge ? keeper.dismiss() : keeper.takeOver());
  const runtime = parts.use(await openRuntime(options, live, events, logger));
  parts.defer(() => stopWithHost(runtime, live.defaults.stopTimeout, logger.child({ component: 'daemon' })));
  const host = parts.use(NetworkNamespace.current());
  const guard = parts.use(
    new HostGuard({
      host,
      stateDirectory: layout.guard,
      separatesLinks: !settings['ip-forward-no-drop'],
      logger: logger.child({ component: 'network' }),
    }),
  );
  guard.keepUserChain();
  const overlay = parts.use(openOverlay(settings, guard, events, logger));
  const discovery = parts.use(
    createDiscovery({
      logger: logger.child({ component: 'discovery' }),
      namesFile: layout.names,
      serversFile: keeperFiles(options.execRoot).dnsServers,
      usesPrograms: settings['connect-time'] === 'auto',
    }),
  );
  const cgroup = await unifiedCgroup(settings['host-cgroup']);
  const containersCgroup = await unifiedCgroup(settings['cgroup-parent']);
  const balancer = parts.use(
    createLoadBalancer({
      logger: logger.child({ component: 'balancer' }),
      connectTime: {
        mode: settings['connect-time'],
        cgroup,
        // If the containers are outside, they need tables.
        hasWholeHost: !relative(cgroup ?? '', containersCgroup ?? '').startsWith('..'),
        formerCgroup: containersCgroup,
      },
    }),
  );
  const namespaces = new ContainerNamespaces(join(options.execRoot, 'netns'));
  const nodeNetworks = parts.use(
    new NodeNetworks({
      host,
      guard,
      stateDirectory: layout.nodeNetworks,
      defaultId: predefinedId({ host: { id } }, 'bridge'),
      defaultNetwork: { address: settings.bip, mtu: settings.mtu },
      addressPools: settings['default-address-pools'],
      nameservers: hostNameservers,
      events,
      logger: logger.child({ component: 'network' }),
    }),
  );
  const egress = parts.use(openEgress(host, join(options.execRoot, 'netns'), logger.child({ component: 'policy' })));
  const network = parts.use(
    new ContainerNetwork({
      stateDirectory: layout.sandboxes,
      host,
      namespaces,
      overlay,
      nodeNetworks,
      discovery,
      balancer,
      egress,
      hostResolver: () => resolverOf(settings),
      logger: logger.child({ component: 'sandbox' }),
    }),
  );
  const policyParts = { layout, overlay, egress, network, logger: logger.child({ component: 'policy' }) };
  const egressFeature = egressPlugins(host, policyParts.logger);
  const policy = await openPolicy(policyParts);
  await stopContainers(runtime, stored.toStop);
  const networked = await networkedContainers(runtime);
  await network.adopt(new Set(networked.keys()), networked);
  // It may depend on a lost record. A member of a swarm creates it again.
  if (stored.hasLosses) await network.down(ingressSandboxId);
  nodeNetworks.renewDefault(network.nodeEndpoints(predefinedId({ host: { id } }, 'bridge')).length > 0);
  if (!isPurge) nodeNetworks.provideDefault();
  const attachments = new Attachments(logger.child({ component: 'executor' }));
  const diagnosis = parts.use(
    new DaemonDiagnosis({
      host,
      namespaceDirectory: join(options.execRoot, 'netns'),
      product: productVersion.version,
      overlay,
      balancer,
      discovery,
      network,
      runtime,
      hostname: hostname(),
      blocks: () => loop.blocks(),
      logger: logger.child({ component: 'diagnosis' }),
    }),
  );
  const verdicts = parts.use(openVerdicts(policyParts, { policy, queries: diagnosis.queries, hostname: hostname() }));
  diagnosis.followPolicy(() => policyFacts(policyParts, policy, verdicts));
  const stop = { isRestart: false };
  const sharing = { queries: diagnosis.queries, images: runtime.images.exchange };
  const downloads = new ImageDownloads({
    ...sharing,
    managers: () => diagnosis.otherManagers(),
    logger: logger.child({ component: 'executor' }),
  });
  const swarm = parts.use(
    await openSwarmNode({
      stateDirectory: layout.swarm,
      logger: logger.child({ component: 'swarm' }),
      createExecutor: executorFactory({
        runtime,
        namespaces,
        overlay,
        discovery,
        balancer,
        network,
        attachments,
        policy,
        verdicts,
        labels: () => labelsOf(live.current),
        genericResources: settings['node-generic-resources'].map(parseGenericResource),
        morePlugins: () => [
          ...managerPlugins(),
          ...egressFeature(),
          ...allowancePlugins(settings['service-devices'], settings['service-privileged']),
        ],
        logger,
        diagnosis,
        downloadImage: (image, signal) => downloads.download(image, signal),
        standalone: () => standalone,
        isRestarting: () => stop.isRestart,
      }),
      electionMs: settings['swarm-raft-election-tick'] * 1000,
      localRoutes: () => [...hostRoutes(), ...hostNameservers().map((destination) => ({ destination, device: '' }))],
      hostNetwork: (address) => overlay.hostNetwork(address),
      requireWireguard: (port) => overlay.requireWireguard(port || defaultDataPathPort),
    }),
  );
  diagnosis.follow(swarm);
  serveImages({ ...sharing, swarm });
  serveExecs({
    queries: diagnosis.queries,
    execs: runtime.execs,
    isManager: (node) => swarm.status().remoteManagers.some(({ nodeId }) => nodeId === node),
    logger: logger.child({ component: 'executor' }),
  });
  const taskExecs = parts.use(new TaskExecs({ queries: diagnosis.queries, swarm }));
  const tracer = createTracer({
    host,
    namespaceDirectory: join(options.execRoot, 'netns'),
    overlay,
    network,
    balancer,
    diagnosis,
    swarm,
    rules: () => policy.rules,
    logger: logger.child({ component: 'diagnosis' }),
  });
  const traffic = parts.use(
    openTraffic({
      host,
      namespaceDirectory: join(options.execRoot, 'netns'),
      overlay,
      discovery,
      diagnosis,
      verdicts,
      mode: settings.flows,
      hostname: hostname(),
      events,
      logger: logger.child({ component: 'traffic' }),
    }),
  );
  const standalone: StandaloneContainers = parts.use(
    openStandalone({
      stateDirectory: layout.standalone,
      predefinedId: (name) => predefinedId({ host: { id } }, name),
      runtime,
      network,
      attacher: {
        attach: (request) => attachments.attach(swarm, request),
        detach: (attachmentId) => swarm.detachNetwork(attachmentId),
        held: () => attachments.held(),
      },
      hostname: hostname(),
      events,
      logger: logger.child({ component: 'standalone' }),
    }),
  );
  await standalone.adopt();
  if (swarm.status().localNodeState === 'inactive') {
    // The daemon may have been killed while it left.
    await standalone.leaveSwarm();
    // No gossip will tell which names and services of a former swarm are gone.
    discovery.leaveCluster();
    balancer.leaveCluster();
    await policy.leave();
    verdicts.forget();
    if (stored.hasLosses) {
      await overlay.leaveCluster({ removeGateway: true });
      await overlay.setTunnel(undefined);
    }
  }
  parts.use(
    await startEngine({
      socketPath,
      socketDescriptor: isPurge ? undefined : await keeper.openSocket(claimSocket),
      socketGroup: settings.group,
      tcp,
      metrics: metricsAddress(settings),
      runtime,
      networking: overlay,
      standalone,
      builder: new ImageBuilder({
        directory: layout.build,
        cgroupParent: settings['cgroup-parent'] ?? defaultCgroupParent,
        registries: () => registrySettings(live.current),
        runtime,
        network,
        logger: logger.child({ component: 'build' }),
      }),
      containerNetwork: network,
      swarm,
      taskExecs,
      imagePins: new ImagePins({ queries: diagnosis.queries, swarm }),
      events,
      logger: logger.child({ component: 'engine' }),
      version: productVersion,
      host: {
        id,
        hostname: hostname(),
        dataRoot: options.dataRoot,
        get labels() {
          return live.current.labels;
        },
        get debug() {
          return ['debug', 'trace'].includes(logLevelOf(live.current));
        },
        get settings() {
          return engineSettings(live.current);
        },
        started: new Date(),
      },
      diagnosis,
      tracer,
      traffic,
      verdicts,
      lab: process.env.SKEIN_LAB === undefined ? undefined : labControls(overlay, diagnosis),
    }),
  );
  if (!isPurge) {
    await keeper.start();
    // A daemon with an address of its own, perhaps the second one of this host, listens only there.
    if (socketPath === defaultSocketPath) await linkDockerSocket(socketPath, dockerSocketPath, logger);
    void renewSocketMounts(await runtime.list(), socketPath, logger.child({ component: 'keeper' }));
  }
  logger.info({ hosts: settings.hosts, pid: process.pid }, 'skeind is ready');
  reportReady();
  const signal = await work({ swarm, runtime, standalone, network, overlay, keeper, stop, logger });
  logger.info({ signal, ...stop }, 'skeind is stopping; containers keep running');
}

function labControls(overlay: OverlayDriver, diagnosis: DaemonDiagnosis): LabControls {
  return {
    pauseRepairs: (isPaused) => overlay.pauseRepairs(isPaused),
    editRecord: (...record) => diagnosis.network?.editRecord(...record),
  };
}

/** @returns the resolver of containers without one of their own: the host's, with the parts that the settings replace. */
function resolverOf({ dns, 'dns-search': search, 'dns-opts': options }: Settings): ResolvConf {
  const host = parseResolvConf(readFileSync('/etc/resolv.conf', 'utf8'));
  const replaced = <Item>(own: readonly Item[], other: readonly Item[]): readonly Item[] =>
    own.length > 0 ? own : other;
  return {
    nameservers: replaced(dns, host.nameservers),
    search: replaced(search, host.search),
    options: replaced(options, host.options),
  };
}

function openRuntime(options: Paths, live: LiveSettings, events: EventBus, logger: Logger): Promise<ContainerRuntime> {
  const { containerd, 'cgroup-parent': cgroupParent } = live.current;
  const managed = managedContainerd(options);
  return openContainerRuntime({
    stateDirectory: layoutOf(options.dataRoot).containers,
    volumeDirectory: layoutOf(options.dataRoot).volumes,
    runDirectory: join(options.execRoot, 'containers'),
    containerd: containerd ? { address: containerd } : { managed },
    events,
    logger: logger.child({ component: 'container' }),
    ...(cgroupParent ? { cgroupParent } : {}),
    defaults: () => live.defaults,
    registries: () => registrySettings(live.current),
    openDatagrams: (path) => new UnixDatagramClient(path),
  });
}

function openOverlay(settings: Settings, guard: HostGuard, events: EventBus, logger: Logger): OverlayDriver {
  const options = pathsOf(settings);
  return createOverlayDriver({
    stateDirectory: layoutOf(options.dataRoot).overlay,
    namespaceDirectory: join(options.execRoot, 'netns'),
    guard,
    events,
    logger: logger.child({ component: 'network' }),
    fastPath: settings['fast-path'],
    addressPools: settings['default-address-pools'],
    nameservers: hostNameservers,
  });
}

async function stopContainers(runtime: ContainerRuntime, ids: ReadonlySet<string>): Promise<void> {
  const running = (await runtime.list()).filter(({ Id, State }) => ids.has(Id) && State.Running);
  await Promise.all(running.map(({ Id }) => runtime.stop(Id)));
}

/** @returns the labels of the containers with a network, by ID: running ones, and created ones that have not started. */
async function networkedContainers(runtime: ContainerRuntime): Promise<Map<string, Record<string, string>>> {
  const containers = await runtime.list();
  const isNetworked = ({ State }: ContainerInspect): boolean =>
    State.Running || State.Paused || State.Status === 'created';
  return new Map(containers.filter(isNetworked).map(({ Id, Config }) => [Id, Config.Labels]));
}

interface ExecutorParts {
  readonly runtime: ContainerRuntime;
  readonly namespaces: ContainerNamespaces;
  readonly overlay: OverlayDriver;
  readonly discovery: Discovery;
  readonly balancer: LoadBalancer;
  readonly network: ContainerNetwork;
  readonly attachments: Attachments;
  readonly policy: NodePolicy;
  readonly verdicts: Verdicts;
  readonly labels: () => Readonly<Record<string, string>>;
  readonly genericResources: ContainerExecutorOptions['genericResources'];
  readonly morePlugins: ContainerExecutorOptions['morePlugins'];
  readonly logger: Logger;
  readonly diagnosis: DaemonDiagnosis;
  readonly downloadImage: ContainerExecutorOptions['downloadImage'];
  /** Called when the node leaves a swarm. */
  readonly standalone: () => StandaloneContainers;
  readonly isRestarting: () => boolean;
}

function executorFactory(parts: ExecutorParts): HostExecutorFactory {
  const { labels, logger, diagnosis } = parts;
  return ({ nodeId, addresses, tlsInfo, tunnelKey, identity }) => {
    const own = { bind: addresses.listen.host, advertise: addresses.advertise.host, dataPath: addresses.dataPath };
    const cluster = new ClusterNetwork({
      ...parts,
      nodeId,
      addresses: own,
      tunnelKey,
      logger: logger.child({ component: 'gossip' }),
      announcement: diagnosis.announcement(identity),
    });
    diagnosis.join({ identity, network: cluster });
    const executor = new ContainerExecutor({
      ...parts,
      nodeId,
      hostname: hostname(),
      engineVersion: productVersion.version,
      engineLabels: labels,
      hostNetwork: () => parts.overlay.hostNetwork(addresses.dataPath),
      cluster,
      tlsInfo,
      logger: logger.child({ component: 'executor' }),
    });
    return {
      executor,
      witness: cluster,
      leave: async () => {
        diagnosis.leave();
        await parts.standalone().leaveSwarm();
        await executor.leave();
        parts.verdicts.forget();
      },
      [Symbol.asyncDispose]: () => executor[Symbol.asyncDispose](),
    };
  };
}

function untilSignal(): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve(signal));
  });
}
