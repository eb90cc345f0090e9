/** Networks that the swarm's managers define and each node creates by itself: bridge, macvlan and ipvlan. */

import type { Network, Task } from '../../base/swarmkit/gen/objects_pb.js';
import type {
  EndpointRequest,
  NetworkPlace,
  NodeDriverName,
  NodeNetworkCreate,
  NodeSubnet,
} from '../../net/sandbox/types.ts';

/** Label of the networks that stand for `host` and `bridge` of every node (moby: predefined networks). */
const predefinedLabel = 'com.docker.swarm.predefined';
const drivers: readonly string[] = ['bridge', 'macvlan', 'ipvlan'] satisfies NodeDriverName[];
const isNodeDriver = (name: string): name is NodeDriverName => drivers.includes(name);

export const usesDefaultBridge = ({ networks }: Task): boolean =>
  networks.some(({ network }) => network?.driverState?.name === 'bridge' && isPredefined(network));

const isPredefined = ({ spec }: Network): boolean => spec?.annotations?.labels[predefinedLabel] === 'true';

/** @returns a task's place on such a network. The node chooses the address. Nothing for predefined networks and unknown drivers. */
export function nodePlace(network: Network, request: EndpointRequest): NetworkPlace[] {
  const definition = definitionOf(network);
  return definition ? [{ kind: 'bridge', networkId: network.id, request, definition }] : [];
}

/** @returns how this node creates the network, or undefined if it does not. */
export function definitionOf(network: Network): NodeNetworkCreate | undefined {
  const { spec, driverState } = network;
  const driver = driverState?.name ?? '';
  const labels = spec?.annotations?.labels ?? {};
  if (!isNodeDriver(driver) || isPredefined(network)) return undefined;
  const configs = spec?.ipam?.configs ?? [];
  const half = (isIpv6: boolean): Partial<NodeSubnet> => {
    const config = configs.find(({ subnet }) => subnet.includes(':') === isIpv6);
    return config
      ? { subnet: config.subnet, gateway: config.gateway, ipRange: config.range, reserved: config.reserved }
      : {};
  };
  return {
    name: spec?.annotations?.name ?? '',
    driver,
    ...half(false),
    ...(spec?.ipv6Enabled && { ipv6: half(true) }),
    internal: spec?.internal ?? false,
    attachable: spec?.attachable ?? false,
    labels,
    options: driverState?.options ?? {},
    configFrom: spec?.configFrom.case === 'network' ? spec.configFrom.value : undefined,
    isOfSwarm: true,
  };
}
