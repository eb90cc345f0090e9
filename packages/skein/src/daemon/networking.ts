/** Opens the parts that make up containers' networks, and adopts the networks of an earlier daemon. */
import { join, relative } from 'node:path';
import { NetworkNamespace } from '@skein/netlink';
import { predefinedId } from '../api/index.ts';
import { createLoadBalancer } from '../net/balancer/index.ts';
import { createDiscovery, NameServerLink } from '../net/discovery/index.ts';
import { Egress } from '../net/egress/index.ts';
import { LinkWatch } from '../net/links/index.ts';
import { FirewalldZone, HostFirewall, NodeNetworks } from '../net/local/index.ts';
import { raiseSuspicion } from '../net/nftables/index.ts';
import { createOverlayDriver } from '../net/overlay/index.ts';
import { ContainerNamespaces, ContainerNetwork, ingressSandboxId } from '../net/sandbox/index.ts';
import { type ContainerInspect, type ContainerRuntime, unifiedCgroup } from '../runtime/container/index.ts';
import { NodeServiceList } from '../tasks/executor/index.ts';
import { keeperFiles } from './keeper/index.ts';
import { followNameservers, hostNameservers, resolverOf } from './nameservers.ts';
import { openPolicy } from './policy.ts';
import type { DaemonProcess } from './process.ts';

export type Networking = Readonly<Awaited<ReturnType<typeof openNetworking>>>;

export async function openNetworking(daemon: DaemonProcess) {
  const { parts, settings, paths, layout, namespaceDirectory, live, events, log } = daemon;
  const host = parts.use(NetworkNamespace.current());
  const logger = log('network');
  const separatesLinks = !settings['ip-forward-no-drop'];
  const hostFirewall = parts.use(
    new HostFirewall({ host, stateDirectory: layout.hostFirewall, separatesLinks, logger }),
  );
  hostFirewall.keepUserChain();
  const firewalld = parts.use(new FirewalldZone(host, logger));
  const addressPools = settings['default-address-pools'];
  const links = parts.use(new LinkWatch(host, logger, raiseSuspicion));
  const shared = { hostFirewall, links, addressPools, nameservers: hostNameservers, events, logger };
  const fastPath = settings['fast-path'];
  const cachesFlows = settings['flow-cache'];
  const overlay = parts.use(
    createOverlayDriver({ ...shared, stateDirectory: layout.overlay, namespaceDirectory, fastPath, cachesFlows }),
  );
  const nameServer = parts.use(
    new NameServerLink({
      directory: join(paths.execRoot, 'name-server'),
      readyFile: keeperFiles(paths.execRoot).record,
      logger: log('discovery'),
    }),
  );
  const discovery = parts.use(
    createDiscovery({
      logger: log('discovery'),
      namesFile: layout.names,
      nameServer,
      usesPrograms: settings['connect-time'] === 'auto',
    }),
  );
  const balancer = parts.use(
    createLoadBalancer({
      logger: log('balancer'),
      fastPath,
      cachesFlows,
      beforePass: () => overlay.flush(),
      connectTime: await connectTime(daemon),
    }),
  );
  const followFlowCache = (): void => {
    overlay.setCachesFlows(live.current['flow-cache']);
    balancer.flowCache.setOn(live.current['flow-cache']);
  };
  parts.use(await live.follow(followFlowCache));
  const namespaces = new ContainerNamespaces(namespaceDirectory);
  const defaultId = predefinedId({ host: { id: daemon.stored.engineId } }, 'bridge');
  const defaultNetwork = { address: settings.bip, mtu: settings.mtu };
  const nodeNetworks = parts.use(
    new NodeNetworks({ ...shared, host, stateDirectory: layout.nodeNetworks, defaultId, defaultNetwork }),
  );
  const egress = parts.use(new Egress({ host, logger: log('policy') }));
  const below = { host, namespaces, overlay, nodeNetworks, discovery, balancer, egress, firewalld };
  const hostResolver = () => resolverOf(settings);
  const network = parts.use(
    new ContainerNetwork({ ...below, stateDirectory: layout.sandboxes, hostResolver, logger: log('sandbox') }),
  );
  parts.use(followNameservers(hostResolver, () => network.renewResolvers(), log('discovery')));
  const serviceList = new NodeServiceList({
    file: join(paths.execRoot, 'services'),
    apply: (list) => network.setServices(list),
    logger: log('sandbox'),
  });
  return {
    ...below,
    links,
    nameServer,
    network,
    defaultId,
    serviceList,
    policy: await openPolicy(daemon, overlay, network),
  };
}

async function connectTime({ settings }: DaemonProcess) {
  const cgroup = await unifiedCgroup(settings['host-cgroup']);
  const containersCgroup = await unifiedCgroup(settings['cgroup-parent']);
  // If the containers are outside, they need tables.
  const hasWholeHost = !relative(cgroup ?? '', containersCgroup ?? '').startsWith('..');
  return { mode: settings['connect-time'], cgroup, hasWholeHost, formerCgroup: containersCgroup };
}

/** Stops the containers that have lost a record, and keeps the networks of the others. */
export async function adoptNetworks(
  { stored, isPurge }: DaemonProcess,
  runtime: ContainerRuntime,
  { network, nodeNetworks, defaultId, firewalld, nameServer }: Networking,
): Promise<void> {
  const lost = (await runtime.list()).filter(({ Id, State }) => stored.toStop.has(Id) && State.Running);
  await Promise.all(lost.map(({ Id }) => runtime.stop(Id)));
  const labels = new Map((await runtime.list()).filter(hasNetwork).map(({ Id, Config }) => [Id, Config.Labels]));
  await network.adopt(new Set(labels.keys()), labels);
  // It may depend on a lost record. A member of a swarm creates it again.
  if (stored.hasLosses) await network.down(ingressSandboxId);
  nodeNetworks.renewDefault(network.nodeEndpoints(defaultId).length > 0);
  if (!isPurge) nodeNetworks.provideDefault();
  void firewalld.settle();
  await nameServer.endOthers();
}

const hasNetwork = ({ State }: ContainerInspect): boolean =>
  State.Running || State.Paused || State.Status === 'created';
