import { SkeinError } from '../../base/index.ts';
import type { Network, NetworkAttachment, Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { IPAMConfig } from '../../base/swarmkit/gen/types_pb.js';
import { type OverlayNetwork, type OverlayPlace, plainAddress } from '../../net/sandbox/index.ts';

/** Options in an overlay network's driver state (libnetwork drivers/overlay). */
const vniListOption = 'com.docker.network.driver.overlay.vxlanid_list';
const mtuOption = 'com.docker.network.driver.mtu';
const encryptedOption = 'encrypted';

/** @returns false for node-local networks such as `host`. */
export function isOverlay(network: Network): boolean {
  return network.driverState?.name === 'overlay';
}

/** @returns whether the task uses the host's network. */
export function usesHostNetwork(task: Task): boolean {
  return task.networks.some((attachment) => attachment.network?.driverState?.name === 'host');
}

/** Translates the swarm's network object. @throws SkeinError Internal if the numbers of subnets and VNIs differ. */
export function overlayNetworkOf(network: Network): OverlayNetwork {
  const options = network.driverState?.options ?? {};
  const vnis = (options[vniListOption] ?? '').split(',').filter((vni) => vni !== '');
  const configs = network.ipam?.configs ?? [];
  const ipv4 = configs.filter(({ subnet }) => !isIpv6(subnet));
  const ipv6 = network.spec?.ipv6Enabled ? configs.filter(({ subnet }) => isIpv6(subnet)) : [];
  const name = network.spec?.annotations?.name ?? '';
  // Some managers assign VNIs to IPv6 subnets as well. These are not used.
  const vniOf = (config: IPAMConfig): number =>
    Number(vnis[vnis.length === configs.length ? configs.indexOf(config) : ipv4.indexOf(config)]);
  if (ipv4.length === 0 || ![ipv4.length, configs.length].includes(vnis.length)) {
    throw new SkeinError(
      'Internal',
      `network ${name} (${network.id}) has ${ipv4.length} subnets and ${vnis.length} VXLAN IDs: the manager has not allocated it`,
    );
  }
  return {
    id: network.id,
    name,
    subnets: ipv4.map((config, index) => {
      const twin = ipv6[index];
      return {
        subnet: config.subnet,
        gateway: plainAddress(config.gateway),
        vni: vniOf(config),
        ...(twin && { ipv6: { subnet: twin.subnet, gateway: plainAddress(twin.gateway) } }),
      };
    }),
    ...(Number(options[mtuOption]) > 0 ? { mtu: Number(options[mtuOption]) } : {}),
    internal: network.spec?.internal ?? false,
    ingress: network.spec?.ingress ?? false,
    encrypted: encryptedOption in options,
    labels: network.spec?.annotations?.labels ?? {},
    options,
    attachable: network.spec?.attachable ?? false,
  };
}

/** @returns undefined if the attachment is not on an overlay network or has no IPv4 address. */
export function overlayPlace(attachment: NetworkAttachment | undefined): OverlayPlace | undefined {
  if (!attachment?.network || !isOverlay(attachment.network)) return undefined;
  const network = overlayNetworkOf(attachment.network);
  const address = attachment.addresses.find((each) => !isIpv6(each));
  const ipv6Address = network.subnets.some(({ ipv6 }) => ipv6) ? attachment.addresses.find(isIpv6) : undefined;
  return address === undefined ? undefined : { network, address, ...(ipv6Address && { ipv6Address }) };
}

const isIpv6 = (address: string): boolean => address.includes(':');
