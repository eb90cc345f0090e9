/** Opens the Engine API, and starts the keeper that holds its socket while the daemon is away. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { claimSocket, type EngineOptions, type LabControls, startEngine } from '../api/index.ts';
import { ClusterUsage, clusterNodes, taskUsage } from '../observe/index.ts';
import { type Builder, ImageBuilder, joinBridge } from '../runtime/build/index.ts';
import { BuildKit, defaultBuildKitImage } from '../runtime/buildkit/index.ts';
import { defaultCgroupParent } from '../runtime/container/index.ts';
import { DiskCleaner } from '../tasks/disk-cleaner.ts';
import { ImageNeeds, ImagePins } from '../tasks/image-sharing/index.ts';
import { removeForwardSockets, TaskReach } from '../tasks/reach/index.ts';
import { StandIns, VolumeNeeds } from '../tasks/volumes/index.ts';
import { spaceOf } from './disk-space.ts';
import { dockerSocketPath, linkDockerSocket, openDockerSocket } from './docker-socket.ts';
import { renewSocketMounts } from './keeper/index.ts';
import { defaultSocketPath, listenAddresses, metricsAddress } from './listen.ts';
import { stepResolverOf } from './nameservers.ts';
import type { Networking } from './networking.ts';
import type { DaemonProcess } from './process.ts';
import { openServiceSocket } from './service-sockets.ts';
import type { SwarmParts } from './swarm.ts';
import { engineSettings, logLevelOf, registrySettings } from './translate.ts';
import { productVersion } from './version.ts';

export async function openApi(
  daemon: DaemonProcess,
  { overlay, balancer, network, nodeNetworks }: Networking,
  { swarm, taskExecs, nodeVolumes, diagnosis, verdicts, isSpareImage }: SwarmParts,
  { runtime, ...others }: Pick<EngineOptions, 'runtime' | 'standalone' | 'tracer' | 'traffic'>,
): Promise<void> {
  const { parts, isPurge, settings, live, paths, layout, stored, keeper, events, logger, log } = daemon;
  const { socketPath, tcp } = listenAddresses(settings);
  const lab: LabControls = {
    pauseRepairs: (isPaused) => overlay.pauseRepairs(isPaused),
    editRecord: (...record) => diagnosis.network?.editRecord(...record),
  };
  const classic = new ImageBuilder({
    directory: layout.build,
    cgroupParent: settings['cgroup-parent'] ?? defaultCgroupParent,
    registries: () => registrySettings(live.current),
    runtime,
    network,
    logger: log('build'),
  });
  const buildKit = parts.use(
    new BuildKit({
      directory: layout.buildKit,
      runDirectory: join(paths.execRoot, 'buildkit'),
      address: settings['buildkit-address'],
      image: settings['buildkit-image'] ?? defaultBuildKitImage,
      registries: () => registrySettings(live.current),
      resolver: () => stepResolverOf(settings),
      connectStep: (namespace) => joinBridge(network, 'bridge', namespace),
      hostGateway: () => network.findNodeNetwork('bridge')?.gateway,
      runtime,
      standalone: others.standalone,
      logger: log('build'),
    }),
  );
  const builder: Builder = {
    results: classic.results,
    build: (...words) => classic.build(...words),
    size: async () => (await classic.size()) + (await buildKit.size()),
    prune: async (keep = {}) => {
      // BuildKit's cache has the first claim to the room that is kept. Zero would mean no limit.
      const freed = await buildKit.prune(keep);
      const bytes = keep.bytes && Math.max(1, keep.bytes - (await buildKit.size()));
      return freed + (await classic.prune({ ...keep, bytes }));
    },
  };
  const needs = new ImageNeeds({ queries: diagnosis.queries, swarm });
  const volumeNeeds = new VolumeNeeds({ queries: diagnosis.queries, swarm }, runtime.volumes);
  const standIns = new StandIns({ queries: diagnosis.queries, swarm }, runtime.volumes);
  const taskReach = new TaskReach({ queries: diagnosis.queries, swarm, runtime, network, events, socketPath });
  const engine = await startEngine({
    ...others,
    socketPath,
    socketDescriptor: isPurge ? undefined : await keeper.openSocket(claimSocket),
    socketGroup: settings.group,
    sideSockets: isPurge ? {} : await openSideSockets(daemon, socketPath),
    tcp,
    metrics: metricsAddress(settings),
    runtime,
    networking: overlay,
    flowCache: balancer.flowCache,
    builder,
    buildKit,
    containerNetwork: network,
    nodeNetworks,
    swarm,
    taskExecs,
    taskReach,
    nodeVolumes,
    imagePins: new ImagePins({ queries: diagnosis.queries, swarm }),
    nodes: {
      channels: diagnosis.queries,
      needs,
      volumeNeeds,
      standIns,
      mayOrder: (caller) => diagnosis.mayOrder(caller),
    },
    events,
    logger: log('engine'),
    version: productVersion,
    host: {
      id: stored.engineId,
      hostname: hostname(),
      dataRoot: paths.dataRoot,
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
    usage: new ClusterUsage({
      queries: diagnosis.queries,
      read: () => diagnosis.usage(),
      readTasks: (service) => taskUsage(runtime, service),
      dataRoot: paths.dataRoot,
      node: () => diagnosis.node(),
      members: () => (swarm.status().controlAvailable ? clusterNodes(swarm.control()) : undefined),
    }),
    verdicts,
    lab: process.env.SKEIN_LAB === undefined ? undefined : lab,
  });
  parts.use(engine);
  removeForwardSockets(socketPath);
  if (isPurge) return;
  parts.use(
    new DiskCleaner({
      isOn: () => live.current['disk-cleanup'],
      space: (what) => spaceOf(daemon, what),
      builder,
      images: runtime.images.spare,
      needs: { isNeeded: async (image, signal) => !isSpareImage(image.id) && needs.isNeeded(image, signal) },
      events,
      logger: log('disk'),
    }),
  );
  await keeper.start();
  const renewMounts = async () =>
    renewSocketMounts(await runtime.list(), [socketPath, ...keeper.sides.paths], log('keeper'));
  // A socket of its own stays until the daemon stops. It serves all routes while the limit is off.
  const followLimit = async (): Promise<void> => {
    if (!usesDockerSocket(socketPath) || keeper.sides.paths.includes(dockerSocketPath)) return;
    const fd = await openLimitedSocket(daemon, socketPath);
    if (fd === undefined) {
      if (!live.current['limit-docker-socket']) await linkDockerSocket(socketPath, dockerSocketPath, logger);
      return;
    }
    await engine.serveSide('docker', fd);
    keeper.renew();
    await renewMounts();
  };
  parts.use(await live.follow(followLimit));
  void renewMounts().catch((err: unknown) => logger.warn({ err }, "cannot give containers the API's socket again"));
}

/** A daemon with an address of its own, perhaps the second one of this host, listens only there. */
const usesDockerSocket = (socketPath: string): boolean => socketPath === defaultSocketPath;

async function openLimitedSocket({ keeper, settings, live, logger }: DaemonProcess, apiSocket: string) {
  if (!live.current['limit-docker-socket'] || !usesDockerSocket(apiSocket)) return undefined;
  return await openDockerSocket(keeper, { apiSocket, group: settings.group, path: dockerSocketPath }, logger);
}

async function openSideSockets(daemon: DaemonProcess, apiSocket: string) {
  const { keeper, paths } = daemon;
  const docker = await openLimitedSocket(daemon, apiSocket);
  return {
    ...(docker !== undefined && { docker }),
    read: await openServiceSocket(keeper, paths.execRoot, 'read'),
    logs: await openServiceSocket(keeper, paths.execRoot, 'logs'),
  };
}
