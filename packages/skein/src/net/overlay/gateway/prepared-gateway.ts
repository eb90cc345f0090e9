/** A docker_gwbridge that the user creates before the node joins a swarm, to choose its subnet or options. */
import { type NetworkNamespace, Prefix } from '@skein/netlink';
import { invalid, type SkeinError } from '../../../base/index.ts';
import { gatewayBridgeName } from '../../links/index.ts';
import type { NodeNetworkCreate } from '../../local/index.ts';
import { bridgeSettings, checkBridgeOptions, chooseIpv6Subnet, halfOf, linkOption } from '../../local/index.ts';
import type { StoredGateway } from '../../overlay/state.ts';
import type { Ipv6Subnet } from '../../overlay/types.ts';

const prefix = 'com.docker.network.';
/** Those of a docker_gwbridge that nobody has prepared. */
export const defaultGatewayOptions: Readonly<Record<string, string>> = {
  [`${prefix}bridge.enable_icc`]: 'false',
  [`${prefix}bridge.enable_ip_masquerade`]: 'true',
  [linkOption]: gatewayBridgeName,
};
const supportedOptions = [
  ...Object.keys(defaultGatewayOptions),
  ...['driver.mtu', 'host_ipv4', 'host_ipv6'].map((name) => `${prefix}${name}`),
];

/**
 * @param subnet the IPv4 subnet that was chosen for the request.
 * @throws SkeinError InvalidArgument for settings that the bridge cannot have.
 */
export function preparedGateway(
  host: NetworkNamespace,
  id: string,
  subnet: Prefix,
  request: NodeNetworkCreate,
): StoredGateway {
  const { driver = 'bridge', internal, configFrom, labels, options, ipv6 } = request;
  checkBridgeOptions(options, { internal, hasIpv6: ipv6 !== undefined });
  if (driver !== 'bridge') throw cannotHave(`--driver ${driver}`);
  if (internal) throw cannotHave('--internal');
  if (configFrom) throw cannotHave('--config-from');
  const { link = gatewayBridgeName } = bridgeSettings(options);
  if (link !== gatewayBridgeName) throw cannotHave(`the option ${linkOption}=${link}`);
  const other = Object.keys(options).find((name) => name.startsWith(prefix) && !supportedOptions.includes(name));
  if (other !== undefined) throw cannotHave(`the option ${other}`);
  const stored = { id, ...halfOf(subnet, request, subnet.address(1)), created: new Date().toISOString() };
  if (ipv6 === undefined) return { ...stored, prepared: { labels, options } };
  const ipv6Subnet = chooseIpv6Subnet(host, { id, bridge: gatewayBridgeName, wanted: ipv6.subnet });
  if (ipv6Subnet.size < subnet.size) throw cannotHave(`fewer IPv6 addresses (${ipv6Subnet}) than IPv4 addresses`);
  const twin = withSameGateway(ipv6Subnet, stored);
  const { gateway, ipRange, reserved } = halfOf(ipv6Subnet, ipv6, twin.gateway);
  if (gateway !== twin.gateway) throw cannotHave(`the IPv6 gateway ${gateway} instead of ${twin.gateway}`);
  if (ipRange || reserved) throw cannotHave('--ip-range or --aux-address for IPv6');
  return { ...stored, ipv6: twin, prepared: { labels, options } };
}

/** Each IPv6 address on the bridge has the number of an IPv4 address in its subnet, also the gateway's. */
export function withSameGateway(subnet: Prefix, ipv4: Pick<StoredGateway, 'subnet' | 'gateway'>): Ipv6Subnet {
  return { subnet: subnet.toString(), gateway: subnet.address(Prefix.parse(ipv4.subnet).indexOf(ipv4.gateway) ?? 1) };
}

const cannotHave = (what: string): SkeinError => invalid(`${gatewayBridgeName} cannot have ${what}: create it without`);
