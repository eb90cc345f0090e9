/** Opens the swarm node with its executor, and the parts that talk to other nodes. */
import { existsSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { lackOf } from '../base/host/disk-space.ts';
import { collectAtSteadyGrowth } from '../base/host/garbage.ts';
import { allowancePlugins, optionPlugins, systemClock } from '../base/index.ts';
import { ClusterNetwork, defaultDataPathPort } from '../net/cluster/index.ts';
import { hostRoutes } from '../net/links/index.ts';
import { DiskSurvey, HostWatch } from '../observe/index.ts';
import { type ContainerRuntime, defaultCgroupParent, unifiedCgroup } from '../runtime/container/index.ts';
import { managerRole } from '../swarm/identity/index.ts';
import { managerPlugins } from '../swarm/manager/index.ts';
import { type HostExecutorFactory, openSwarmNode, type SwarmNode } from '../swarm/node/index.ts';
import { NodeVolumes } from '../swarm/rpc/index.ts';
import { serveExecs, TaskExecs } from '../tasks/exec/index.ts';
import { Attachments, ContainerExecutor, notePresentDisks, parseGenericResource } from '../tasks/executor/index.ts';
import { caddyIn, NodeProxy, ProxyFiles, ReloadGate, serveProxy } from '../tasks/https/index.ts';
import { ClusterPulls, ImageDownloads, serveImages } from '../tasks/image-sharing/index.ts';
import { serveReach } from '../tasks/reach/index.ts';
import { Rescues, serveVolumes } from '../tasks/volumes/index.ts';
import { DaemonDiagnosis } from './diagnosis.ts';
import { spaceOf } from './disk-space.ts';
import { DaemonFence } from './fence/fence.ts';
import { hostIdOf } from './host-id.ts';
import { GossipStandIn, placeStore, readHang } from './keeper/index.ts';
import { hostNameservers } from './nameservers.ts';
import type { Networking } from './networking.ts';
import { openVerdicts, policyFacts, policyPlugins } from './policy.ts';
import type { DaemonProcess } from './process.ts';
import { removeTaskContainers } from './removal.ts';
import { serviceSocketPath } from './service-sockets.ts';
import { labelsOf, registrySettings } from './translate.ts';
import { productVersion } from './version.ts';

export type SwarmParts = Readonly<Awaited<ReturnType<typeof openSwarm>>>;

/** @param beforeLeaving disconnects the standalone containers from the swarm's networks. */
export async function openSwarm(
  daemon: DaemonProcess,
  runtime: ContainerRuntime,
  networking: Networking,
  beforeLeaving: () => Promise<void>,
) {
  const { parts, settings, log } = daemon;
  const { host, overlay, network, policy } = networking;
  const logger = log('executor');
  const attachments = new Attachments(logger);
  const cgroup = settings['host-cgroup'] === '/' ? undefined : await unifiedCgroup(settings['host-cgroup']);
  let address = '';
  let isSpareImage = (_id: string): boolean => false;
  const watch = parts.use(
    new HostWatch({
      directories: watchedDirectories(daemon),
      cgroup,
      cgroupParent: settings['cgroup-parent'] || defaultCgroupParent,
      runtime,
      host,
      address: () => address,
      logger: log('host'),
    }),
  );
  const cleansUp = (): boolean => daemon.live.current['disk-cleanup'];
  const survey = parts.use(new DiskSurvey({ dataRoot: daemon.paths.dataRoot, runtime, cleansUp }));
  const rescues = new Rescues(runtime, log('volumes'));
  const diagnosis = parts.use(
    new DaemonDiagnosis({
      ...networking,
      namespaceDirectory: daemon.namespaceDirectory,
      product: productVersion.version,
      runtime,
      hostname: hostname(),
      watch,
      survey,
      rescues,
      proxies: () => {
        const { httpProxy = '', httpsProxy = '', noProxy = '' } = registrySettings(daemon.live.current);
        return { httpProxy, httpsProxy, noProxy };
      },
      blocks: () => daemon.loop.blocks(),
      hang: () => readHang(daemon.paths.execRoot),
      logger: log('diagnosis'),
    }),
  );
  const { queries } = diagnosis;
  const verdicts = parts.use(openVerdicts(daemon, networking, queries));
  diagnosis.followPolicy(() => policyFacts(networking, verdicts));
  const sharing = { queries, images: runtime.images.exchange };
  const downloads = new ImageDownloads({ ...sharing, managers: () => diagnosis.otherManagers(), logger });
  let opened: SwarmNode | undefined;
  const pulls = new ClusterPulls({ queries, swarm: () => opened, images: runtime.images, logger });
  const nodeVolumes = new NodeVolumes(queries);
  // Before the swarm opens: its manager asks this host at once.
  serveVolumes({ queries, runtime, rescues, mayOrder: (caller) => diagnosis.mayOrder(caller), logger: log('volumes') });
  // A mount that hangs must not delay the start.
  void notePresentDisks(runtime, log('volumes'));
  const genericResources = settings['node-generic-resources'].map(parseGenericResource);
  const policyFeatures = policyPlugins(host, log('policy'));
  const places = placeStore({
    execRoot: daemon.paths.execRoot,
    fastPath: settings['fast-path'],
    logger: log('keeper'),
  });
  const standIn = parts.use(
    new GossipStandIn({ places, overlay, runtime, namesFile: daemon.layout.names, logger: log('gossip') }),
  );
  const proxy = parts.use(
    new NodeProxy({
      files: new ProxyFiles(join(daemon.paths.execRoot, 'https')),
      run: caddyIn(runtime.execs),
      gate: new ReloadGate(network, systemClock),
      clock: systemClock,
      logger: log('https'),
    }),
  );
  serveProxy({ ...networking, queries, proxy, mayOrder: (caller) => diagnosis.mayOrder(caller), logger });

  const fence = parts.use(new DaemonFence({ execRoot: resolve(daemon.paths.execRoot), runtime, logger: log('fence') }));

  const createExecutor: HostExecutorFactory = ({ nodeId, addresses, tlsInfo, wireguardKeys, identity }) => {
    const cluster = new ClusterNetwork({
      ...networking,
      nodeId,
      addresses: { bind: addresses.listen.host, advertise: addresses.advertise.host, dataPath: addresses.dataPath },
      wireguardKeys,
      logger: log('gossip'),
      announcement: diagnosis.announcement(identity),
      places,
    });
    address = addresses.dataPath;
    diagnosis.join({ identity, network: cluster.view });
    const manages = (): boolean => identity.credentials.role === managerRole;
    // A manager hears from all nodes, and has to be quick from the moment at which it becomes the leader.
    const followRole = (): void => {
      if (manages()) collectAtSteadyGrowth();
    };
    followRole();
    identity.onChange(followRole);
    const executor = new ContainerExecutor({
      nodeId,
      hostname: hostname(),
      hostId: hostIdOf(daemon.paths.execRoot, addresses.advertise.host),
      engineVersion: productVersion.version,
      engineLabels: () => labelsOf(daemon.live.current),
      morePlugins: () => [
        ...managerPlugins(),
        ...policyFeatures(),
        ...allowancePlugins(settings['service-devices'], settings['service-privileged']),
        ...optionPlugins(
          Object.keys(daemon.live.current.runtimes),
          (limits) => runtime.limitWarnings(limits).length > 0,
        ),
      ],
      hostNetwork: () => overlay.hostNetwork(addresses.dataPath),
      genericResources,
      runtime,
      downloadImage: (image, signal, report) => downloads.download(image, signal, report),
      pulls,
      isManager: manages,
      socketPath: (role) => serviceSocketPath(daemon.paths.execRoot, role),
      network,
      cluster,
      attachments,
      policy,
      serviceList: networking.serviceList,
      proxy,
      rescues,
      tlsInfo,
      fitness: watch,
      isDiskLow: async () => lackOf(await spaceOf(daemon, 'containerd'), 'low') !== undefined,
      isRestarting: () => daemon.stop.isRestart,
      logger,
    });
    isSpareImage = (id) => executor.orderedImages.isSpare(id);
    const leave = async (): Promise<void> => {
      diagnosis.leave();
      await beforeLeaving();
      await executor.leave();
      verdicts.forget();
    };
    return {
      executor,
      fence,
      witness: cluster.view,
      leave,
      [Symbol.asyncDispose]: () => executor[Symbol.asyncDispose](),
    };
  };

  const swarm = parts.use(
    await openSwarmNode({
      stateDirectory: daemon.layout.swarm,
      logger: log('swarm'),
      createExecutor,
      standIn,
      nodeVolumes,
      httpProxies: () => {
        const { httpsProxy = '', noProxy = '' } = registrySettings(daemon.live.current);
        return { httpsProxy, noProxy };
      },
      afterLeaving: () => removeTaskContainers(runtime, network),
      quotaBytes: settings['swarm-etcd-quota'],
      hostBeganWithWait: [daemon.layout.newInstallation, daemon.layout.toolDefaults].every(existsSync),
      electionMs: settings['swarm-raft-election-tick'] * 1000,
      localRoutes: () => [...hostRoutes(), ...hostNameservers().map((destination) => ({ destination, device: '' }))],
      hostNetwork: (address) => overlay.hostNetwork(address),
      requireWireguard: (port) => overlay.requireWireguard(port || defaultDataPathPort),
    }),
  );
  opened = swarm;
  diagnosis.follow(swarm);
  serveImages({ ...sharing, swarm });
  serveExecs({ queries, execs: runtime.execs, mayOrder: (caller) => diagnosis.mayOrder(caller), logger });
  serveReach({ queries, runtime, network, mayOrder: (caller) => diagnosis.mayOrder(caller), logger });
  return {
    swarm,
    attachments,
    diagnosis,
    verdicts,
    nodeVolumes,
    isSpareImage: (id: string) => isSpareImage(id),
    taskExecs: parts.use(new TaskExecs({ queries, swarm })),
  };
}

/** For a host outside of a swarm: no gossip will tell which names and services of a former one are gone. */
export async function forgetFormerSwarm(
  { stored }: DaemonProcess,
  { discovery, balancer, policy, overlay }: Networking,
  { verdicts }: SwarmParts,
): Promise<void> {
  discovery.leaveCluster();
  balancer.leaveCluster();
  await policy.leave();
  verdicts.forget();
  if (!stored.hasLosses) return;
  await overlay.leaveCluster({ removeGateway: true });
  await overlay.setWireguard([]);
}

/** Some people give the images a disk of their own. */
function watchedDirectories({ paths: { dataRoot, execRoot }, layout }: DaemonProcess): string[] {
  const images = statSync(layout.containerd, { throwIfNoEntry: false });
  return [dataRoot, execRoot, ...(images && images.dev !== statSync(dataRoot).dev ? [layout.containerd] : [])];
}
