/** Translates a task's networks and ports for `sandbox/`. */
import { mayFilterPackets } from '../container/index.ts';
import type { HostConfig } from '../container/types.ts';
import { stackLabel } from '../policy/index.ts';
import type { ContainerNetworkSpec, NetworkPlace, PublishedPort, ServiceMembership } from '../sandbox/types.ts';
import type { Task } from '../swarm/gen/objects_pb.js';
import { type PortConfig, PortConfig_PublishMode } from '../swarm/gen/types_pb.js';
import { taskNameOf } from '../swarm/template/index.ts';
import { hostPortsOf, protocolName } from './host-ports.ts';
import { nodePlace } from './node-network.ts';
import { isOverlay, overlayPlace } from './overlay-network.ts';

/**
 * Service label: `masquerade` makes every entrance of the mesh replace clients' addresses with its own, as Docker does.
 * `client` keeps them.
 */
const ingressSourceLabel = 'skein.ingress.source';

/** @returns the network of a task's container. @throws Error if the manager has not given it an address. */
export function taskNetworkSpec(
  task: Task,
  container: { id: string; hostname: string; hostConfig: HostConfig },
): ContainerNetworkSpec {
  const filtersPackets = mayFilterPackets(container.hostConfig);
  return {
    containerId: container.id,
    containerName: taskNameOf(task),
    hostname: container.hostname,
    networks: placesOf(task),
    settings: container.hostConfig,
    exposedPorts: [],
    filtersPackets,
    stack: task.serviceAnnotations?.labels[stackLabel] ?? '',
    service: serviceOf(task, filtersPackets),
  };
}

/** @returns the task's open ports of mode `host`, with the port numbers that this host chose. */
export function openedPorts(task: Task, open: readonly PublishedPort[]): PortConfig[] {
  const left = [...open];
  return hostPortsOf(task).flatMap((port) => {
    const index = left.findIndex(
      ({ protocol, containerPort, hostPort }) =>
        protocol === protocolName[port.protocol] &&
        containerPort === port.targetPort &&
        (port.publishedPort === 0 || port.publishedPort === hostPort),
    );
    const [opened] = index < 0 ? [] : left.splice(index, 1);
    return opened ? [{ ...port, publishedPort: opened.hostPort }] : [];
  });
}

function placesOf(task: Task): NetworkPlace[] {
  return task.networks.flatMap((attachment): NetworkPlace[] => {
    const { network, aliases, driverAttachmentOpts } = attachment;
    if (!network) return [];
    const options = Object.keys(driverAttachmentOpts).length > 0 ? driverAttachmentOpts : undefined;
    if (!isOverlay(network)) return nodePlace(network, { aliases, ipv4Address: '', mac: '', options });
    const place = overlayPlace(attachment);
    if (!place) throw new Error(`task ${task.id} has no address on ${network.spec?.annotations?.name}`);
    return [{ kind: 'overlay', ...place, aliases, options }];
  });
}

function serviceOf({ serviceId, serviceAnnotations, endpoint }: Task, filtersPackets: boolean): ServiceMembership {
  const source = serviceAnnotations?.labels[ingressSourceLabel];
  const ingressPorts = (endpoint?.ports ?? []).filter(
    ({ publishMode }) => publishMode === PortConfig_PublishMode.INGRESS,
  );
  return {
    id: serviceId,
    name: serviceAnnotations?.name ?? '',
    virtualIps: (endpoint?.virtualIps ?? []).map(({ networkId, addr: address }) => ({ networkId, address })),
    ingressPorts: ingressPorts.map(({ name, protocol, targetPort, publishedPort }) => ({
      name,
      protocol: protocolName[protocol],
      targetPort,
      publishedPort,
    })),
    // A container's own routes and firewall, such as a VPN's, expect clients of the mesh in a local subnet.
    hidesClients: source === 'masquerade' || (filtersPackets && source !== 'client'),
  };
}
