/** The product's swarm node, executor and networks in a simulated process, put together as `daemon/` does it. */

import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { NetworkNamespace } from '@skein/netlink';
import { EventBus, type Logger } from '../../packages/skein/src/base/index.ts';
import { keeperFiles } from '../../packages/skein/src/daemon/keeper/files.ts';
import { placeStore } from '../../packages/skein/src/daemon/keeper/place.ts';
import { GossipStandIn } from '../../packages/skein/src/daemon/keeper/stand-in.ts';
import { ClusterNetwork } from '../../packages/skein/src/net/cluster/index.ts';
import { createDiscovery } from '../../packages/skein/src/net/discovery/discovery.ts';
import { HostServers } from '../../packages/skein/src/net/discovery/name-server/host-servers.ts';
import type { NodeNetworks } from '../../packages/skein/src/net/local/index.ts';
import { createOverlayDriver } from '../../packages/skein/src/net/overlay/driver.ts';
import { ContainerNetwork } from '../../packages/skein/src/net/sandbox/container-network.ts';
import { ContainerNamespaces } from '../../packages/skein/src/net/sandbox/namespaces.ts';
import { managerPlugins } from '../../packages/skein/src/swarm/manager/index.ts';
import { openSwarmNode } from '../../packages/skein/src/swarm/node/node.ts';
import type { HostExecutorFactory, SwarmNode } from '../../packages/skein/src/swarm/node/types.ts';
import type { NodeVolumes } from '../../packages/skein/src/swarm/rpc/index.ts';
import { Attachments } from '../../packages/skein/src/tasks/executor/attachments.ts';
import { ContainerExecutor } from '../../packages/skein/src/tasks/executor/executor.ts';
import { NodeServiceList } from '../../packages/skein/src/tasks/executor/service-list.ts';
import { createBalancer } from './kernel/balancer.ts';
import { inert, ownKernel } from './kernel/kernel.ts';
import { runtime } from './kernel/runtime.ts';
import { as, currentProcess } from './platform/process.ts';

const namespaceDirectory = '/run/skein/netns';

export interface Daemon {
  readonly node: SwarmNode;
  /** Undefined until it is in a swarm. */
  view(): ClusterNetwork['view'] | undefined;
  /** Like SIGTERM. */
  stop(options: { isRestart: boolean }): Promise<void>;
}

function openNetworking(parts: AsyncDisposableStack, directory: string, logger: Logger) {
  const isAfterBoot = ownKernel().namespaces.size === 0;
  const stateDirectory = join(directory, 'overlay');
  const overlay = parts.use(
    createOverlayDriver({ stateDirectory, namespaceDirectory, hostFirewall: inert(), events: new EventBus(), logger }),
  );
  // It ends with the daemon here. `name-server/process.slow.test.ts` tests the real process.
  const nameServer = parts.use(new HostServers({ logger, host: NetworkNamespace.current() }));
  const discovery = parts.use(createDiscovery({ logger, nameServer, namesFile: join(directory, 'names.json') }));
  const below = { overlay, discovery, balancer: parts.use(createBalancer(() => overlay.flush())), logger };
  const namespaces = new ContainerNamespaces(namespaceDirectory);
  const network = parts.use(
    new ContainerNetwork({
      ...below,
      namespaces,
      host: NetworkNamespace.current(),
      nodeNetworks: inert<NodeNetworks>({ list: () => [] }),
      stateDirectory: join(directory, 'sandboxes'),
      hostResolver: () => ({ nameservers: [], search: [], options: [] }),
    }),
  );
  // It is in the exec root, and so not on the host's disk.
  const file = join(directory, '..', `services-of-${ownKernel().machine.name}`);
  if (isAfterBoot) rmSync(file, { force: true });
  let isOpen = false;
  const serviceList = new NodeServiceList({
    file,
    apply: (list) => {
      if (isOpen) ownKernel().listedAt = currentProcess().scheduler.now;
      network.setServices(list);
    },
    logger,
  });
  isOpen = true;
  return { ...below, namespaces, network, serviceList };
}

/** The exec root is in memory: a full disk does not concern it, and it is lost with the kernel's namespaces. */
function openPlaces(directory: string, logger: Logger): ReturnType<typeof placeStore> {
  const [execRoot, isAfterBoot] = [join(directory, 'run'), ownKernel().namespaces.size === 0];
  as(undefined, () => {
    if (isAfterBoot) rmSync(execRoot, { recursive: true, force: true });
    mkdirSync(keeperFiles(execRoot).directory, { recursive: true });
  });
  const { read, write } = placeStore({ execRoot, fastPath: 'off', logger });
  return { read, write: (place) => as(undefined, () => write(place)) };
}

export async function openDaemon(directory: string, nodeVolumes: NodeVolumes, logger: Logger): Promise<Daemon> {
  const [parts, kernel] = [new AsyncDisposableStack(), ownKernel()];
  const places = openPlaces(directory, logger);
  const networking = openNetworking(parts, directory, logger);
  const { network, overlay, discovery, balancer } = networking;
  const withNetwork = [...kernel.containers.values()].filter(({ state }) => state !== 'exited');
  await network.adopt(new Set(withNetwork.map(({ id }) => id)));

  const namesFile = join(directory, 'names.json');
  const standIn = parts.use(new GossipStandIn({ places, overlay, runtime, namesFile, logger }));
  let isRestarting = false;
  let view: ClusterNetwork['view'] | undefined;
  const createExecutor: HostExecutorFactory = ({ nodeId, addresses, tlsInfo, wireguardKeys }) => {
    const cluster = new ClusterNetwork({
      ...networking,
      nodeId,
      addresses: { bind: addresses.listen.host, advertise: addresses.advertise.host, dataPath: addresses.dataPath },
      wireguardKeys,
      announcement: { meta: nodeId },
      places,
    });
    view = cluster.view;
    const executor = new ContainerExecutor({
      ...{ nodeId, runtime, network, cluster, tlsInfo, logger },
      serviceList: networking.serviceList,
      hostname: kernel.machine.name,
      engineVersion: 'simulated',
      engineLabels: () => ({}),
      morePlugins: managerPlugins,
      hostNetwork: () => overlay.hostNetwork(addresses.dataPath),
      genericResources: [],
      downloadImage: () => Promise.reject(new Error('no image is shared')),
      attachments: new Attachments(logger),
      isRestarting: () => isRestarting,
    });
    const leave = (): Promise<void> => executor.leave();
    return { executor, witness: cluster.view, leave, [Symbol.asyncDispose]: () => executor[Symbol.asyncDispose]() };
  };
  const node = parts.use(
    await openSwarmNode({
      ...{ logger, createExecutor, standIn, nodeVolumes },
      stateDirectory: join(directory, 'swarm'),
      afterLeaving: async () => {
        for (const id of [...kernel.containers.keys()]) {
          await runtime.remove(id, { force: true });
          await network.down(id);
        }
      },
      localRoutes: () => [],
      hostNetwork: (address) => overlay.hostNetwork(address),
      requireWireguard: async () => {},
    }),
  );
  if (node.status().localNodeState === 'inactive') for (const part of [discovery, balancer]) part.leaveCluster();
  return {
    node,
    view: () => view,
    stop: ({ isRestart }) => {
      isRestarting = isRestart;
      return parts.disposeAsync();
    },
  };
}
