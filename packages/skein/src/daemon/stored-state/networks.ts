/**
 * Checks the records of networks. Each record is written before its kernel objects and removed after them. So a record is
 * missing only if a running container still has those objects, and neither a crash nor a reboot can look like that.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { type Loss, recordPath } from '../../base/state/index.ts';
import { linkAlias } from '../../net/links/index.ts';
import { defaultNetworkName, nodeNetworkRecords } from '../../net/local/index.ts';
import { overlayRecords } from '../../net/overlay/index.ts';
import { containerNamespaceName, gatewayKey, ingressSandboxId, sandboxRecords } from '../../net/sandbox/index.ts';
import type { ContainerRecord } from '../../runtime/container/state.ts';
import { standaloneRecords } from '../../runtime/standalone/index.ts';
import type { AuditContext } from './context.ts';

export interface NetworkFindings {
  /** Whether a running container is on an overlay network. */
  readonly usesOverlays: boolean;
  readonly defaultNetwork: { readonly ids: readonly string[]; readonly loss: Loss };
}

export function auditNetworks(
  { audit, layout, execRoot, toStop, setAside }: AuditContext,
  containers: readonly ContainerRecord[],
  tasks: readonly ContainerRecord[],
): NetworkFindings {
  const links = connectedContainers(join(execRoot, 'netns'), containers);
  const connected = [...links.keys()];
  const running = connected.filter((id) => id !== ingressSandboxId);
  const usersOf = (network: string): string[] =>
    connected.filter((id) => links.get(id)?.includes(linkAlias(network, id)));
  const isUsed = (network: string): boolean => usersOf(network).length > 0;
  const lossOf = (what: string, users: readonly string[], networks: readonly string[] = []): Loss => {
    const stopped = containers.filter(({ id, state }) => users.includes(id) && state.Running);
    return {
      remedy: `give up ${what}${stopped.length > 0 ? ` (this stops ${stopped.map(({ name }) => name).join(', ')})` : ''}`,
      accept: () => {
        for (const { id } of stopped) toStop.add(id);
        for (const network of networks) removeBridge(network);
      },
    };
  };
  const ofContainer = (id: string): Loss => lossOf("a container's current addresses", [id]);
  const ofNetwork = (id: string): Loss => lossOf('the network on this host', usersOf(id), [id]);

  const standalone = running.filter((id) => !tasks.some((task) => task.id === id));
  audit.collection(standaloneRecords(layout.standalone), standalone, (id) =>
    lossOf('the network settings of a container, which must then be created again', [id]),
  );
  const sandboxes = audit.collection(sandboxRecords(layout.sandboxes), running, ofContainer);

  const node = nodeNetworkRecords(layout.nodeNetworks);
  const bridges = [...sandboxes.values()].flatMap(({ bridgeEndpoints }) => Object.keys(bridgeEndpoints));
  const nodeNetworks = audit.collection(node.networks, bridges.filter(isUsed), ofNetwork);
  audit.collection(node.configs, [], ofNetwork);

  const overlay = overlayRecords(layout.overlay);
  const placed = new Set([...sandboxes.values()].flatMap(({ positions }) => Object.keys(positions)));
  const onOverlays = [gatewayKey, ...placed].filter((network) => !bridges.includes(network)).flatMap(usersOf);
  const endpoints = [...audit.collection(overlay.containers, onOverlays, ofContainer).values()].flatMap(
    ({ spec }) => spec.endpoints,
  );
  audit.collection(overlay.networks, endpoints.map(({ network }) => network.id).filter(isUsed), ofNetwork);
  audit.collection(overlay.gateway, [gatewayKey].filter(isUsed), ofNetwork);

  const ids = [...nodeNetworks].flatMap(([id, { name, isOfSwarm }]) =>
    name === defaultNetworkName && !isOfSwarm ? [id] : [],
  );
  const { remedy, accept: disconnect } = lossOf("the engine's ID and its default network", ids.flatMap(usersOf), ids);
  const accept: Loss['accept'] = () => {
    for (const id of ids) setAside(recordPath(node.networks.directory, id));
    return disconnect();
  };
  return {
    usesOverlays: onOverlays.some((id) => running.includes(id)),
    defaultNetwork: { ids, loss: { remedy, accept } },
  };
}

/** @returns the aliases of the links of the ingress sandbox, and of each container that runs in its own namespace. */
function connectedContainers(directory: string, containers: readonly ContainerRecord[]): Map<string, string[]> {
  const pathOf = (id: string): string => join(directory, containerNamespaceName(id));
  const running = containers.filter(({ id, state }) => state.Running && runsIn(state.Pid, pathOf(id)));
  const ids = [...running.map(({ id }) => id), ingressSandboxId].filter((id) => NetworkNamespace.exists(pathOf(id)));
  return new Map(ids.map((id) => [id, aliasesIn(pathOf(id))]));
}

function runsIn(pid: number, namespace: string): boolean {
  try {
    return statSync(`/proc/${pid}/ns/net`).ino === statSync(namespace).ino;
  } catch (error) {
    // The kernel answers EACCES for a process that ends during the call.
    if (['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

/** Frees the name and the subnet of a network's bridge on the host, if it has one. */
function removeBridge(network: string): void {
  using host = NetworkNamespace.current();
  using route = RouteSocket.open(host);
  const bridge = route.links.list().find(({ alias }) => alias === linkAlias(network, 'bridge'));
  if (bridge) route.links.delete(bridge.index);
}

function aliasesIn(path: string): string[] {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  return route.links.list().flatMap(({ alias }) => alias ?? []);
}
